// The interface of a generated codec. One TypeScript type covers all versions of a message.
//
// - Decoding sets fields that the version lacks to their defaults.
// - Encoding throws EncodeError if a field that the version lacks has a non-default value. Fields that
//   Kafka's schema marks as ignorable are omitted instead.
// - Unknown tagged fields are kept in `unknownTaggedFields` and are written back on encoding.
// - int64 fields are numbers, and decoding clamps them to the safe integer range. Hashes are the exception:
//   they are bigints.
import { DecodeError, EncodeError, NotInVersion, within, withMessageName } from './protocol-error.ts';
import type { Reader, UnknownTaggedField } from './reader.ts';
import type { Writer } from './writer.ts';

export interface Codec<T> {
  /** Kafka's name for the message, for example `ProduceRequest`. */
  readonly name: string;
  /** The API key, or -1 for headers and records. */
  readonly apiKey: number;
  readonly lowestVersion: number;
  readonly highestVersion: number;
  /** The first flexible version (KIP-482), or Infinity if there is none. */
  readonly flexibleFrom: number;
  /**
   * Reads one message. Call `reader.expectEnd()` afterwards to reject trailing bytes.
   *
   * @throws DecodeError
   */
  decode(reader: Reader, version: number): T;
  /**
   * Appends the message to the writer.
   *
   * @throws EncodeError if the version cannot represent the message. The caller must then discard the writer.
   */
  encode(writer: Writer, message: T, version: number): void;
}

/** A struct that has a flexible version (KIP-482). */
export interface Flexible {
  /** Tagged fields that are not in the schema. Absent if there are none. */
  unknownTaggedFields?: UnknownTaggedField[];
}

/**
 * Creates a codec from the generated read and write functions. The codec checks the version and adds the
 * message name to errors.
 */
export function defineCodec<T>(
  name: string,
  apiKey: number,
  lowestVersion: number,
  highestVersion: number,
  flexibleFrom: number,
  read: (reader: Reader, version: number) => T,
  write: (writer: Writer, message: T, version: number) => void,
): Codec<T> {
  const supportedVersionsText = `versions ${lowestVersion} to ${highestVersion} are supported`;
  return {
    name,
    apiKey,
    lowestVersion,
    highestVersion,
    flexibleFrom,
    decode(reader, version) {
      try {
        if (!(version >= lowestVersion && version <= highestVersion)) {
          throw new DecodeError('', supportedVersionsText, reader.position);
        }
        return read(reader, version);
      } catch (error) {
        throw withMessageName(error, name, version);
      }
    },
    encode(writer, message, version) {
      try {
        if (!(version >= lowestVersion && version <= highestVersion))
          throw new EncodeError('', supportedVersionsText);
        write(writer, message, version);
      } catch (error) {
        throw withMessageName(error, name, version);
      }
    },
  };
}

/** For generated code: the default value of a bytes field. It is safe to share because it is empty. */
export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

/** For generated code: creates the error for a value that the version cannot represent. */
export function notInVersion(field: string): EncodeError {
  return new NotInVersion(field, 'has a value, but this version has no such field');
}

/**
 * For generated code: counts the unknown tagged fields. Throws if a tag is duplicated or belongs to a known
 * field.
 */
export function countUnknownTags(
  fields: readonly UnknownTaggedField[],
  knownTags: readonly number[],
): number {
  const tags = new Set(knownTags);
  for (const { tag } of fields) {
    if (tags.has(tag))
      throw new EncodeError('unknownTaggedFields', `tag ${tag} is a known field or occurs twice`);
    tags.add(tag);
  }
  return fields.length;
}

/**
 * For generated code: throws if there are unknown tagged fields, which a non-flexible version cannot
 * represent.
 */
export function rejectUnknownTags(fields: readonly UnknownTaggedField[] | undefined): void {
  if (fields !== undefined && fields.length > 0) throw notInVersion('unknownTaggedFields');
}

/** For generated code: reads the tagged fields of a struct whose schema has none. */
export function readUnknownTags(reader: Reader, struct: Flexible): void {
  const fields = reader.unknownTags();
  if (fields !== undefined) struct.unknownTaggedFields = fields;
}

/** For generated code: reads `length` structs, and prepends `field[i]` to the path of an error. */
export function readArray<T>(
  reader: Reader,
  version: number,
  read: (reader: Reader, version: number) => T,
  length: number,
  field: string,
): T[] {
  const array: T[] = [];
  try {
    for (let i = 0; i < length; i++) array.push(read(reader, version));
  } catch (error) {
    throw within(error, field, array.length);
  }
  return array;
}

/** For generated code: like `readArray`, but a negative length means null. */
export function readArrayOrNull<T>(
  reader: Reader,
  version: number,
  read: (reader: Reader, version: number) => T,
  length: number,
  field: string,
): T[] | null {
  return length < 0 ? null : readArray(reader, version, read, length, field);
}

/** For generated code: writes the structs, and prepends `field[i]` to the path of an error. */
export function writeArray<T>(
  writer: Writer,
  version: number,
  write: (writer: Writer, struct: T, version: number) => void,
  array: readonly T[],
  field: string,
): void {
  let i = 0;
  try {
    for (; i < array.length; i++) write(writer, array[i]!, version);
  } catch (error) {
    throw within(error, field, i);
  }
}
