// Sends one Fetch request for the stored batches of one partition, including markers and aborted batches. It
// serves code that inspects a log. To read records, use the consumer or a StateReader.

import { ErrorCode } from '@moldau/protocol';
import {
  type AbortedTransaction,
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/messages/fetch';
import { concatRecords } from '@moldau/protocol/records';
import type { TopicPartition } from '../record.ts';
import type { Cluster, RequestOptions } from './cluster.ts';

export const FETCH = { request: fetchRequest, response: fetchResponse };
/** The last version of Fetch that identifies a topic by its name, and the first that detects truncation. */
export const FETCH_BY_NAME_VERSION = 12;

interface PartitionFetch extends TopicPartition {
  readonly leader: number;
  /** Default: the broker does not check the epoch. */
  readonly leaderEpoch?: number;
  readonly offset: number;
  /** A broker returns the first batch in full, even if it is larger (KIP-74). */
  readonly maxBytes: number;
  /** How long the broker waits for records, in ms. Default: 0. */
  readonly maxWaitMs?: number;
  /** 1 for `read_committed`, which also lists the aborted transactions. Default: 0. */
  readonly isolationLevel?: number;
}

/** The batches in `bytes` are not validated, and the last one can be incomplete. */
type FetchResult =
  | {
      readonly ok: true;
      readonly bytes: Uint8Array;
      readonly highWatermark: number;
      readonly aborted: readonly AbortedTransaction[];
    }
  | { readonly ok: false; readonly errorCode: number };

/**
 * Identifies the topic by its name, because a copy of a topic can have another id.
 *
 * @throws KafkaError if the broker does not respond
 */
export async function fetchPartition(
  cluster: Pick<Cluster, 'request'>,
  {
    topic,
    partition,
    leader,
    leaderEpoch = -1,
    offset,
    maxBytes,
    maxWaitMs = 0,
    isolationLevel = 0,
  }: PartitionFetch,
  options: RequestOptions,
): Promise<FetchResult> {
  const requested = newFetchPartition({
    partition,
    currentLeaderEpoch: leaderEpoch,
    fetchOffset: offset,
    partitionMaxBytes: maxBytes,
  });
  const topics = [newFetchTopic({ topic, partitions: [requested] })];
  const request = newFetchRequest({ minBytes: 1, maxBytes, maxWaitMs, isolationLevel, topics });
  const byName = { ...options, maxVersion: FETCH_BY_NAME_VERSION };
  const { message } = await cluster.request(leader, FETCH, request, byName);
  if (message.errorCode !== ErrorCode.NONE) return { ok: false, errorCode: message.errorCode };
  const data = message.responses[0]?.partitions[0];
  // A broker that enforces a quota omits the partition.
  if (data === undefined) return { ok: false, errorCode: ErrorCode.THROTTLING_QUOTA_EXCEEDED };
  if (data.errorCode !== ErrorCode.NONE) return { ok: false, errorCode: data.errorCode };
  const { records, highWatermark, abortedTransactions } = data;
  return { ok: true, bytes: concatRecords(records), highWatermark, aborted: abortedTransactions ?? [] };
}
