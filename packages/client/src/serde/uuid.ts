import { decodeUtf8 } from '@moldau/protocol/text.ts';
import { requireBytes } from './present-bytes.ts';
import type { Serde } from './serde.ts';

const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

const uuidSerde: Serde<string> = {
  name: 'uuid',
  serialize: (value) => Buffer.from(normalizeUuid(value), 'latin1'),
  deserialize: (bytes) => {
    const present = requireBytes(bytes);
    return normalizeUuid(decodeUtf8(present, 0, present.length));
  },
};

function normalizeUuid(text: string): string {
  if (typeof text !== 'string' || !UUID.test(text)) {
    throw new TypeError(`not a UUID (8-4-4-4-12 hexadecimal digits): ${JSON.stringify(text)?.slice(0, 60)}`);
  }
  return text.toLowerCase();
}

/**
 * A serde for UUIDs as 36 characters of text, compatible with Java's UUIDSerializer. It converts to lower
 * case in both directions.
 */
export function uuid(): Serde<string> {
  return uuidSerde;
}
