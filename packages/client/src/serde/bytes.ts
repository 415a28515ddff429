import type { Serde } from './serde.ts';
import { requireBytes } from './present-bytes.ts';

const bytesSerde: Serde<Uint8Array> = {
  name: 'bytes',
  serialize: (value) => {
    if (!(value instanceof Uint8Array)) throw new TypeError(`expected a Uint8Array, got ${typeof value}`);
    return value;
  },
  deserialize: (bytes) => requireBytes(bytes),
};

/**
 * A serde for raw bytes. A consumed value is a view that keeps its whole fetch response in memory. Copy it
 * with `new Uint8Array(value)` to keep it for long.
 */
export function bytes(): Serde<Uint8Array> {
  return bytesSerde;
}
