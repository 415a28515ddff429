// The part of the connector SDK with which a replica shows only states that its source had. It is internal.
// See docs/internals/replica-rounds.md.

import type { TopicPartition } from '@moldau/client';
import type { SourceOffset } from './source-api.ts';

/** The offset after a source's last record in a partition. */
export interface PartitionEnd extends TopicPartition {
  readonly end: number;
}

/** A table whose topic lacks changes, while its source continues with the others. */
export interface TableDifference {
  readonly topic: string;
  readonly sinceMs: number;
}

/** What the offsets of a source say about its last Kafka transaction. */
export interface SourceCommit {
  /**
   * - `boundary`: the records up to the ends are a state that the database had.
   * - `partial`: they are not, for the `reason`.
   * - `unreadable`: some of the offsets belong to another transaction, so only the topics of the ends count.
   */
  readonly state: 'boundary' | 'partial' | 'unreadable';
  /** Completes the sentence "The source ...". */
  readonly reason: string;
  readonly timeMs: number;
  /** Of the cluster that the source has written to. Apache Kafka has none. */
  readonly ownerEpoch: number | undefined;
  /** Can omit the partitions that are unchanged since the previous readable commit. */
  readonly ends: readonly PartitionEnd[];
  /** The topics of new tables that are still being copied. A boundary does not include them. */
  readonly heldTopics: readonly string[];
  readonly differences: readonly TableDifference[];
}

/** A source whose offsets have changed. It has no `commit` if it no longer marks boundaries. */
export interface SourceUpdate {
  /** Identifies the source among those of the worker. */
  readonly id: string;
  readonly connector: string;
  readonly commit: SourceCommit | undefined;
}

/** Gets each change of a source offset, in the order of its key. Returns undefined for unrelated offsets. */
export type CommitReader = (
  connector: string,
  partition: unknown,
  offset: SourceOffset | undefined,
) => SourceUpdate | undefined;

/**
 * One transaction of the destination, to which the writers of all partitions add. It begins with the first
 * write. A writer's `flush` then returns the offset of the last commit.
 */
export interface SharedTransaction {
  createReader(): CommitReader;
  /** True if the writes so far are lost. Every call then fails until `rollback`. */
  isBroken(): boolean;
  /**
   * Stores the writes with their offsets. The runtime calls no writer meanwhile, and calls `rollback` after a
   * failure.
   *
   * @param isComplete false if a table is set aside, or has records of an unknown source
   */
  commit(isComplete: boolean): Promise<void>;
  /** Never rejects. A writer that has added to the transaction is unusable afterwards. */
  rollback(): Promise<void>;
}
