import type { Serde } from './serde.ts';

/** Wraps a serde so that it allows null, for optional keys or tombstones. */
export function nullable<T>(inner: Serde<T>): Serde<T | null> {
  return {
    name: `nullable ${inner.name}`,
    serialize: (value) => (value === null || value === undefined ? null : inner.serialize(value)),
    deserialize: (bytes) => (bytes === null ? null : inner.deserialize(bytes)),
  };
}
