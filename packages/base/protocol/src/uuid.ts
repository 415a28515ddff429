// Kafka UUIDs are 16 bytes on the wire, and 22 characters of unpadded base64url as text. We keep them as byte
// arrays because the broker mostly passes them through. Use `uuidToString` for map keys and logs.

export const UUID_LENGTH = 16;

/**
 * The zero UUID, which means "no ID" and is the default of every UUID field. It is shared, so never modify
 * it.
 */
export const ZERO_UUID: Uint8Array = new Uint8Array(UUID_LENGTH);

const DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
const TEXT_LENGTH = 22;

export function isZeroUuid(uuid: Uint8Array): boolean {
  if (uuid === ZERO_UUID) return true;
  for (let i = 0; i < UUID_LENGTH; i++) if (uuid[i] !== 0) return false;
  return true;
}

export function uuidEquals(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  for (let i = 0; i < UUID_LENGTH; i++) if (a[i] !== b[i]) return false;
  return true;
}

/**
 * Returns whether a topic was deleted and created again, given the ids that its name had at two times. An id
 * is unknown if it is undefined or zero (before Kafka 2.8), and then the result is false.
 */
export function isTopicRecreated(before: Uint8Array | undefined, now: Uint8Array | undefined): boolean {
  if (before === undefined || now === undefined) return false;
  return !uuidEquals(before, now) && !isZeroUuid(before) && !isZeroUuid(now);
}

export function uuidToString(uuid: Uint8Array): string {
  if (uuid.length !== UUID_LENGTH)
    throw new RangeError(`a uuid must have ${UUID_LENGTH} bytes, got ${uuid.length}`);
  if (!uuidEquals(uuid, lastConverted.uuid)) {
    lastConverted.uuid.set(uuid);
    lastConverted.text = formatUuid(uuid);
  }
  return lastConverted.text;
}

/**
 * Caches the last conversion. Consecutive requests usually name the same topic, and reusing the string speeds
 * up map lookups.
 */
const lastConverted = { uuid: new Uint8Array(UUID_LENGTH), text: 'A'.repeat(TEXT_LENGTH) };

function formatUuid(uuid: Uint8Array): string {
  let text = '';
  for (let i = 0; i < 15; i += 3) {
    const bits = (uuid[i]! << 16) | (uuid[i + 1]! << 8) | uuid[i + 2]!;
    text += DIGITS[bits >> 18]! + DIGITS[(bits >> 12) & 63]! + DIGITS[(bits >> 6) & 63]! + DIGITS[bits & 63]!;
  }
  const last = uuid[15]!;
  return text + DIGITS[last >> 2]! + DIGITS[(last & 3) << 4]!;
}

/**
 * Parses a base64url UUID.
 *
 * @throws RangeError if the text is not a valid Kafka UUID
 */
export function uuidFromString(text: string): Uint8Array {
  const uuid = new Uint8Array(UUID_LENGTH);
  let bits = 0;
  let bitCount = 0;
  let at = 0;
  for (const char of text) {
    const digit = DIGITS.indexOf(char);
    if (digit < 0 || text.length !== TEXT_LENGTH) {
      throw new RangeError(`not a uuid (${TEXT_LENGTH} characters of base64url): ${JSON.stringify(text)}`);
    }
    bits = ((bits << 6) | digit) & 0x3fff;
    bitCount += 6;
    if (bitCount >= 8) {
      bitCount -= 8;
      uuid[at++] = (bits >> bitCount) & 0xff;
    }
  }
  if (at !== UUID_LENGTH || (bits & 15) !== 0) throw new RangeError(`not a uuid: ${JSON.stringify(text)}`);
  return uuid;
}
