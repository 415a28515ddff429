// Creates an example of the JSON that a schema accepts, as a starting point for a user who writes a record.
// Not a public API.
//
// Invariant: a template has at most MAX_VALUES values and about MAX_CHARACTERS characters, because a schema
// can be recursive or hostile. It may violate constraints such as a pattern, so the caller must still
// validate the edited text.

import { type AvroType, defaultValue, hasAvroStringKeys, toAvroType } from '../avro/avro-type.ts';
import { isObject, parseJson } from '../data/json.ts';
import { getLogicalType, temporalValue } from '../data/logical-type.ts';
import { READABLE, stringifyJson, toPayload } from '../data/payload.ts';
import type { DataSchema } from '../data/schema.ts';
import { protobufFormat } from '../protobuf/protobuf-codec.ts';
import type { ResolvedSchema } from './registry-client.ts';
import { withTimeout } from './schema-decoder.ts';

const MAX_VALUES = 2000;
const MAX_CHARACTERS = 1_000_000;
const MAX_DEPTH = 12;
const NIL_UUID = '00000000-0000-0000-0000-000000000000';
const FORMAT_EXAMPLES: ReadonlyMap<unknown, string> = new Map([
  ['date-time', '1970-01-01T00:00:00Z'],
  ['date', '1970-01-01'],
  ['time', '00:00:00Z'],
  ['email', 'name@example.com'],
  ['uri', 'https://example.com'],
  ['uuid', NIL_UUID],
]);

/** Counts one value. Returns false if the template must not grow at this depth. */
type Admit = (depth: number) => boolean;
/** Counts a name or a value that the template copies from the schema. It throws if there are too many. */
type Copy = <Part>(part: Part) => Part;

/**
 * Returns JSON text in the form that `encodeWithSchema()` reads. Protobuf uses the first message.
 *
 * @throws Error if the schema is invalid or too complex
 */
export function createTemplate(schema: ResolvedSchema): string {
  let values = 0;
  const admit: Admit = (depth) => depth <= MAX_DEPTH && ++values <= MAX_VALUES;
  let characters = 0;
  const copy: Copy = (part) => {
    characters += JSON.stringify(part)?.length ?? 0;
    if (characters <= MAX_CHARACTERS) return part;
    throw new Error(`The template would exceed ${MAX_CHARACTERS} characters. Write the record without it.`);
  };
  const create = { AVRO: avroTemplate, PROTOBUF: protobufTemplate, JSON: jsonSchemaTemplate }[schema.type];
  return withTimeout(() => create(schema, admit, copy));
}

function avroTemplate(source: ResolvedSchema, admit: Admit, copy: Copy): string {
  /** @param parents the enclosing types. A recursive type ends with null or an empty array. */
  const example = (type: AvroType, parents: readonly AvroType[], fallback?: unknown): unknown => {
    if (!admit(parents.length) || type.kind === 'null') return null;
    const inside = [...parents, type];
    switch (type.kind) {
      case 'record':
        if (parents.includes(type)) return null;
        return Object.fromEntries(
          Array.from(type.fields, ([name, field]) => [
            copy(name),
            example(field.type, inside, field.default),
          ]),
        );
      case 'array': {
        const item = example(type.items, inside);
        return item === null ? [] : [item];
      }
      case 'map':
        return hasAvroStringKeys(type) ? {} : [];
      case 'union': {
        const [first] = type.members;
        const value = first === undefined ? null : example(type.branches[first[1]]!, parents, fallback);
        return value === null || type.members.size === 1 ? value : { [copy(first![0])]: value };
      }
      default: {
        const value = defaultValue(type, fallback) ?? type.symbols?.[0] ?? zeroOf(type.schema, type.size);
        return copy(toPayload(type.schema, value, READABLE));
      }
    }
  };
  return stringifyJson(example(toAvroType(source), []));
}

function zeroOf(schema: DataSchema, size = 0): unknown {
  const kind = getLogicalType(schema)?.kind;
  if (kind === 'uuid') return NIL_UUID;
  if (kind === 'decimal') return 0;
  if (kind === 'date' || kind === 'time' || kind === 'timestamp') return temporalValue(schema, 0n);
  if (schema.type === 'bytes') return new Uint8Array(Math.min(size, MAX_VALUES));
  return schema.type === 'string' ? '' : schema.type === 'boolean' ? false : 0;
}

/**
 * Encodes a message in which only the nested messages are present. Decoding it fills in the defaults, and
 * limits their size.
 */
function protobufTemplate(source: ResolvedSchema, admit: Admit): string {
  const codec = protobufFormat().createCodec(source);
  const nested = ({ fields = [] }: DataSchema, depth: number): object =>
    Object.fromEntries(
      fields.flatMap((field): [string, unknown][] => {
        const message = field.items ?? field;
        const isOneOf = message.name?.startsWith('io.confluent.connect.protobuf.Union.') === true;
        if (message.type !== 'struct' || isOneOf || !admit(depth)) return [];
        const value = nested(message, depth + 1);
        return [[field.field, message === field ? value : [value]]];
      }),
    );
  const { schema } = codec.read(Uint8Array.of(0));
  const { value } = codec.read(codec.write({ value: nested(schema!, 0), schema: { type: 'json' } }));
  return stringifyJson(value, schema);
}

function jsonSchemaTemplate({ text, references }: ResolvedSchema, admit: Admit, copy: Copy): string {
  const documents = new Map(references.map((reference) => [reference.name, parseJson(reference.text)]));
  /** Returns undefined if the value should be left out. */
  const example = (node: unknown, document: unknown, parents: readonly unknown[]): unknown => {
    if (parents.includes(node) || !admit(parents.length)) return undefined;
    if (!isObject(node)) return node === true ? null : undefined;
    const recurse = (inner: unknown, within = document) => example(inner, within, [...parents, node]);
    const [given] = [node.const, node.default, firstOf(node.examples), firstOf(node.enum)].filter(
      (value) => value !== undefined,
    );
    if (given !== undefined) return copy(given);
    if (typeof node.$ref === 'string') {
      const [name = '', pointer = ''] = node.$ref.split('#');
      const target = name === '' ? document : documents.get(name);
      const keys = pointer.split('/').slice(1);
      return recurse(
        keys.reduce((outer, key) => (isObject(outer) ? outer[key] : undefined), target),
        target,
      );
    }
    const type = [node.type ?? []].flat().find((each) => each !== 'null');
    if (type === 'string') return FORMAT_EXAMPLES.get(node.format) ?? '';
    if (type === 'integer' || type === 'number') return copy(node.minimum ?? 0);
    if (type === 'boolean') return false;
    if (type === 'array') return [recurse(node.items)].filter((item) => item !== undefined);
    const alternative = [node.oneOf ?? node.anyOf ?? []]
      .flat()
      .find((it) => isObject(it) && it.type !== 'null');
    const parts = [node.allOf ?? [], alternative ?? []].flat().map((part) => recurse(part));
    if (type !== 'object' && node.properties === undefined && !parts.some(isObject)) return parts[0] ?? null;
    const own = Object.entries(isObject(node.properties) ? node.properties : {})
      .map(([name, property]) => [copy(name), recurse(property)] as const)
      .filter(([, value]) => value !== undefined);
    return Object.fromEntries([...parts.filter(isObject).flatMap((part) => Object.entries(part)), ...own]);
  };
  const document = parseJson(text);
  return stringifyJson(example(document, document, []) ?? null);
}

const firstOf = (list: unknown): unknown => (Array.isArray(list) ? list[0] : undefined);
