// Hashes the topic metadata that affects assignment. A changed hash triggers a new assignment.
//
// Kafka 4.1 and later store this hash in the group's record. Ours must be identical, so that an imported
// group continues without a rebalance.
//
//   topic hash   0 | ID | name | partition count | per partition: index | sorted replica racks
//   group hash   the topic hashes, sorted by topic name; 0 if there are no topics
//
// Numbers are little-endian. A string is its UTF-16 code units followed by its length. A rack is also
// preceded by its length.
import { uuidFromString } from '@moldau/protocol/uuid.ts';
import { xxh3 } from './xxh3.ts';

export interface HashedTopic {
  readonly name: string;
  /** base64url */
  readonly id: string;
  /** The replica racks of each partition. Replicas without a rack are omitted. */
  readonly racks: readonly (readonly string[])[];
}

export function topicHash({ name, id, racks }: HashedTopic): bigint {
  const parts = [Buffer.of(0), Buffer.from(uuidFromString(id)).swap64(), encodeString(name), int32(racks.length)];
  for (const [partition, replicaRacks] of racks.entries()) {
    parts.push(int32(partition));
    for (const rack of replicaRacks.toSorted()) parts.push(int32(rack.length), encodeString(rack));
  }
  return xxh3(Buffer.concat(parts));
}

/** @param hashes topic hashes by topic name */
export function groupHash(hashes: ReadonlyMap<string, bigint>): bigint {
  if (hashes.size === 0) return 0n;
  const sorted = [...hashes].toSorted(([left], [right]) => (left < right ? -1 : 1));
  const bytes = Buffer.alloc(8 * sorted.length);
  for (const [at, [, hash]] of sorted.entries()) bytes.writeBigUInt64LE(hash, 8 * at);
  // The record stores the hash as a signed integer.
  return BigInt.asIntN(64, xxh3(bytes));
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32LE(value);
  return bytes;
}

const encodeString = (value: string): Buffer => Buffer.concat([Buffer.from(value, 'utf16le'), int32(value.length)]);
