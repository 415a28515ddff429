// The built-in serdes for strings, bytes, booleans, UUIDs and numbers. Their formats match Kafka's Java
// serializers.

import { decodeUtf8 } from '@moldau/protocol/text.ts';
import type { Serde } from './serde.ts';
import { requireBytes } from './present-bytes.ts';

const stringSerde: Serde<string> = {
  name: 'string',
  serialize: (value) => {
    if (typeof value !== 'string') throw new TypeError(`expected a string, got ${typeof value}`);
    // A lone surrogate would silently be stored as U+FFFD.
    if (!value.isWellFormed())
      throw new TypeError('the string has a lone surrogate, which UTF-8 cannot encode');
    return Buffer.from(value, 'utf8');
  },
  deserialize: (bytes) => {
    const present = requireBytes(bytes);
    return decodeUtf8(present, 0, present.length);
  },
};

/**
 * A serde for UTF-8 text, compatible with Java's StringSerializer. Invalid UTF-8 is read as U+FFFD. A string
 * with a lone surrogate is rejected.
 */
export function string(): Serde<string> {
  return stringSerde;
}
