// The state machine of one `__share_group_state` partition, run by CoordinatorRuntime. It holds the delivery
// state of the share partitions that hash to it. Partition leaders write the state, and the group coordinator
// initializes and deletes it.
//
//   initialize (snapshot) --> write (update, periodically a snapshot) ... --> delete (tombstone)
//
// Invariants:
// - A replaced leader cannot write. Every write carries the leader epoch, and a new leader's read raises it.
// - A write with an older `stateEpoch` cannot overwrite a reinitialized partition.
// - The log from the oldest live snapshot on contains the whole state. Earlier records are pruned
//   periodically.
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { CoordinatorState, Decision, DecisionContext } from '../coordinator-shard.ts';
import { UndoMap, type UndoLog } from '../undo-log.ts';
import {
  readShareRecord,
  shareKey,
  shareTombstone,
  snapshotRecord,
  type SharePartitionId,
  type ShareSnapshot,
} from './share-records.ts';
import type { ShareCoordinatorConfig } from './share-state-settings.ts';
import { combineBatches } from './stored-batches.ts';

/** The current state of one share partition. */
export interface ShareEntry extends ShareSnapshot, SharePartitionId {
  /** The log offset of the latest snapshot. */
  readonly snapshotOffset: number;
  /** The number of update records since that snapshot. */
  readonly updates: number;
}

/** An effect that deletes the log before the offset. */
export interface PruneLog {
  readonly beforeOffset: number;
}

export type ShareChange = { readonly kind: 'pruned'; readonly nextMs: number };
export type ShareDecision = Decision<ShareChange>;

const ENTRY_BYTES = 600;
const BATCH_BYTES = 80;
/** Maximum number of snapshots, and of tombstones, written per prune. */
const MAX_SNAPSHOTS_PER_PRUNE = 500;

export class ShareCoordinatorShard implements CoordinatorState<ShareChange> {
  readonly config: ShareCoordinatorConfig;
  readonly #entries: UndoMap<string, ShareEntry>;
  readonly #hasPartition: (topicId: string, partition: number) => boolean;
  #bytes = 0;
  /** The offset after the last applied record. */
  #endOffset = 0;
  #nextPruneMs = Infinity;
  #prunedBefore = 0;

  /** @param hasPartition whether the topic partition still exists */
  constructor(
    config: ShareCoordinatorConfig,
    undo: UndoLog,
    hasPartition: (topicId: string, partition: number) => boolean,
  ) {
    this.config = config;
    this.#hasPartition = hasPartition;
    this.#entries = new UndoMap(undo, (before, after) => {
      this.#bytes += entryBytes(after) - entryBytes(before);
    });
  }

  get(id: SharePartitionId): ShareEntry | undefined {
    return this.#entries.get(shareKey(id));
  }

  hasPartition({ topicId, partition }: SharePartitionId): boolean {
    return this.#hasPartition(topicId, partition);
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Estimated memory used by the state. */
  get storedBytes(): number {
    return this.#bytes;
  }

  apply(record: CoordinatorRecord, offset: number): void {
    this.#endOffset = offset + 1;
    const read = readShareRecord(record);
    if (read === undefined) return;
    const { groupId, topicId, partition } = read;
    const key = shareKey(read);
    if (read.kind === 'snapshot') {
      if (read.snapshot === undefined) this.#entries.delete(key);
      else
        this.#entries.set(key, {
          groupId,
          topicId,
          partition,
          ...read.snapshot,
          snapshotOffset: offset,
          updates: 0,
        });
      return;
    }
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    const { update } = read;
    const startOffset = update.startOffset === -1 ? entry.startOffset : update.startOffset;
    this.#entries.set(key, {
      ...entry,
      startOffset,
      leaderEpoch: update.leaderEpoch === -1 ? entry.leaderEpoch : update.leaderEpoch,
      deliveryCompleteCount: update.deliveryCompleteCount,
      batches: combineBatches(entry.batches, update.batches, startOffset),
      updates: entry.updates + 1,
    });
  }

  applyChange({ nextMs }: ShareChange): void {
    this.#nextPruneMs = nextMs;
  }

  onLoaded(context: DecisionContext): ShareDecision {
    return { records: [], changes: [this.#nextPrune(context)], replies: [] };
  }

  onRollback(): void {}

  nextDeadline(): number | undefined {
    return this.#nextPruneMs === Infinity ? undefined : this.#nextPruneMs;
  }

  /**
   * Prunes the log up to the oldest snapshot. Rewrites old snapshots, so that an idle group does not block
   * pruning, and deletes the state of deleted partitions.
   */
  expire(context: DecisionContext): ShareDecision {
    const changes = [this.#nextPrune(context)];
    const oldest = [...this.#entries.values()].sort((a, b) => a.snapshotOffset - b.snapshotOffset);
    const beforeOffset = oldest[0]?.snapshotOffset ?? this.#endOffset;
    const effects: PruneLog[] = beforeOffset > this.#prunedBefore ? [{ beforeOffset }] : [];
    this.#prunedBefore = Math.max(this.#prunedBefore, beforeOffset);
    const isOldSnapshot = ({ snapshotOffset }: ShareEntry): boolean =>
      this.#endOffset - snapshotOffset > this.config.maxSnapshotLag + this.#entries.size;
    const deleted = oldest.filter(({ topicId, partition }) => !this.#hasPartition(topicId, partition));
    const stale = oldest
      .slice(0, MAX_SNAPSHOTS_PER_PRUNE)
      .filter((entry) => isOldSnapshot(entry) && !deleted.includes(entry));
    const records = [
      ...deleted.slice(0, MAX_SNAPSHOTS_PER_PRUNE).map((entry) => shareTombstone(entry)),
      ...stale.map((entry) => snapshotRecord(entry, { ...entry, snapshotEpoch: entry.snapshotEpoch + 1 })),
    ];
    const prune: ShareDecision = { records: [], changes, replies: [], effects };
    // The records may be split across batches, so the effect goes in a separate part.
    return { records, splittable: true, changes: [], replies: [], parts: [prune] };
  }

  #nextPrune({ monotonicMs }: DecisionContext): ShareChange {
    return { kind: 'pruned', nextMs: monotonicMs + this.config.pruneIntervalMs };
  }
}

const entryBytes = (entry: ShareEntry | undefined): number =>
  entry === undefined ? 0 : ENTRY_BYTES + entry.groupId.length * 2 + entry.batches.length * BATCH_BYTES;
