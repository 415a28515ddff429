// Parses the JSON of change events without rounding a 64-bit column, which would merge rows or alter values.
// As with the registry's JSON Schema serde, an integer that a number cannot hold becomes a bigint.
// Connectors write a large float with an exponent, so it stays a number.

import { unwrapPayload } from '@moldau/change-events';
import { json, type Serde } from '@moldau/client';

const PLAIN = json();
const INTEGER = /^-?\d+$/;
const TEXT = new TextDecoder();

/** Returns the serde, or its replacement if it would round integers. */
export function withExactIntegers(serde: Serde<unknown>): Serde<unknown> {
  if (serde === json()) return changeEventJson;
  if (!serde.name.startsWith('json (')) return serde;
  return {
    ...serde,
    deserialize(bytes, ...rest) {
      const quoted = bytes && quoteLargeIntegers(bytes);
      if (quoted === null) return serde.deserialize(bytes, ...rest);
      try {
        return serde.deserialize(quoted, ...rest);
      } catch (cause) {
        throw new TypeError(
          `${(cause as Error).message}. The row has an integer beyond 2^53, which the schema receives as a ` +
            'string. Accept that, as z.coerce.bigint() does',
          { cause },
        );
      }
    },
  };
}

/** Returns null if the rows of the event have no large number. */
function quoteLargeIntegers(bytes: Uint8Array): Uint8Array | null {
  const value = PLAIN.deserialize(bytes);
  const event = unwrapPayload(value);
  if (!hasLargeNumber(event?.after) && !hasLargeNumber(event?.before)) return null;
  const { before, after } = unwrapPayload(parseExactJson(bytes))!;
  Object.assign(event!, { before, after });
  return Buffer.from(
    JSON.stringify(value, (_name, part: unknown) => (typeof part === 'bigint' ? String(part) : part)),
  );
}

const changeEventJson: Serde<unknown> = {
  ...PLAIN,
  deserialize(bytes) {
    const value = PLAIN.deserialize(bytes);
    const event = unwrapPayload(value);
    // A reviver is slow, and the `ts_ns` of every event would need one.
    const isRounded = hasLargeNumber(event?.after) || hasLargeNumber(event?.before);
    return isRounded ? parseExactJson(bytes!) : value;
  },
};

/** @throws SyntaxError */
export function parseExactJson(bytes: Uint8Array): unknown {
  return JSON.parse(TEXT.decode(bytes), (_name, value: unknown, { source = '' }: { source?: string } = {}) =>
    !Number.isSafeInteger(value) && INTEGER.test(source) ? BigInt(source) : value,
  );
}

/** Returns whether a value contains a number that can be a rounded integer. */
export function hasLargeNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return typeof value === 'object' && value !== null && Object.values(value).some(hasLargeNumber);
}
