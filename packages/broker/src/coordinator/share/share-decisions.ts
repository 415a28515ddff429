// The share coordinator's decisions. Each is a pure function from the state and one partition's request to
// records and a response.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import {
  shareTombstone,
  snapshotRecord,
  updateRecord,
  type SharePartitionId,
  type ShareSnapshot,
} from './share-records.ts';
import type { ShareDecision, ShareEntry, ShareCoordinatorShard } from './share-state.ts';
import { combineBatches, type StateBatch } from './stored-batches.ts';

export interface ShareStateResult {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
}

const SUCCESS: ShareStateResult = { errorCode: ErrorCode.NONE, errorMessage: null };
const stateError = (errorCode: ErrorCode, errorMessage: string): ShareStateResult => ({ errorCode, errorMessage });

const respond = (
  context: DecisionContext,
  response: unknown,
  records: readonly CoordinatorRecord[] = [],
): ShareDecision => ({
  records,
  changes: [],
  replies: [{ to: context.reply, response }],
});

export interface StateInitialization extends SharePartitionId {
  readonly stateEpoch: number;
  /** -1 means that the partition leader applies `share.auto.offset.reset`. */
  readonly startOffset: number;
}

/** Initializes the share partition, or resets it to another start offset. */
export function initializeState(
  state: ShareCoordinatorShard,
  context: DecisionContext,
  { stateEpoch, startOffset, ...id }: StateInitialization,
  hasCapacity: boolean,
): ShareDecision {
  if (!state.hasPartition(id)) return respond(context, UNKNOWN_PARTITION);
  const stored = state.get(id);
  if (stored !== undefined && stored.stateEpoch > stateEpoch)
    return respond(
      context,
      stateError(ErrorCode.FENCED_STATE_EPOCH, 'The state epoch is stale because the share partition has been reinitialized.'),
    );
  // Without an explicit offset, initialization is idempotent. Members that join concurrently both request it.
  if (stored !== undefined && startOffset === -1) return respond(context, SUCCESS);
  if (stored === undefined && !hasCapacity)
    return respond(
      context,
      stateError(ErrorCode.COORDINATOR_NOT_AVAILABLE, 'Cannot initialize the share partition: the share coordinator has reached its memory limit.'),
    );
  const snapshot: ShareSnapshot = {
    snapshotEpoch: stored === undefined ? 0 : stored.snapshotEpoch + 1,
    stateEpoch,
    leaderEpoch: stored?.leaderEpoch ?? 0,
    startOffset,
    deliveryCompleteCount: startOffset === -1 ? -1 : 0,
    createdMs: context.nowMs,
    writtenMs: context.nowMs,
    batches: [],
  };
  return respond(context, SUCCESS, [snapshotRecord(id, snapshot)]);
}

export interface StateWrite extends SharePartitionId {
  readonly stateEpoch: number;
  readonly leaderEpoch: number;
  readonly startOffset: number;
  readonly deliveryCompleteCount: number;
  readonly batches: readonly StateBatch[];
}

/**
 * Maximum number of state batches per partition and per write. A snapshot must hold them all, at 20 bytes
 * each. A leader has at most one per in-flight record.
 */
const MAX_BATCHES = 40_000;
/** The number of state batches that a partition may have even at the memory limit. */
const MIN_BATCH_LIMIT = 100;

export function writeState(
  state: ShareCoordinatorShard,
  context: DecisionContext,
  written: StateWrite,
  hasCapacity: boolean,
): ShareDecision {
  const stored = state.get(written);
  const error = validateAccess(state, stored, written.leaderEpoch);
  if (error !== undefined || stored === undefined) return respond(context, error);
  if (stored.stateEpoch > written.stateEpoch)
    return respond(
      context,
      stateError(ErrorCode.FENCED_STATE_EPOCH, 'The state epoch is stale because the share partition has been reinitialized.'),
    );
  if (!fits(stored, written, hasCapacity ? MAX_BATCHES : MIN_BATCH_LIMIT))
    return respond(
      context,
      stateError(
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        'Cannot write the share partition state: it has too many state batches, or the share ' + 'coordinator has reached its memory limit.',
      ),
    );
  return respond(context, SUCCESS, [buildStateRecord(state, context, stored, written)]);
}

/**
 * Whether the write stays within `maxBatches`. A write that does not increase the batch count always fits.
 */
function fits({ batches: stored }: ShareEntry, { batches, startOffset }: StateWrite, maxBatches: number): boolean {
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
  return stored.leaderEpoch > leaderEpoch
    ? stateError(ErrorCode.FENCED_LEADER_EPOCH, 'The leader epoch is stale because the partition has a newer leader.')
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

/** Reads the state for a new leader and stores its epoch, which fences earlier leaders. */
export function readState(
  state: ShareCoordinatorShard,
  context: DecisionContext,
  { leaderEpoch, ...id }: SharePartitionId & { readonly leaderEpoch: number },
): ShareDecision {
  const entry = state.get(id);
  const error = validateAccess(state, entry, leaderEpoch);
  if (error !== undefined || entry === undefined) return respond(context, error);
  if (entry.leaderEpoch === leaderEpoch) return respond(context, { entry } satisfies ReadStateResult);
  const { startOffset, deliveryCompleteCount } = entry;
  const epochUpdate = { leaderEpoch, startOffset, deliveryCompleteCount, batches: [] };
  return respond(context, { entry } satisfies ReadStateResult, [buildStateRecord(state, context, entry, epochUpdate)]);
}

/** Responds with the stored entry, which is undefined if the partition is not initialized. */
export function readStateSummary(state: ShareCoordinatorShard, context: DecisionContext, id: SharePartitionId): ShareDecision {
  return respond(context, state.hasPartition(id) ? { entry: state.get(id) } : UNKNOWN_PARTITION);
}

/** Deletes the partition's state. Succeeds even if there is none. */
export function deleteState(state: ShareCoordinatorShard, context: DecisionContext, id: SharePartitionId): ShareDecision {
  return respond(context, SUCCESS, state.get(id) === undefined ? [] : [shareTombstone(id)]);
}
