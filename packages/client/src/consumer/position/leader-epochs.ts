// Sends OffsetForLeaderEpoch to detect log truncation (KIP-320).

import { brokerError, KafkaError } from '../../errors/kafka-error.ts';
import {
  newOffsetForLeaderEpochRequest,
  newOffsetForLeaderPartition,
  newOffsetForLeaderTopic,
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from '@moldau/protocol/generated/offset-for-leader-epoch.ts';

import type { Cluster } from '../../cluster/cluster.ts';

export interface EpochQuery {
  readonly topic: string;
  readonly partition: number;
  /** The current leader epoch according to the client's metadata. */
  readonly leaderEpoch: number;
  /** Leader epoch of the last record before the position. */
  readonly offsetEpoch: number;
}

/** The end offset of an epoch. It is -1 if the leader does not know the epoch. */
export interface EpochEnd {
  readonly leaderEpoch: number;
  readonly endOffset: number;
}

/** The first version that consumers may use. */
const MIN_CONSUMER_VERSION = 3;
const CONSUMER_REPLICA_ID = -1;
const API = { request: offsetForLeaderEpochRequest, response: offsetForLeaderEpochResponse };

/**
 * Returns the epoch's end offset or the partition's error. Returns undefined if the broker does not support
 * the request.
 *
 * @throws KafkaError if the request fails
 */
export async function fetchEpochEnd(
  cluster: Cluster,
  leader: number,
  query: EpochQuery,
  signal: AbortSignal,
): Promise<EpochEnd | KafkaError | undefined> {
  const partition = newOffsetForLeaderPartition({
    partition: query.partition,
    currentLeaderEpoch: query.leaderEpoch,
    leaderEpoch: query.offsetEpoch,
  });
  const request = newOffsetForLeaderEpochRequest({
    replicaId: CONSUMER_REPLICA_ID,
    topics: [newOffsetForLeaderTopic({ topic: query.topic, partitions: [partition] })],
  });
  try {
    const { message } = await cluster.request(leader, API, request, { signal, minVersion: MIN_CONSUMER_VERSION });
    const response = message.topics[0]?.partitions[0];
    if (response === undefined) return undefined;
    if (response.errorCode !== 0) {
      return brokerError(response.errorCode, {
        topic: query.topic,
        partition: query.partition,
        broker: String(leader),
      });
    }
    return { leaderEpoch: response.leaderEpoch, endOffset: response.endOffset };
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_BY_BROKER') return undefined;
    throw error;
  }
}
