// The key hash of KafkaJS 1, a faulty MurmurHash2. Existing topics were partitioned with it, so both of its
// differences from Java's must be preserved:
//
// - Products are computed as doubles, so they lose their low bits above 2^53.
// - A final word of fewer than four bytes is mixed in twice: zero-padded, and again as the tail.

const SEED = 0x9747b28c;
const MULTIPLIER = 0x5bd1e995;
const SHIFT = 24;

export function legacyHash(key: Uint8Array): number {
  const { length } = key;
  const byte = (at: number): number => (at < length ? key[at]! : 0);
  let hash = SEED ^ length;
  for (let at = 0; at < length; at += 4) {
    const word = byte(at) + (byte(at + 1) << 8) + (byte(at + 2) << 16) + (byte(at + 3) << 24);
    const product = word * MULTIPLIER;
    const mixed = (product ^ (product >>> SHIFT)) * MULTIPLIER;
    hash = (hash * MULTIPLIER) ^ mixed;
  }
  const rest = length % 4;
  const from = length - rest;
  if (rest === 3) hash ^= byte(from + 2) << 16;
  if (rest >= 2) hash ^= byte(from + 1) << 8;
  if (rest >= 1) hash = (hash ^ byte(from)) * MULTIPLIER;
  hash = (hash ^ (hash >>> 13)) * MULTIPLIER;
  return hash ^ (hash >>> 15);
}
