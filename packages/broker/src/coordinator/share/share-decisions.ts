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
import type { ShareDecision, ShareEntry, ShareState } from './share-state.ts';
import { layOver, type StoredBatch } from './stored-batches.ts';

export interface ShareRefusal {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
}

const NONE: ShareRefusal = { errorCode: ErrorCode.NONE, errorMessage: null };
const refused = (errorCode: ErrorCode, errorMessage: string): ShareRefusal => ({ errorCode, errorMessage });

const answer = (
  context: DecisionContext,
  said: unknown,
  records: readonly CoordinatorRecord[] = [],
): ShareDecision => ({
  records,
  changes: [],
  replies: [{ to: context.reply, answer: said }],
});

export interface Beginning extends SharePartitionId {
  readonly stateEpoch: number;
  /** -1 means that the partition leader applies `share.auto.offset.reset`. */
  readonly startOffset: number;
}

/** Initializes the share partition, or resets it to another start offset. */
export function initialize(
  state: ShareState,
  context: DecisionContext,
  { stateEpoch, startOffset, ...id }: Beginning,
  hasRoom: boolean,
): ShareDecision {
  if (!state.hasPartition(id)) return answer(context, UNKNOWN_PARTITION);
  const known = state.get(id);
  if (known !== undefined && known.stateEpoch > stateEpoch)
    return answer(
      context,
      refused(ErrorCode.FENCED_STATE_EPOCH, 'The state epoch is stale because the share partition has been reinitialized.'),
    );
  // Without an explicit offset, initialization is idempotent. Members that join concurrently both request it.
  if (known !== undefined && startOffset === -1) return answer(context, NONE);
  if (known === undefined && !hasRoom)
    return answer(
      context,
      refused(ErrorCode.COORDINATOR_NOT_AVAILABLE, 'Cannot initialize the share partition: the share coordinator has reached its memory limit.'),
    );
  const snapshot: ShareSnapshot = {
    snapshotEpoch: known === undefined ? 0 : known.snapshotEpoch + 1,
    stateEpoch,
    leaderEpoch: known?.leaderEpoch ?? 0,
    startOffset,
    deliveryCompleteCount: startOffset === -1 ? -1 : 0,
    createdMs: context.nowMs,
    writtenMs: context.nowMs,
    batches: [],
  };
  return answer(context, NONE, [snapshotRecord(id, snapshot)]);
}

export interface StateWrite extends SharePartitionId {
  readonly stateEpoch: number;
  readonly leaderEpoch: number;
  readonly startOffset: number;
  readonly deliveryCompleteCount: number;
  readonly batches: readonly StoredBatch[];
}

/**
 * Maximum number of state batches per partition and per write. A snapshot must hold them all, at 20 bytes
 * each. A leader has at most one per in-flight record.
 */
const MAX_BATCHES = 40_000;
/** The number of state batches that a partition may have even at the memory limit. */
const FEW_BATCHES = 100;

export function write(
  state: ShareState,
  context: DecisionContext,
  written: StateWrite,
  hasRoom: boolean,
): ShareDecision {
  const known = state.get(written);
  const problem = problemOf(state, known, written.leaderEpoch);
  if (problem !== undefined || known === undefined) return answer(context, problem);
  if (known.stateEpoch > written.stateEpoch)
    return answer(
      context,
      refused(ErrorCode.FENCED_STATE_EPOCH, 'The state epoch is stale because the share partition has been reinitialized.'),
    );
  if (!fits(known, written, hasRoom ? MAX_BATCHES : FEW_BATCHES))
    return answer(
      context,
      refused(
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        'Cannot write the share partition state: it has too many state batches, or the share ' + 'coordinator has reached its memory limit.',
      ),
    );
  return answer(context, NONE, [recordOf(state, context, known, written)]);
}

/**
 * Whether the write stays within `maxBatches`. A write that does not increase the batch count always fits.
 */
function fits({ batches: known }: ShareEntry, { batches, startOffset }: StateWrite, most: number): boolean {
  // Each new batch can split an existing one in two.
  if (known.length + 2 * batches.length <= most) return true;
  return (
    batches.length <= MAX_BATCHES &&
    layOver(known, batches, startOffset).length <= Math.max(most, known.length)
  );
}

const UNKNOWN_PARTITION = refused(
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  'The topic or partition does not exist.',
);

function problemOf(
  state: ShareState,
  known: ShareEntry | undefined,
  leaderEpoch: number,
): ShareRefusal | undefined {
  if (known === undefined)
    return refused(ErrorCode.INVALID_REQUEST, 'The share partition is not initialized.');
  if (!state.hasPartition(known)) return UNKNOWN_PARTITION;
  return known.leaderEpoch > leaderEpoch
    ? refused(ErrorCode.FENCED_LEADER_EPOCH, 'The leader epoch is stale because the partition has a newer leader.')
    : undefined;
}

/** Returns an update record, or a full snapshot after `updatesPerSnapshot` updates. */
function recordOf(
  state: ShareState,
  { nowMs }: DecisionContext,
  known: ShareEntry,
  {
    leaderEpoch,
    startOffset,
    deliveryCompleteCount,
    batches,
  }: Omit<StateWrite, keyof SharePartitionId | 'stateEpoch'>,
): CoordinatorRecord {
  if (known.updates < state.settings.updatesPerSnapshot) {
    const { snapshotEpoch } = known;
    const update = {
      snapshotEpoch,
      leaderEpoch,
      startOffset,
      deliveryCompleteCount,
      batches: layOver([], batches, startOffset),
    };
    return updateRecord(known, update);
  }
  const start = startOffset === -1 ? known.startOffset : startOffset;
  return snapshotRecord(known, {
    ...known,
    snapshotEpoch: known.snapshotEpoch + 1,
    leaderEpoch,
    startOffset: start,
    deliveryCompleteCount,
    writtenMs: nowMs,
    batches: layOver(known.batches, batches, start),
  });
}

export type ReadAnswer = ShareRefusal | { readonly entry: ShareEntry };

/** Reads the state for a new leader and stores its epoch, which fences earlier leaders. */
export function read(
  state: ShareState,
  context: DecisionContext,
  { leaderEpoch, ...id }: SharePartitionId & { readonly leaderEpoch: number },
): ShareDecision {
  const entry = state.get(id);
  const problem = problemOf(state, entry, leaderEpoch);
  if (problem !== undefined || entry === undefined) return answer(context, problem);
  if (entry.leaderEpoch === leaderEpoch) return answer(context, { entry } satisfies ReadAnswer);
  const { startOffset, deliveryCompleteCount } = entry;
  const raised = { leaderEpoch, startOffset, deliveryCompleteCount, batches: [] };
  return answer(context, { entry } satisfies ReadAnswer, [recordOf(state, context, entry, raised)]);
}

/** Responds with the stored entry, which is undefined if the partition is not initialized. */
export function summarize(state: ShareState, context: DecisionContext, id: SharePartitionId): ShareDecision {
  return answer(context, state.hasPartition(id) ? { entry: state.get(id) } : UNKNOWN_PARTITION);
}

/** Deletes the partition's state. Succeeds even if there is none. */
export function forget(state: ShareState, context: DecisionContext, id: SharePartitionId): ShareDecision {
  return answer(context, NONE, state.get(id) === undefined ? [] : [shareTombstone(id)]);
}
