// Cluster and topic ids: 16 random bytes as unpadded base64url, which is Kafka's UUID format.
import type { Random } from '@moldau/runtime';

const UUID_BYTES = 16;

export function newClusterId(random: Random): string {
  return newUuid(random);
}

/**
 * Returns a random topic id. It is never one of Kafka's reserved UUIDs (zero, one), and never starts with a
 * dash, which tools would parse as a flag.
 */
export function newTopicId(random: Random): string {
  return newUuid(random);
}

export function newUuid(random: Random): string {
  for (;;) {
    const bytes = random.bytes(UUID_BYTES);
    const text = Buffer.from(bytes).toString('base64url');
    if (!text.startsWith('-') && bytes.subarray(0, UUID_BYTES - 1).some((byte) => byte !== 0)) {
      return text;
    }
  }
}
