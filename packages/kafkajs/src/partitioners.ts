// KafkaJS partitioners. A partitioner is a factory for a function that is called for every message.
//
// - DefaultPartitioner uses the message's explicit partition, else Java's key hash, else round-robin over the
//   partitions that have a leader.
// - LegacyPartitioner does the same with the hash of KafkaJS 1, for topics that were written with it.

import { murmur2 } from '@moldau/client';

import { legacyHash } from './legacy-hash.ts';
import type { Message } from './message.ts';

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
