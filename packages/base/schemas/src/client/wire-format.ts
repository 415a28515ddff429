// Confluent's wire format, in which each key or value names its schema, and the subject name strategies.
//
//     prefix, magic byte 0    0 | schema id, int32     | [message indexes] | data
//     prefix, magic byte 1    1 | schema GUID, 16 bytes | [message indexes] | data
//     record header           either prefix is the value of a header, and the key or value has only the data
//
// Only Protobuf has message indexes. They give the position of the message type in the .proto file, as a
// count followed by that many indexes, all as zigzag varints:
//
//     2, 1, 0    the first message inside the second message of the file
//     0          shorthand for the first message of the file
//
// Invariants:
// - If a record has the header, the header takes priority over the prefix, as in Confluent's deserializers.
// - Malformed input causes a DataError. This module imports no codec.

import { DataError } from '../data/data-error.ts';
import { MAX_DEPTH } from '../data/limits.ts';

export type RecordPart = 'key' | 'value';

/** A schema's id, or its GUID in lower case with hyphens. */
export type SchemaId = number | string;

/** The value of the record's SCHEMA_ID_HEADERS header for the key or the value, if it has one. */
export type IdHeader = Uint8Array | null | undefined;

/** The names of the record headers that hold the schema id. If a header is repeated, the last one counts. */
export const SCHEMA_ID_HEADERS = { key: '__key_schema_id', value: '__value_schema_id' } as const;

const ID_PREFIX_BYTES = 5;
const GUID_PREFIX_BYTES = 17;
const MAX_VARINT_BYTES = 5;
const MAX_LIKELY_SCHEMA_ID = 1_000_000;
/** The sizes of a 64-bit integer and of a UUID. */
const BINARY_ID_BYTES = new Set([8, 16]);

/** Returns the length of the magic byte and the id or GUID, or 0 if `bytes` does not start with them. */
export function prefixLength(bytes: Uint8Array): number {
  const length = bytes[0] === 0 ? ID_PREFIX_BYTES : bytes[0] === 1 ? GUID_PREFIX_BYTES : 0;
  return bytes.length >= length ? length : 0;
}

/**
 * Returns the schema id at the start of a key, value or header. Returns undefined if there is none, or if
 * the id is negative.
 */
export function peekSchemaId(bytes: Uint8Array): SchemaId | undefined {
  const length = prefixLength(bytes);
  if (length === 0) return undefined;
  if (length === GUID_PREFIX_BYTES)
    return Buffer.from(bytes.buffer, bytes.byteOffset + 1, length - 1)
      .toString('hex')
      .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  const id = (bytes[1]! << 24) | (bytes[2]! << 16) | (bytes[3]! << 8) | bytes[4]!;
  return id < 0 ? undefined : id;
}

/** Returns the schema id that a key or value seems to have. */
export function findSchemaId(bytes: Uint8Array, header: IdHeader): SchemaId | undefined {
  const id = peekSchemaId(header ?? bytes);
  // Registries count from 1, and every small 64-bit integer starts like the id 0.
  return id === 0 ? undefined : id;
}

/** Returns whether a key or value has a schema id that binary data is unlikely to have by chance. */
export function namesSchema(bytes: Uint8Array, header: IdHeader): boolean {
  const id = findSchemaId(bytes, header);
  if (id === undefined) return false;
  if (header) return true;
  return typeof id === 'number' && id <= MAX_LIKELY_SCHEMA_ID && !BINARY_ID_BYTES.has(bytes.length);
}

export interface Framed {
  readonly schemaId: SchemaId;
  /** The data. For Protobuf, it starts with the message indexes, even if they were in the header. */
  readonly body: Uint8Array;
}

/**
 * Splits a key or value into its schema id and its data.
 *
 * @param header the value of the record's SCHEMA_ID_HEADERS header for this part, if it has one
 * @throws DataError if there is no valid schema id
 */
export function readFrame(bytes: Uint8Array, header?: IdHeader): Framed {
  const prefixed = header ?? bytes;
  const schemaId = peekSchemaId(prefixed);
  if (schemaId === undefined) {
    const source = prefixed === bytes ? 'record' : 'schema id header';
    throw new DataError(
      prefixLength(prefixed) === 0
        ? `The ${source} does not start with the magic byte 0 and a schema id.`
        : `The ${source} has the invalid schema id ${Buffer.from(prefixed.subarray(1, 5)).readUInt32BE()}.`,
    );
  }
  const rest = prefixed.subarray(prefixLength(prefixed));
  if (prefixed === bytes) return { schemaId, body: rest };
  return { schemaId, body: rest.length === 0 ? bytes : Buffer.concat([rest, bytes]) };
}

/** Returns the magic byte and the id or GUID. */
export function writePrefix(schemaId: SchemaId): Buffer {
  if (typeof schemaId === 'string') return Buffer.from(`01${schemaId.replaceAll('-', '')}`, 'hex');
  const prefix = Buffer.alloc(ID_PREFIX_BYTES);
  prefix.writeInt32BE(schemaId, 1);
  return prefix;
}

/** Returns a key or value that consists of the prefix and `body`. */
export function writeFrame(schemaId: SchemaId, body: Uint8Array): Buffer {
  return Buffer.concat([writePrefix(schemaId), body]);
}

/**
 * Reads the message indexes at the start of a Protobuf body. `length` is their size in bytes.
 *
 * @throws DataError if they are malformed
 */
export function readMessageIndexes(body: Uint8Array): { indexes: number[]; length: number } {
  let length = 0;
  const next = (): number => {
    let zigzag = 0;
    for (let count = 0; count < MAX_VARINT_BYTES && length < body.length; count++) {
      const byte = body[length++]!;
      zigzag += (byte & 0x7f) * 128 ** count;
      if (byte < 0x80) return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2;
    }
    throw new DataError('Invalid Protobuf data: the message indexes are truncated or malformed.');
  };
  const count = next();
  if (count < 0 || count > MAX_DEPTH)
    throw new DataError(
      `Invalid Protobuf data: the record declares ${count} message indexes, which is out of range.`,
    );
  const indexes = count === 0 ? [0] : Array.from({ length: count }, next);
  return { indexes, length };
}

export function writeMessageIndexes(indexes: readonly number[]): Uint8Array {
  if (indexes.length === 1 && indexes[0] === 0) return Uint8Array.of(0);
  const bytes: number[] = [];
  for (const value of [indexes.length, ...indexes]) {
    let zigzag = value * 2;
    for (; zigzag >= 0x80; zigzag >>>= 7) bytes.push((zigzag & 0x7f) | 0x80);
    bytes.push(zigzag);
  }
  return Uint8Array.from(bytes);
}

/**
 * How a subject is named: `topic` gives `orders-value`, `record` gives `shop.Order`, and `topic-record` gives
 * `orders-shop.Order`.
 */
export type SubjectNameStrategy = 'topic' | 'record' | 'topic-record';

/** The strategies by the names of Confluent's Java classes. */
export const STRATEGY_CLASSES = {
  'io.confluent.kafka.serializers.subject.TopicNameStrategy': 'topic',
  'io.confluent.kafka.serializers.subject.RecordNameStrategy': 'record',
  'io.confluent.kafka.serializers.subject.TopicRecordNameStrategy': 'topic-record',
} as const satisfies Record<string, SubjectNameStrategy>;

/**
 * @param recordName the full name of the Avro record or the Protobuf message, or the JSON Schema's title
 * @throws DataError if the strategy needs a record name and there is none
 */
export function subjectName(
  strategy: SubjectNameStrategy,
  topic: string,
  part: RecordPart,
  recordName?: string,
): string {
  if (strategy === 'topic') return `${topic}-${part}`;
  if (recordName === undefined)
    throw new DataError(`The subject name strategy "${strategy}" requires a schema with a name.`);
  return strategy === 'record' ? recordName : `${topic}-${recordName}`;
}
