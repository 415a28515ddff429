// Completes partial messages with their schema defaults, for any API, without naming its generated builders.
import assert from 'node:assert/strict';
import { generatedCodecs } from '../../../protocol/gen/generated-codecs.ts';
import { interpretDefault, type StructValue } from '../../../protocol/gen/interpreter.ts';
import { structOf, type StructSchema } from '../../../protocol/gen/schema.ts';

const roots: ReadonlyMap<string, StructSchema> = new Map(
  (await generatedCodecs()).map(({ message }) => [message.name, message.root]),
);

/**
 * Builds the message called `name` (such as `FetchRequest`) from the given fields. Throws on an unknown
 * field.
 */
export function wholeMessage(name: string, fields: Readonly<Record<string, unknown>>): StructValue {
  const root = roots.get(name);
  assert(root !== undefined, `unknown message ${name}`);
  return wholeStruct(root, fields);
}

function wholeStruct(struct: StructSchema, given: Readonly<Record<string, unknown>>): StructValue {
  const unknown = Object.keys(given).filter((key) => !struct.fields.some((field) => field.name === key));
  assert.deepEqual(unknown, [], `unknown fields in ${struct.name}`);
  const value: StructValue = {};
  for (const field of struct.fields) {
    const item = given[field.name];
    if (item === undefined) {
      value[field.name] = interpretDefault(field);
      continue;
    }
    const below = structOf(field.type);
    if (below === null || item === null) value[field.name] = item;
    else if (Array.isArray(item))
      value[field.name] = item.map((element) => wholeStruct(below, element as Record<string, unknown>));
    else value[field.name] = wholeStruct(below, item as Record<string, unknown>);
  }
  return value;
}

/** Returns every error code in a response, at any depth. */
export function errorCodesIn(value: unknown): number[] {
  if (Array.isArray(value)) return value.flatMap(errorCodesIn);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return [];
  return Object.entries(value).flatMap(([key, item]) =>
    /^(errorCode|partitionErrorCode|topicConfigErrorCode)$/.test(key) ? [item as number] : errorCodesIn(item),
  );
}
