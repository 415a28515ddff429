// A topic's schema is the latest version of the subject TOPIC-value. Not a public API.
//
//     JSON Schema       records are plain JSON, without a schema id
//     Avro, Protobuf    records have the registry's wire format
//
// Invariants:
// - encode() drops no property. Avro and Protobuf reject an undeclared one, and JSON keeps it.
// - encode() writes nothing in plain text that the schema's rules would encrypt.
// - Only the code of the schema's own language is loaded.

import { sourcePartSchema } from '../codec/adapt-value.ts';
import { DataError } from '../data/data-error.ts';
import { parseJson } from '../data/json.ts';
import { READABLE, toPayload } from '../data/payload.ts';
import type { Data, DataSchema } from '../data/schema.ts';
import type { SchemaType } from '../language.ts';
import { rejectEncryptionRules } from './encryption-rules.ts';
import { type RegistryClient, RegistryError, type ResolvedSchema } from './registry-client.ts';
import { loadFormat, withTimeout } from './schema-decoder.ts';
import { writeFrame } from './wire-format.ts';

export interface TopicSchema {
  readonly id: number;
  readonly type: SchemaType;
  readonly text: string;
  /** The declared types. For Protobuf, they are those of the first message, if the file has one. */
  readonly dataSchema: DataSchema | undefined;
  /**
   * Validates a value, and returns the bytes of its record.
   *
   * @throws DataError, or MoldauError INVALID_ARGUMENT if the schema has an encryption rule
   */
  encode(data: Data): Uint8Array;
}

/** With this schema, a codec reads bytes from base64. */
const JSON_VALUE = sourcePartSchema({ type: 'json' }, 'items');

/** @throws DataError if the schema is invalid or too complex */
export async function createTopicSchema(source: ResolvedSchema, id: number): Promise<TopicSchema> {
  const { type, text } = source;
  if (type !== 'JSON') {
    const format = await loadFormat(type);
    const codec = compile(id, () => format.createCodec(source));
    const encode = ({ schema = JSON_VALUE, value }: Data): Uint8Array =>
      writeFrame(id, codec.write({ schema, value }));
    return { id, type, text, dataSchema: codec.dataSchema(), encode };
  }
  const { createJsonValidator } = await import('../json-schema/json-schema-validator.ts');
  const { createTypeCheck, declaredSchema } = await import('../json-schema/declared-schema.ts');
  const validate = compile(id, () => createJsonValidator(source));
  const dataSchema = compile(id, () => declaredSchema(source));
  const checkTypes = createTypeCheck(dataSchema);
  const encode = ({ schema, value }: Data): Uint8Array => {
    const payload = toPayload(schema, value, READABLE);
    const json = JSON.stringify(payload);
    // Parsed JSON is its own payload. Any other can have properties that JSON.stringify() omits.
    const parsed = payload === value ? value : parseJson(json);
    validate(json, parsed);
    if (parsed !== null) checkTypes(parsed);
    return Buffer.from(json);
  };
  return { id, type, text, dataSchema, encode };
}

/**
 * Returns undefined if the topic has no schema.
 *
 * @param previous an earlier result, which is returned if it is still the latest version
 * @throws RegistryError, or DataError if the schema is invalid or too complex
 */
export async function findTopicSchema(
  registry: Pick<RegistryClient, 'getVersion' | 'resolve'>,
  topic: string,
  previous?: TopicSchema,
): Promise<TopicSchema | undefined> {
  const latest = await registry.getVersion(`${topic}-value`).catch((error: unknown) => {
    if (error instanceof RegistryError && error.code === 'NOT_FOUND') return undefined;
    throw error;
  });
  if (latest === undefined) return undefined;
  // After a restore, the registry can assign an id again.
  if (latest.id === previous?.id && latest.schema === previous.text) return previous;
  const schema = await createTopicSchema(await registry.resolve(latest), latest.id);
  if (latest.ruleSet === undefined) return schema;
  // A reader needs only the types, so the lookup itself succeeds.
  const encode = (data: Data): Uint8Array => {
    rejectEncryptionRules(latest);
    return schema.encode(data);
  };
  return { ...schema, encode };
}

function compile<Result>(id: number, parse: () => Result): Result {
  try {
    return withTimeout(parse);
  } catch (cause) {
    throw new DataError(`Cannot use schema ${id}. ${(cause as Error).message}`, { cause });
  }
}
