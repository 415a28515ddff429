// Decides which partitions to fetch from each broker, and how many bytes of each.
//
// A partition is included if it has a valid position and a known leader, has buffer space, and is neither
// paused nor backing off. A partition with a full buffer joins a later fetch.
//
// Invariant: each partition has its own allowance, which is its portion of the consumer's byte budget. Slow
// partitions with full buffers therefore never block the others.

import { ZERO_UUID } from '@moldau/protocol';

import type { ClusterImage } from '../../cluster/cluster.ts';
import type { AssignedPartition } from '../assigned-partition.ts';
import type { PartitionToFetch } from './fetch-session.ts';

export interface RequestedPartition extends PartitionToFetch {
  readonly assigned: AssignedPartition;
  /** The partition's `positionVersion` when it was planned. */
  readonly positionVersion: number;
}

export interface BrokerPlan {
  readonly requested: Map<string, RequestedPartition>;
  /**
   * Partitions that are left out because their buffers are full, but that the application is reading. Their
   * buffers should have space soon.
   */
  draining: AssignedPartition[];
}

export interface FetchPlan {
  readonly brokers: Map<number, BrokerPlan>;
  /** Partitions without a known leader. */
  readonly leaderless: AssignedPartition[];
  /** Partitions that are left out only because they are paused. */
  readonly paused: AssignedPartition[];
  /** Monotonic time at which the earliest backoff ends, or Infinity if there is none. */
  readonly nextRetry: number;
}

/**
 * The minimum number of bytes that a partition can request per fetch, however many partitions are assigned.
 * `fetch.maxBytesPerPartition` takes precedence if it is lower.
 */
const MIN_ALLOWANCE_BYTES = 8 * 1024;
/**
 * The number of chunks that a partition is allowed to hold: one being read and one waiting. A chunk is the
 * partition's part of one Fetch response.
 */
const CHUNKS_PER_PARTITION = 2;
/**
 * A chunk keeps its whole response in memory. If the response is more than this many times larger than the
 * chunk, the chunk is copied out of the response. The ratio is slightly above 2, so that a response with two
 * chunks of roughly equal size needs no copy.
 */
export const MAX_RETENTION_RATIO = 2.5;

/** Returns the number of bytes that each partition is allowed to request per fetch. */
export function partitionAllowance(budgetBytes: number, partitionCount: number, max: number): number {
  const allowance = Math.floor(
    budgetBytes / (CHUNKS_PER_PARTITION * MAX_RETENTION_RATIO * Math.max(1, partitionCount)),
  );
  return Math.min(max, Math.max(MIN_ALLOWANCE_BYTES, allowance));
}

export function planFetches(
  partitions: Iterable<AssignedPartition>,
  image: ClusterImage,
  now: number,
  allowance: number,
): FetchPlan {
  const brokers = new Map<number, BrokerPlan>();
  const leaderless: AssignedPartition[] = [];
  const paused: AssignedPartition[] = [];
  let nextRetry = Infinity;
  for (const partition of partitions) {
    if (partition.state.phase !== 'ready' || partition.revoking || partition.closed) continue;
    if (partition.retryAt > now) {
      nextRetry = Math.min(nextRetry, partition.retryAt);
      continue;
    }
    const topic = image.topics.get(partition.topic);
    const info = topic?.partitions[partition.partition];
    if (topic === undefined || info === undefined || info.leader < 0) {
      leaderless.push(partition);
      continue;
    }
    if (partition.paused) {
      paused.push(partition);
      continue;
    }
    const broker = chooseBroker(partition, image, now);
    let plan = brokers.get(broker);
    if (plan === undefined) {
      plan = { requested: new Map(), draining: [] };
      brokers.set(broker, plan);
    }
    if (partition.buffer.unreadBytes >= allowance || partition.buffer.retainedBytes >= 2 * allowance) {
      if (!partition.backpressured && !partition.slow) plan.draining.push(partition);
      continue;
    }
    partition.slow = false;
    // Remember the leader epoch, so that the position is validated after the next leader change (KIP-320).
    if (partition.leaderEpoch < 0) partition.leaderEpoch = info.leaderEpoch;
    plan.requested.set(partition.key, {
      assigned: partition,
      positionVersion: partition.positionVersion,
      topic: partition.topic,
      topicId: topic.id.length === 0 ? ZERO_UUID : topic.id,
      partition: partition.partition,
      offset: partition.fetchOffset,
      leaderEpoch: info.leaderEpoch,
      maxBytes: Math.max(allowance, partition.oversizedBatchBytes),
      isEndUnknown: partition.highWatermark < 0,
    });
  }
  return { brokers, leaderless, paused, nextRetry };
}

/** Returns the ID of the broker to fetch the partition from, or -1 if it has no known leader. */
export function chooseBroker(partition: AssignedPartition, image: ClusterImage, now: number): number {
  if (partition.preferredUntil > now && image.brokers.has(partition.preferredReplica))
    return partition.preferredReplica;
  return image.topics.get(partition.topic)?.partitions[partition.partition]?.leader ?? -1;
}
