// Classifies one partition's result in a Fetch response.

import { ErrorCode } from '@moldau/protocol';
import type { PartitionData } from '@moldau/protocol/generated/fetch.ts';

export type FetchOutcome =
  /** Buffer the records. */
  | 'records'
  /** The broker redirects the consumer to a preferred read replica. */
  | 'other-replica'
  /** The broker is not the leader. Find the leader and retry. */
  | 'leader-moved'
  /** The topic is unknown or has another id. Refresh metadata and retry. */
  | 'topic-moved'
  | 'out-of-range'
  /** Retry after a backoff. */
  | 'retry'
  /** The log is corrupt. Retrying will not help. */
  | 'corrupt'
  /** Authorization failed. The consumer fails. */
  | 'unauthorized';

export function classifyPartitionData(data: PartitionData): FetchOutcome {
  switch (data.errorCode) {
    case ErrorCode.NONE:
      return data.preferredReadReplica >= 0 && isEmpty(data) ? 'other-replica' : 'records';
    case ErrorCode.NOT_LEADER_OR_FOLLOWER:
    case ErrorCode.LEADER_NOT_AVAILABLE:
    case ErrorCode.REPLICA_NOT_AVAILABLE:
    case ErrorCode.FENCED_LEADER_EPOCH:
    case ErrorCode.UNKNOWN_LEADER_EPOCH:
    case ErrorCode.KAFKA_STORAGE_ERROR:
      return 'leader-moved';
    case ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
    case ErrorCode.UNKNOWN_TOPIC_ID:
    case ErrorCode.INCONSISTENT_TOPIC_ID:
      return 'topic-moved';
    case ErrorCode.OFFSET_OUT_OF_RANGE:
      return 'out-of-range';
    case ErrorCode.TOPIC_AUTHORIZATION_FAILED:
      return 'unauthorized';
    case ErrorCode.CORRUPT_MESSAGE:
      return 'corrupt';
    default:
      return 'retry';
  }
}

function isEmpty(data: PartitionData): boolean {
  return data.records === null || data.records.length === 0;
}
