// KafkaJS partitioners. A partitioner is a factory that returns a function. The producer calls that function
// to choose the partition of each message.
// - DefaultPartitioner uses the message's explicit partition if it has one. Otherwise it hashes the key as
//   the Java client does. Messages without a key go round-robin to the partitions that have a leader.
// - LegacyPartitioner does the same with the key hash of KafkaJS 1, for topics that were written with that
//   version.

import { murmur2 } from '@moldau/client';
import type { Message } from '../message.ts';

const SEED = 0x9747b28c;
const MULTIPLIER = 0x5bd1e995;
const SHIFT = 24;

export type PartitionMetadata = {
  partitionErrorCode: number;
  partitionId: number;
  leader: number;
  replicas: number[];
  isr: number[];
  offlineReplicas?: number[];
};

export interface PartitionerArgs {
  topic: string;
  partitionMetadata: PartitionMetadata[];
  message: Message;
}

export type ICustomPartitioner = () => (args: PartitionerArgs) => number;
export type DefaultPartitioner = ICustomPartitioner;
export type LegacyPartitioner = ICustomPartitioner;

const defaultPartitioner: DefaultPartitioner = createKeyPartitioner(murmur2);

export const Partitioners: {
  DefaultPartitioner: DefaultPartitioner;
  LegacyPartitioner: LegacyPartitioner;
  /** @deprecated The same as DefaultPartitioner. */
  JavaCompatiblePartitioner: DefaultPartitioner;
} = {
  DefaultPartitioner: defaultPartitioner,
  LegacyPartitioner: createKeyPartitioner(legacyHash),
  JavaCompatiblePartitioner: defaultPartitioner,
};

/**
 * The key hash of KafkaJS 1, a faulty MurmurHash2. Existing topics were partitioned with it, so both
 * differences from the Java client's hash must be preserved:
 * - Products are computed as doubles, so a product above 2^53 loses its low bits.
 * - A final word of fewer than four bytes is mixed in twice: zero-padded, and again as the tail.
 */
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
  const tailLength = length % 4;
  const tailStart = length - tailLength;
  if (tailLength === 3) hash ^= byte(tailStart + 2) << 16;
  if (tailLength >= 2) hash ^= byte(tailStart + 1) << 8;
  if (tailLength >= 1) hash = (hash ^ byte(tailStart)) * MULTIPLIER;
  hash = (hash ^ (hash >>> 13)) * MULTIPLIER;
  return hash ^ (hash >>> 15);
}

function createKeyPartitioner(hash: (key: Uint8Array) => number): ICustomPartitioner {
  return () => {
    const counters = new Map<string, number>();
    const next = (topic: string, count: number): number => {
      const counter = counters.get(topic) ?? Math.floor(Math.random() * count);
      counters.set(topic, (counter + 1) % 2 ** 31);
      return counter % count;
    };
    return ({ topic, partitionMetadata, message }) => {
      if (message.partition !== null && message.partition !== undefined) return message.partition;
      const { key } = message;
      if (key !== null && key !== undefined) {
        const bytes = key instanceof Uint8Array ? key : Buffer.from(key);
        return (hash(bytes) & 0x7fff_ffff) % partitionMetadata.length;
      }
      const available = partitionMetadata.filter(({ leader }) => leader >= 0);
      const candidates = available.length > 0 ? available : partitionMetadata;
      return candidates[next(topic, candidates.length)]!.partitionId;
    };
  };
}
