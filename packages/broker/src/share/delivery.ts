// What is said of records that a share group works on: ranges of offsets, how often they were delivered, what members did with them, and the numbers for
// that on the wire and in `__share_group_state`.
import type { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { StoredBatch } from '../coordinator/share/stored-batches.ts';

/** What members say of records. Numbers of the wire. */
export const AcknowledgeType = { GAP: 0, ACCEPT: 1, RELEASE: 2, REJECT: 3, RENEW: 4 } as const;

export interface AcknowledgedBatch {
  readonly firstOffset: number;
  readonly lastOffset: number;
  /** One for all records, or one for each. */
  readonly acknowledgeTypes: readonly number[];
}

export interface OffsetRange {
  readonly firstOffset: number;
  readonly lastOffset: number;
}

export interface AcquiredRange extends OffsetRange {
  readonly deliveryCount: number;
}

/** A batch as it lies in the log. */
export interface ReadBatch extends OffsetRange {
  /** False for a batch of an aborted transaction. As in Kafka, markers are delivered and acknowledged as gaps. */
  readonly delivered: boolean;
}

export interface Acquisition {
  readonly memberId: string;
  readonly lockedUntilMs: number;
  readonly maxRecords: number;
  /** Exactly `maxRecords`, if need be by cutting a batch; otherwise the batch that reaches it is taken whole. */
  readonly strict: boolean;
  /** Ranges of about so many records are told, so that clients can acknowledge them at once. */
  readonly batchSize: number;
  /** Where the log was read from. */
  readonly fromOffset: number;
  readonly batches: Iterable<ReadBatch>;
}

/** `group.share.*`, of one group as they are now. */
export interface DeliveryLimits {
  /** Records in flight beyond which no others are begun. */
  readonly maxRecordLocks: number;
  /** A record that was delivered so often is not delivered again. */
  readonly deliveryCountLimit: number;
}

/** Records that are done with though nobody has accepted them. */
export interface GivenUp extends AcquiredRange {
  /** `exhausted`: delivered as often as may be. */
  readonly reason: 'rejected' | 'exhausted';
}

/** What has changed, and is to be stored. */
export interface StateChange {
  readonly stored: readonly StoredBatch[];
  readonly givenUp: readonly GivenUp[];
}

export interface Refusal {
  readonly error: ErrorCode;
  readonly message: string;
}
