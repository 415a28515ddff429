// The state machine of one `__share_group_state` partition, run by CoordinatorRuntime. It holds the delivery
// state of the share partitions whose keys hash to that partition. Partition leaders write the state, and the
// group coordinator initializes and deletes it.
//
//   initialize (snapshot) --> write (update, periodically a snapshot) ... --> delete (tombstone)
//
// Each request handler is a pure function that takes the state and the request for one partition. It returns
// a decision: the records to append and the response.
//
// Invariants:
// - A replaced leader cannot write. Every write carries a leader epoch, and the stored epoch is raised when a
//   new leader reads the state.
// - A write with an older `stateEpoch` cannot overwrite a reinitialized partition.
// - A share partition's state is its latest snapshot plus the updates after it. The log is pruned
//   periodically, up to the oldest snapshot that is still in use.
import { ErrorCode } from '@moldau/protocol';
import type { CoordinatorRecord } from '../runtime/coordinator-log.ts';
import {
  type CoordinatorState,
  type Decision,
  type DecisionContext,
  respondWith,
} from '../runtime/coordinator-runtime.ts';
import { type UndoLog, UndoMap } from '../runtime/undo-log.ts';
import {
  readShareRecord,
  shareKey,
  type SharePartitionId,
  type ShareSnapshot,
  shareTombstone,
  snapshotRecord,
  updateRecord,
} from './share-records.ts';
import { combineBatches, type StateBatch } from './state-batches.ts';

export interface ShareCoordinatorConfig {
  /**
   * The number of update records between snapshots
   * (`share.coordinator.snapshot.update.records.per.snapshot`).
   */
  readonly updatesPerSnapshot: number;
  /** How often to delete obsolete records (`share.coordinator.state.topic.prune.interval.ms`). */
  readonly pruneIntervalMs: number;
  /**
   * How many records a share partition's latest snapshot may lag behind the log end. Beyond that, the
   * coordinator writes a new snapshot, so that older records can be deleted. The effective limit is this
   * value plus the number of share partitions in the shard.
   */
  readonly maxSnapshotLag: number;
  /**
   * Memory limit for the state of all share partitions, in bytes. Above it, no new share partition is
   * initialized.
   */
  readonly maxStoredBytes: number;
  /** Maximum number of pending requests per partition of `__share_group_state`. */
  readonly maxPendingRequests: number;
  /** Delay before retrying a background write that failed. */
  readonly retryDelayMs: number;
  /** How long requests wait for a partition to load before they fail with COORDINATOR_LOAD_IN_PROGRESS. */
  readonly loadWaitMs: number;
}

export const DEFAULT_SHARE_COORDINATOR_CONFIG: ShareCoordinatorConfig = {
  updatesPerSnapshot: 500,
  pruneIntervalMs: 300_000,
  maxSnapshotLag: 50_000,
  maxStoredBytes: 128 * 1024 * 1024,
  maxPendingRequests: 100_000,
  retryDelayMs: 1_000,
  loadWaitMs: 1_000,
};

/** The current state of one share partition. */
export interface ShareEntry extends ShareSnapshot, SharePartitionId {
  /** The log offset of the latest snapshot. */
  readonly snapshotOffset: number;
  /** The number of update records since that snapshot. */
  readonly updates: number;
}

/** A side effect that deletes the log's records before `beforeOffset`. */
export interface PruneLog {
  readonly beforeOffset: number;
}

/** An in-memory change that schedules the next pruning run for the monotonic time `nextMs`. */
export type ShareChange = { readonly kind: 'pruned'; readonly nextMs: number };
export type ShareDecision = Decision<ShareChange>;

const ENTRY_BYTES = 600;
const BATCH_BYTES = 80;
/**
 * Maximum number of snapshots that one pruning run writes. A run can also write up to this many tombstones.
 */
const MAX_SNAPSHOTS_PER_PRUNE = 500;
/**
 * After this many pruning runs, an hour by default, all snapshots are rewritten if the log has other records.
 * A quiet group would otherwise keep a segment for every week until it reaches `updatesPerSnapshot`.
 */
const PRUNES_PER_REWRITE = 12;

export class ShareCoordinatorShard implements CoordinatorState<ShareChange> {
  readonly config: ShareCoordinatorConfig;
  readonly #entries: UndoMap<string, ShareEntry>;
  readonly #hasPartition: (topicId: string, partition: number) => boolean;
  #bytes = 0;
  /** The offset after the last applied record. */
  #endOffset = 0;
  #nextPruneMs = Infinity;
  #prunedBefore = 0;
  #pruneCount = 0;
  /** The snapshots below this offset are due to be rewritten. */
  #rewriteBefore = 0;

  /** @param hasPartition returns whether a topic partition still exists */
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

  entries(): Iterable<ShareEntry> {
    return this.#entries.values();
  }

  hasPartition({ topicId, partition }: SharePartitionId): boolean {
    return this.#hasPartition(topicId, partition);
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
   * Runs one round of pruning:
   * - Deletes the log's records before the oldest snapshot that is still in use.
   * - Rewrites old snapshots, so that an idle or quiet group does not block pruning.
   * - Deletes the state of share partitions whose topic partition no longer exists.
   */
  expire(context: DecisionContext): ShareDecision {
    const changes = [this.#nextPrune(context)];
    const bySnapshotOffset = [...this.#entries.values()].sort((a, b) => a.snapshotOffset - b.snapshotOffset);
    const beforeOffset = bySnapshotOffset[0]?.snapshotOffset ?? this.#endOffset;
    const effects: PruneLog[] = beforeOffset > this.#prunedBefore ? [{ beforeOffset }] : [];
    this.#prunedBefore = Math.max(this.#prunedBefore, beforeOffset);
    if (++this.#pruneCount % PRUNES_PER_REWRITE === 0 && this.#endOffset - beforeOffset > this.#entries.size)
      this.#rewriteBefore = this.#endOffset;
    const isOldSnapshot = ({ snapshotOffset }: ShareEntry): boolean =>
      snapshotOffset < this.#rewriteBefore ||
      this.#endOffset - snapshotOffset > this.config.maxSnapshotLag + this.#entries.size;
    const deleted = bySnapshotOffset.filter(
      ({ topicId, partition }) => !this.#hasPartition(topicId, partition),
    );
    const stale = bySnapshotOffset
      .slice(0, MAX_SNAPSHOTS_PER_PRUNE)
      .filter((entry) => isOldSnapshot(entry) && !deleted.includes(entry));
    const records = [
      ...deleted.slice(0, MAX_SNAPSHOTS_PER_PRUNE).map((entry) => shareTombstone(entry)),
      ...stale.map((entry) => snapshotRecord(entry, { ...entry, snapshotEpoch: entry.snapshotEpoch + 1 })),
    ];
    const prune: ShareDecision = { records: [], changes, replies: [], effects };
    // A splittable decision cannot carry side effects itself, so the log deletion goes into `parts`.
    return { records, splittable: true, changes: [], replies: [], parts: [prune] };
  }

  #nextPrune({ monotonicMs }: DecisionContext): ShareChange {
    return { kind: 'pruned', nextMs: monotonicMs + this.config.pruneIntervalMs };
  }
}

const entryBytes = (entry: ShareEntry | undefined): number =>
  entry === undefined ? 0 : ENTRY_BYTES + entry.groupId.length * 2 + entry.batches.length * BATCH_BYTES;

export interface ShareStateResult {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
}

const SUCCESS: ShareStateResult = { errorCode: ErrorCode.NONE, errorMessage: null };
const stateError = (errorCode: ErrorCode, errorMessage: string): ShareStateResult => ({
  errorCode,
  errorMessage,
});

/** A start offset that means 0 for a new share partition, and does not reset an existing one. */
export const ZERO_UNLESS_INITIALIZED = -2;

export interface StateInitialization extends SharePartitionId {
  readonly stateEpoch: number;
  /** The new start offset. -1 means that the partition leader applies `share.auto.offset.reset`. */
  readonly startOffset: number;
}

/** Initializes the share partition, or resets it to another start offset. */
export function initializeState(
  state: ShareCoordinatorShard,
  context: DecisionContext,
  { stateEpoch, startOffset, ...id }: StateInitialization,
  hasCapacity: boolean,
): ShareDecision {
  if (!state.hasPartition(id)) return respondWith(context, UNKNOWN_PARTITION);
  const stored = state.get(id);
  if (stored !== undefined && stored.stateEpoch > stateEpoch)
    return respondWith(
      context,
      stateError(
        ErrorCode.FENCED_STATE_EPOCH,
        'The state epoch is stale because the share partition has been reinitialized.',
      ),
    );
  // Without an explicit offset, initialization is idempotent, because two members that join concurrently may
  // both trigger it.
  if (stored !== undefined && (startOffset === -1 || startOffset === ZERO_UNLESS_INITIALIZED))
    return respondWith(context, SUCCESS);
  if (stored === undefined && !hasCapacity)
    return respondWith(
      context,
      stateError(
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        'Cannot initialize the share partition: the share coordinator has reached its memory limit.',
      ),
    );
  const snapshot: ShareSnapshot = {
    snapshotEpoch: stored === undefined ? 0 : stored.snapshotEpoch + 1,
    stateEpoch,
    leaderEpoch: stored?.leaderEpoch ?? 0,
    startOffset: startOffset === ZERO_UNLESS_INITIALIZED ? 0 : startOffset,
    deliveryCompleteCount: startOffset === -1 ? -1 : 0,
    createdMs: context.nowMs,
    writtenMs: context.nowMs,
    batches: [],
  };
  return respondWith(context, SUCCESS, [snapshotRecord(id, snapshot)]);
}

export interface StateWrite extends SharePartitionId {
  readonly stateEpoch: number;
  readonly leaderEpoch: number;
  readonly startOffset: number;
  readonly deliveryCompleteCount: number;
  readonly batches: readonly StateBatch[];
}

/**
 * Maximum number of state batches that a share partition can store, and that one write can contain. All
 * stored batches must fit in one snapshot record, at 20 bytes each. A partition leader has at most one state
 * batch per in-flight record.
 */
const MAX_BATCHES = 40_000;
/** The limit on state batches per partition while the coordinator is at its memory limit. */
const MAX_BATCHES_WHEN_FULL = 100;

export function writeState(
  state: ShareCoordinatorShard,
  context: DecisionContext,
  stateWrite: StateWrite,
  hasCapacity: boolean,
): ShareDecision {
  const stored = state.get(stateWrite);
  const error = validateAccess(state, stored, stateWrite.leaderEpoch);
  if (error !== undefined || stored === undefined) return respondWith(context, error);
  if (stored.stateEpoch > stateWrite.stateEpoch)
    return respondWith(
      context,
      stateError(
        ErrorCode.FENCED_STATE_EPOCH,
        'The state epoch is stale because the share partition has been reinitialized.',
      ),
    );
  if (!fits(stored, stateWrite, hasCapacity ? MAX_BATCHES : MAX_BATCHES_WHEN_FULL))
    return respondWith(
      context,
      stateError(
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        'Cannot write the share partition state: it has too many state batches, or the share ' +
          'coordinator has reached its memory limit.',
      ),
    );
  return respondWith(context, SUCCESS, [buildStateRecord(state, context, stored, stateWrite)]);
}

/**
 * Whether the share partition has at most `maxBatches` state batches after the write. A write that does not
 * increase the count also fits, unless the write itself has more than MAX_BATCHES batches.
 */
function fits(
  { batches: stored }: ShareEntry,
  { batches, startOffset }: StateWrite,
  maxBatches: number,
): boolean {
  // Each new batch can split an existing one in two.
  if (stored.length + 2 * batches.length <= maxBatches) return true;
  return (
    batches.length <= MAX_BATCHES &&
    combineBatches(stored, batches, startOffset).length <= Math.max(maxBatches, stored.length)
  );
}

const UNKNOWN_PARTITION = stateError(
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  'The topic or partition does not exist.',
);

function validateAccess(
  state: ShareCoordinatorShard,
  stored: ShareEntry | undefined,
  leaderEpoch: number,
): ShareStateResult | undefined {
  if (stored === undefined)
    return stateError(ErrorCode.INVALID_REQUEST, 'The share partition is not initialized.');
  if (!state.hasPartition(stored)) return UNKNOWN_PARTITION;
  // As in Kafka, the epoch -1 is not checked. A mirror sends it.
  return leaderEpoch !== -1 && stored.leaderEpoch > leaderEpoch
    ? stateError(
        ErrorCode.FENCED_LEADER_EPOCH,
        'The leader epoch is stale because the partition has a newer leader.',
      )
    : undefined;
}

/** Returns an update record, or a full snapshot after `updatesPerSnapshot` updates. */
function buildStateRecord(
  state: ShareCoordinatorShard,
  { nowMs }: DecisionContext,
  stored: ShareEntry,
  {
    leaderEpoch,
    startOffset,
    deliveryCompleteCount,
    batches,
  }: Omit<StateWrite, keyof SharePartitionId | 'stateEpoch'>,
): CoordinatorRecord {
  if (stored.updates < state.config.updatesPerSnapshot) {
    const { snapshotEpoch } = stored;
    const update = {
      snapshotEpoch,
      leaderEpoch,
      startOffset,
      deliveryCompleteCount,
      batches: combineBatches([], batches, startOffset),
    };
    return updateRecord(stored, update);
  }
  const start = startOffset === -1 ? stored.startOffset : startOffset;
  return snapshotRecord(stored, {
    ...stored,
    snapshotEpoch: stored.snapshotEpoch + 1,
    leaderEpoch,
    startOffset: start,
    deliveryCompleteCount,
    writtenMs: nowMs,
    batches: combineBatches(stored.batches, batches, start),
  });
}

export type ReadStateResult = ShareStateResult | { readonly entry: ShareEntry };

/**
 * Responds with the share partition's state for a partition leader. If the leader's epoch is newer than the
 * stored one, also stores it, which fences earlier leaders.
 */
export function readState(
  state: ShareCoordinatorShard,
  context: DecisionContext,
  { leaderEpoch, ...id }: SharePartitionId & { readonly leaderEpoch: number },
): ShareDecision {
  const entry = state.get(id);
  const error = validateAccess(state, entry, leaderEpoch);
  if (error !== undefined || entry === undefined) return respondWith(context, error);
  if (entry.leaderEpoch === leaderEpoch || leaderEpoch === -1)
    return respondWith(context, { entry } satisfies ReadStateResult);
  const { startOffset, deliveryCompleteCount } = entry;
  const epochUpdate = { leaderEpoch, startOffset, deliveryCompleteCount, batches: [] };
  return respondWith(context, { entry } satisfies ReadStateResult, [
    buildStateRecord(state, context, entry, epochUpdate),
  ]);
}

/** Responds with the stored entry, which is undefined if the partition is not initialized. */
export function readStateSummary(
  state: ShareCoordinatorShard,
  context: DecisionContext,
  id: SharePartitionId,
): ShareDecision {
  return respondWith(context, state.hasPartition(id) ? { entry: state.get(id) } : UNKNOWN_PARTITION);
}

/** Deletes the partition's state. Succeeds even if there is none. */
export function deleteState(
  state: ShareCoordinatorShard,
  context: DecisionContext,
  id: SharePartitionId,
): ShareDecision {
  return respondWith(context, SUCCESS, state.get(id) === undefined ? [] : [shareTombstone(id)]);
}
