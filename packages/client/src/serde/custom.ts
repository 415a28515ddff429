import { requireBytes } from './present-bytes.ts';
import type { Serde } from './serde.ts';

/** The definition of a custom serde, for formats such as Avro or Protobuf. */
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
 * Creates a serde for non-null values. Use `nullable()` or `tombstones: true` to allow null, which then never
 * reaches your functions.
 */
export function custom<T>(definition: CustomSerde<T>): Serde<T> {
  const { name } = definition;
  return {
    name,
    serialize: (value) => {
      const bytes = definition.serialize(value);
      if (!(bytes instanceof Uint8Array))
        throw new TypeError(`${name}: serialize() must return a Uint8Array`);
      return bytes;
    },
    deserialize: (bytes) => definition.deserialize(requireBytes(bytes)),
  };
}
