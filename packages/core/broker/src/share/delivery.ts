// Types for acquiring and acknowledging the records of a share partition.
import type { ErrorCode } from '@moldau/protocol';
import type { StateBatch } from '../coordinator/share/state-batches.ts';

/**
 * The acknowledgement types, with their values on the wire. RETURN is a release that does not count as a
 * delivery. Only a worker's session may use it.
 */
export const AcknowledgeType = { GAP: 0, ACCEPT: 1, RELEASE: 2, REJECT: 3, RENEW: 4, RETURN: 64 } as const;

export interface AcknowledgedBatch {
  readonly firstOffset: number;
  readonly lastOffset: number;
  /** The acknowledgement types: either one for the whole batch, or one per record. */
  readonly acknowledgeTypes: readonly number[];
}

export interface OffsetRange {
  readonly firstOffset: number;
  readonly lastOffset: number;
}

export interface AcquiredRange extends OffsetRange {
  readonly deliveryCount: number;
}

/** The offset range of a batch in the log. */
export interface ReadBatch extends OffsetRange {
  /**
   * Whether the batch is delivered to members. False for a batch of an aborted transaction. True for a
   * transaction marker. As in Kafka, markers are delivered, and the client acknowledges them as gaps.
   */
  readonly deliverable: boolean;
}

/** A member's request to acquire records from batches that were read from the log. */
export interface Acquisition {
  readonly memberId: string;
  readonly lockedUntilMs: number;
  readonly maxRecords: number;
  /**
   * If true, `maxRecords` is a hard limit, even if only part of a batch is acquired. Otherwise the last batch
   * is acquired in full.
   */
  readonly strict: boolean;
  /**
   * The approximate number of records in each acquired range. A client can acknowledge a range as a unit.
   * Ignored if `strict` is true.
   */
  readonly batchSize: number;
  /** The offset at which the log was read. */
  readonly fromOffset: number;
  readonly batches: Iterable<ReadBatch>;
}

/** A record that a worker acquired before it lost its session or the partition's leader. */
export interface Claim {
  readonly offset: number;
  /** The leader epoch of the record's batch. */
  readonly leaderEpoch: number;
  readonly deliveryCount: number;
  /** Whether the worker has the job's result. It then also takes the record from another member. */
  readonly isFinished: boolean;
}

/** Returns when the backoff after a delivery ends, in monotonic time. Returns 0 if there is no backoff. */
export type BackoffEnd = (deliveryCount: number) => number;

/** A group's current `group.share.*` limits. */
export interface DeliveryLimits {
  /** Once this many records are in flight, only records that are already in flight can be acquired. */
  readonly maxRecordLocks: number;
  /** A record is archived if it has been delivered this many times without being accepted. */
  readonly deliveryCountLimit: number;
  /** If false, a claim confirms a lock, but neither extends nor restores it. */
  readonly renewsLocks?: boolean;
  /** If not empty, a record is archived only after its dead letter has been written. */
  readonly deadLetterTopic?: string;
  /** If it returns true, a record at the delivery limit is archived only after its job's id is freed. */
  readonly hasJobIds?: () => boolean;
}

/** Records that were archived without being accepted. */
export interface ArchivedRange extends AcquiredRange {
  /** `rejected`: a member rejected the records. `exhausted`: the delivery count limit was reached. */
  readonly reason: 'rejected' | 'exhausted';
}

/** A state change that must be persisted. */
export interface StateChange {
  readonly stored: readonly StateBatch[];
  readonly archived: readonly ArchivedRange[];
}

export interface AcknowledgeError {
  readonly error: ErrorCode;
  readonly message: string;
}
