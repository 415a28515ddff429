import { requireBytes } from './present-bytes.ts';
import type { Serde } from './serde.ts';

const TRUE = Uint8Array.of(1);
const FALSE = Uint8Array.of(0);

const booleanSerde: Serde<boolean> = {
  name: 'boolean',
  serialize: (value) => {
    if (typeof value !== 'boolean') throw new TypeError(`expected a boolean, got ${typeof value}`);
    return value ? TRUE : FALSE;
  },
  deserialize: (bytes) => {
    const present = requireBytes(bytes);
    const value = present[0];
    if (present.length !== 1 || (value !== 0 && value !== 1)) {
      throw new TypeError('a boolean must be one byte, 0 or 1');
    }
    return value === 1;
  },
};

/** A serde for booleans as one byte, compatible with Java's BooleanSerializer. */
export function boolean(): Serde<boolean> {
  return booleanSerde;
}
