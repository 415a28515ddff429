// The serde interface.
//
// Invariants:
// - `serialize()` and `deserialize()` are synchronous. A serde that needs I/O throws SerdeNotReadyError, so
//   other serdes pay nothing for that possibility.
// - Serialized bytes are never modified afterwards.
// - A deserialized value is allowed to be a view of the input bytes.

import { checkOptions, MoldauError } from '@moldau/primitives';

/**
 * Converts values of type `T` to and from bytes. Throw to reject a value. The client adds the record's
 * location to the error.
 *
 * The client always passes `topic` and `part`. Most serdes ignore them.
 */
export interface Serde<T> {
  /** The name used in error messages, such as `string` or `json`. */
  readonly name: string;
  serialize(value: T, topic?: string, part?: 'key' | 'value'): Uint8Array | null;
  /** `bytes` is null for a null key or a tombstone. */
  deserialize(
    bytes: Uint8Array | null,
    topic?: string,
    part?: 'key' | 'value',
    headers?: { get(name: string): Uint8Array | null | undefined },
  ): T;
  /**
   * Adds the schema's defaults to a value that an older schema has decoded, such as a row that a stream
   * application has stored. It may modify the value, and may throw SerdeNotReadyError.
   */
  applyDefaults?(value: T): T;
  /**
   * Returns a text that changes whenever the schema does, or undefined if there is none. A stream application
   * skips `applyDefaults()` for the values that it has stored under the same text.
   */
  describeSchema?(): string | undefined;
  /**
   * Decodes a value that `deserialize()` has just accepted, with the fields that the schema lacks. A stream
   * application stores `bytes` if there are any, so `deserialize()` must accept those without headers.
   * Returns undefined if the record is known to have no such fields.
   */
  deserializeAll?(
    bytes: Uint8Array,
    headers?: { get(name: string): Uint8Array | null | undefined },
  ): { readonly value: unknown; readonly bytes: Uint8Array } | undefined;
  /**
   * Serializes a value without its schema registry. `sendToOutbox()` calls it while the registry is
   * unavailable. Resolves to undefined if only the registry has the schema.
   */
  serializeWithoutId?(value: T, topic: string, part: 'key' | 'value'): Promise<BytesWithoutId | undefined>;
}

/** A key or value in Confluent's wire format, without the prefix that has the id of its schema. */
export interface BytesWithoutId {
  /** The URL of the schema registry, without credentials. */
  readonly registry: string;
  readonly subject: string;
  readonly schemaType: 'AVRO' | 'PROTOBUF' | 'JSON';
  readonly schema: string;
  /** If false, the subject must already have the schema. */
  readonly autoRegister: boolean;
  readonly normalize: boolean;
  readonly body: Uint8Array;
}

/**
 * A serde throws this error if it must first load something, such as a schema from a registry. The client
 * awaits `load()` and then calls the serde again. Meanwhile, later records of the same topic (in a producer)
 * or partition (in a consumer) wait, so their order is kept.
 *
 * If `load()` rejects with an error whose `retriable` property is true, the client calls it again after a
 * backoff: a consumer indefinitely, and a producer for at most `maxBlock`. Any other rejection causes
 * SERDE_LOAD_FAILED. To reject the record instead, resolve `load()` and throw from the next call of the
 * serde.
 */
export class SerdeNotReadyError extends MoldauError {
  static {
    this.brand('SerdeNotReadyError');
  }

  override readonly name = 'SerdeNotReadyError';
  /** What the serde needs, for messages, such as `schema 7`. */
  readonly resource: string;
  readonly load: () => Promise<unknown>;

  constructor(resource: string, load: () => Promise<unknown>) {
    super('SERDE_NOT_READY', `the serde must load ${resource} first`);
    this.resource = resource;
    this.load = load;
  }
}

/** The value type of a serde. */
export type InferSerde<S> = S extends Serde<infer T> ? T : never;

/** Wraps a serde so that it allows null, for optional keys or tombstones. */
export function nullable<T>(inner: Serde<T>): Serde<T | null> {
  return {
    name: `nullable ${inner.name}`,
    serialize: (value, topic, part) =>
      value === null || value === undefined ? null : inner.serialize(value, topic, part),
    deserialize: (bytes, topic, part, headers) =>
      bytes === null ? null : inner.deserialize(bytes, topic, part, headers),
    ...(inner.applyDefaults && {
      applyDefaults: (value) => (value === null ? null : inner.applyDefaults!(value)),
    }),
    ...(inner.serializeWithoutId && { serializeWithoutId: inner.serializeWithoutId.bind(inner) }),
    ...(inner.describeSchema && { describeSchema: inner.describeSchema.bind(inner) }),
    ...(inner.deserializeAll && { deserializeAll: inner.deserializeAll.bind(inner) }),
  };
}

/**
 * Returns `bytes` after checking that it is not null. Used by serdes whose type excludes null.
 *
 * @throws MoldauError INVALID_DATA if `bytes` is null
 */
export function requireBytes(bytes: Uint8Array | null): Uint8Array {
  if (bytes === null) {
    throw new MoldauError(
      'INVALID_DATA',
      'unexpected null; for a key, wrap the serde in nullable(); for a value, set `tombstones: true`',
    );
  }
  return bytes;
}

/** The definition of a custom serde, for formats such as MessagePack or CBOR. */
export interface CustomSerde<T> {
  /** The name used in error messages. */
  readonly name: string;
  /** Serializes a value. The result must not be modified afterwards. Throw to reject the value. */
  serialize(value: T): Uint8Array;
  /**
   * Deserializes a value. `bytes` is a view of the fetch response, so copy anything that is kept for long.
   * Throw to reject the record.
   */
  deserialize(bytes: Uint8Array): T;
}

/**
 * Creates a serde for non-null values. Your `deserialize()` never receives null. To allow null, use
 * `nullable()` or `tombstones: true`, which handle null without calling your functions.
 */
export function custom<T>(definition: CustomSerde<T>): Serde<T> {
  // An instance of a class passes, because it may keep its state in other fields.
  checkOptions(
    'custom()',
    { serde: definition },
    { serde: { name: true, serialize: true, deserialize: true } },
  );
  const { name } = definition;
  return {
    name,
    serialize: (value) => {
      const bytes = definition.serialize(value);
      if (!(bytes instanceof Uint8Array))
        throw new MoldauError('INVALID_DATA', `${name}: serialize() must return a Uint8Array`);
      return bytes;
    },
    deserialize: (bytes) => definition.deserialize(requireBytes(bytes)),
  };
}
