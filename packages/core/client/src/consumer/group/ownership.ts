// Tracks the partitions that a group member owns, for both the classic protocol and KIP-848.
//
//   assign ──> owned ──revoke──> revoking ──revoked──> released
//                │                  └──deadline──> lost
//                └──lose──> lost
//
// Every assignment of a partition gets a new id. A commit checks these ids, so it cannot apply to a partition
// that was revoked and reassigned in the meantime.
//
// Invariants:
// - A partition gets one `assigned` effect, then either `revoke` (possibly followed by `lost`) or `lost`.
// - A partition counts as owned until its revocation completes or it is lost.

import { partitionKey } from '@moldau/primitives';
import type { TopicPartition } from '../../record.ts';
import { PartitionSet } from './partition-set.ts';

export type OwnershipEffect =
  | { readonly type: 'assigned'; readonly partitions: readonly TopicPartition[] }
  /**
   * Asks the consumer to release partitions. When the consumer has released them, pass the id in `revocation`
   * to `completeRevocation()`.
   */
  | {
      readonly type: 'revoke';
      readonly revocation: number;
      readonly partitions: readonly TopicPartition[];
      /** When the revocation must be complete, in monotonic ms. */
      readonly deadline: number;
    }
  | { readonly type: 'lost'; readonly partitions: readonly TopicPartition[] };

interface Revocation {
  readonly id: number;
  readonly partitions: readonly TopicPartition[];
  readonly deadline: number;
}

export class Ownership {
  readonly #owned = new PartitionSet();
  readonly #assignmentIds = new Map<string, number>();
  #revocation: Revocation | undefined;
  #lastId = 0;

  get owned(): PartitionSet {
    return this.#owned;
  }

  /** Whether a revocation is in progress. */
  get revoking(): boolean {
    return this.#revocation !== undefined;
  }

  /** The deadline of the current revocation, or Infinity. */
  get deadline(): number {
    return this.#revocation?.deadline ?? Infinity;
  }

  /**
   * Returns the id of the partition's current assignment, or undefined if the member does not own the
   * partition.
   */
  assignmentId(partition: TopicPartition): number | undefined {
    return this.#assignmentIds.get(partitionKey(partition));
  }

  assign(partitions: readonly TopicPartition[]): OwnershipEffect[] {
    if (partitions.length === 0) return [];
    for (const partition of partitions) {
      this.#owned.add(partition);
      this.#assignmentIds.set(partitionKey(partition), ++this.#lastId);
    }
    return [{ type: 'assigned', partitions }];
  }

  revoke(partitions: readonly TopicPartition[], deadline: number): OwnershipEffect[] {
    if (partitions.length === 0) return [];
    const id = ++this.#lastId;
    this.#revocation = { id, partitions, deadline };
    return [{ type: 'revoke', revocation: id, partitions, deadline }];
  }

  /** Completes the revocation with this id. Returns false if that revocation is no longer in progress. */
  completeRevocation(revocation: number): boolean {
    if (this.#revocation?.id !== revocation) return false;
    this.#remove(this.#revocation.partitions);
    this.#revocation = undefined;
    return true;
  }

  /** Marks the partitions of an overdue revocation as lost. */
  expire(now: number): OwnershipEffect[] {
    if (this.#revocation === undefined || now < this.#revocation.deadline) return [];
    const { partitions } = this.#revocation;
    this.#revocation = undefined;
    this.#remove(partitions);
    return [{ type: 'lost', partitions }];
  }

  loseAll(): OwnershipEffect[] {
    this.#revocation = undefined;
    return this.lose(this.#owned.sorted());
  }

  /** Marks partitions as lost. The caller must not pass partitions that are being revoked. */
  lose(partitions: readonly TopicPartition[]): OwnershipEffect[] {
    if (partitions.length === 0) return [];
    this.#remove(partitions);
    return [{ type: 'lost', partitions }];
  }

  #remove(partitions: readonly TopicPartition[]): void {
    for (const partition of partitions) {
      this.#owned.delete(partition);
      this.#assignmentIds.delete(partitionKey(partition));
    }
  }
}
