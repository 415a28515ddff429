// Offset and group membership types, shared by consumers and by producers that commit offsets in a
// transaction.

import type { TopicPartition } from './record.ts';

/** An offset to commit for one partition. */
export interface OffsetToCommit extends TopicPartition {
  /** Offset of the next record to read. */
  readonly offset: number;
  /** Leader epoch of the last record read, or -1 if unknown. */
  readonly leaderEpoch: number;
  readonly metadata?: string;
}

/**
 * Identifies a group member, so that the coordinator can fence stale transactional offset commits (KIP-447).
 */
export interface GroupMetadata {
  readonly groupId: string;
  /**
   * The generation (classic protocol) or member epoch (KIP-848). -1 if the consumer is not a group member.
   */
  readonly generationId: number;
  readonly memberId: string;
  readonly groupInstanceId: string | null;
}
