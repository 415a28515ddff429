// The interface through which the group coordinator initializes, deletes and reads share partition state. It
// corresponds to Kafka's Persister.
import type { ErrorCode } from '@moldau/protocol';
import type { SharePartitionId } from '../../share/share-records.ts';

export interface InitializeStateRequest extends SharePartitionId {
  /** An epoch that increases each time the group initializes the partition. */
  readonly stateEpoch: number;
  /**
   * The offset at which the group starts reading. -1 means that the group's `share.auto.offset.reset`
   * applies.
   */
  readonly startOffset: number;
}

export interface ShareStateSummary {
  readonly errorCode: ErrorCode;
  readonly stateEpoch: number;
  /** The share partition's start offset, or -1 if the group has not fetched from the partition yet. */
  readonly startOffset: number;
  readonly leaderEpoch: number;
  /** The number of records at or after `startOffset` whose delivery is complete, or -1 if unknown. */
  readonly deliveryCompleteCount: number;
}

/** Accesses share partition state. The methods never reject. A timeout is returned as an error code. */
export interface Persister {
  initializeState(request: InitializeStateRequest): Promise<ErrorCode>;
  deleteState(id: SharePartitionId): Promise<ErrorCode>;
  readSummary(id: SharePartitionId): Promise<ShareStateSummary>;
  /** Returns the partition's end offset, or undefined if it is currently unavailable. */
  getEndOffset(topicId: string, partition: number): Promise<number | undefined>;
}
