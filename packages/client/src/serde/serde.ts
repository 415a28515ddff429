// The serde interface.
//
// Invariants: both methods are synchronous. Serialized bytes are never modified afterwards. A deserialized
// value may be a view of its input.

/**
 * Converts values of type `T` to and from bytes. Throw to reject a value. The client adds the record's
 * location to the error.
 */
export interface Serde<T> {
  /** The name used in error messages, such as `string` or `json`. */
  readonly name: string;
  serialize(value: T): Uint8Array | null;
  /** `bytes` is null for a null key or a tombstone. */
  deserialize(bytes: Uint8Array | null): T;
}

/** The value type of a serde. */
export type InferSerde<S> = S extends Serde<infer T> ? T : never;
