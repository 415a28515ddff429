import type { Random } from '@moldau/runtime';

/** Keeps the member ID within the protocol's string length limit. */
const MAX_PREFIX_LENGTH = 8_192;

/**
 * Generates an unguessable member ID, `<prefix>-<uuid>`. The prefix is the client ID, or the instance ID of a
 * static member.
 */
export const newMemberId = (random: Random, prefix: string): string =>
  `${prefix.slice(0, MAX_PREFIX_LENGTH)}-${newUuid(random)}`;

/** Generates a version 4 UUID in the 8-4-4-4-12 hexadecimal form. */
export function newUuid(random: Random): string {
  const bytes = random.bytes(16);
  bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40;
  bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80;
  const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
}
