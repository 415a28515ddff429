// Finds where a task continues, and brings its stores to exactly that point.
//
//   committed offsets --> the version of each store --> equal to the local one? -- yes --> check the inputs
//   (or their copy)                                        | no
//                                                          v
//   restore from the checkpoint --> verify --> restore from the beginning --> verify --> common commit
//                                                                                            | none
//                                                                                        DATA_LOST
//
// After a failover, the offsets, their copy, each changelog and each input can end at a different moment.
//
// Invariants:
// - The offsets are read first, and that read waits for the previous owner's transaction (KIP-447). The end
//   of a changelog then includes everything that was committed.
// - A task never starts with a store that differs from the committed header.
// - A table never starts after retention or compaction has removed a change that it needs, unless it is in
//   `acceptGaps`.
// - A task never starts without a `mapAsync()` in which its records wait.

import type { Consumer, TopicPartition } from '@moldau/client';
import {
  checkPosition,
  describeCleanup,
  hasMissedOldRecords,
  type LogHistory,
  openLogReader,
  parsePosition,
} from '@moldau/client/service';
import { partitionKey } from '@moldau/primitives';
import type { Description } from '@moldau/store-format/description';
import { StreamsError } from '../streams-error.ts';
import type { InputProgress } from '../time/survey.ts';
import { isTransient, type Source } from '../topology/node.ts';
import { hasState, returnToCommonCommit, type StoreState, toStoreStates } from './common-commit.ts';
import { Coverage, reportGap } from './coverage.ts';
import { type Environment, listEnds, retry } from './environment.ts';
import { adviseUndelete, dataLost } from './internal-topics.ts';
import {
  type CommittedInput,
  type MetadataTopic,
  type OffsetMetadata,
  parseOffsetMetadata,
} from './metadata-topic.ts';
import { positionOf, type Replica, eraseStore, type Restorer, setPosition } from './restorer.ts';

export interface InputPartition extends TopicPartition {
  readonly source: Source;
  readonly topicId: string | undefined;
  readonly leaderEpoch: number | undefined;
}

export interface Recovery {
  readonly env: Environment;
  readonly consumer: Pick<Consumer, 'committed'>;
  readonly metadata: MetadataTopic;
  readonly description: Description;
  readonly restorer: Restorer;
  readonly signal: AbortSignal;
}

export interface TaskToRecover {
  readonly id: string;
  readonly inputs: readonly InputPartition[];
  /** By the name of the store. */
  readonly replicas: ReadonlyMap<string, Replica>;
}

/** `isInGroup` is false if the group lacks the offset, or lacks its metadata. */
interface StartOffset {
  readonly offset: number;
  readonly marks?: LogHistory['marks'];
  readonly isInGroup: boolean;
  /** True for the current end of an input. Until it is committed, another recovery would start later. */
  readonly isTentative?: boolean;
  readonly progress?: InputProgress | undefined;
}

export interface RecoveredTask {
  /** In the order of the inputs. */
  readonly offsets: readonly StartOffset[];
  readonly coverage: Coverage;
  /** Takes back what the stores have beyond those offsets. Call it immediately before the task is created. */
  readonly rollBack: () => void;
}

type GroupOffset = Awaited<ReturnType<Consumer['committed']>>[number];

/** The last commit of an input, or undefined if it has none. */
type Committed = (CommittedInput & { readonly isInGroup: boolean }) | undefined;

/**
 * Restores the task's stores, and returns the offset of each input.
 *
 * @throws StreamsError DATA_LOST or INCOMPATIBLE_CHANGE, or the reason of the signal
 */
export async function recoverTask(recovery: Recovery, task: TaskToRecover): Promise<RecoveredTask> {
  const { env, signal } = recovery;
  const { committed, rollBack = () => {} } = await restoreToCommit(recovery, task);
  checkVersions(env, task, committed);
  const coverage = new Coverage(env, recovery.description, task.inputs, committed);
  const findOffset = (input: InputPartition, known: Committed): Promise<StartOffset> =>
    known === undefined ? findStart(recovery, input) : continueInput(recovery, input, known);
  const offsets = await retry(env, signal, () =>
    Promise.all(task.inputs.map((input, index) => findOffset(input, committed[index]))),
  );
  for (const [index, input] of task.inputs.entries())
    if (committed[index] !== undefined)
      await retry(env, signal, () => checkMissedDeletes(recovery, input, offsets[index]!.offset));
  return { offsets, coverage, rollBack };
}

/** Brings the stores to the latest commit that they can all reach, and returns that commit. */
async function restoreToCommit(
  recovery: Recovery,
  task: TaskToRecover,
): Promise<{ readonly committed: readonly Committed[]; readonly rollBack?: () => void }> {
  const { env, signal } = recovery;
  const read = () => retry(env, signal, () => readCommitted(recovery, task));
  let committed = await read();
  let hasDiscarded = false;
  for (;;) {
    checkWaitingRecords(env, task, committed);
    const mismatched = await restoreStores(recovery, task, committed);
    if (mismatched.length === 0) return { committed };
    const latest = await read();
    if (JSON.stringify(latest) !== JSON.stringify(committed)) {
      // Another instance has taken the task over meanwhile, so the changelog was ahead of the offsets.
      committed = latest;
    } else if (hasDiscarded) {
      const common = await returnToCommonCommit(recovery, task, committed);
      if (common === undefined) throw dataLost(env.topology.id, describeLoss(mismatched[0]!));
      committed = common.inputs.map((input) => input && { ...input, isInGroup: false });
      checkWaitingRecords(env, task, committed);
      return { committed, rollBack: common.rollBack };
    } else {
      for (const replica of mismatched) discard(env, replica);
      hasDiscarded = true;
    }
  }
}

/** Returns the stores that do not have the committed state afterwards. */
async function restoreStores(
  recovery: Recovery,
  task: TaskToRecover,
  committed: readonly Committed[],
): Promise<Replica[]> {
  const states = toStoreStates(committed);
  const isSuspect = task.inputs.some((input, index) => mayHaveFailedOver(input, committed[index]));
  const areIntact = await Promise.all(
    Array.from(task.replicas, ([name, replica]) =>
      restoreStore(recovery, replica, states.get(name), isSuspect),
    ),
  );
  return [...task.replicas.values()].filter((_, index) => !areIntact[index]);
}

function mayHaveFailedOver(input: InputPartition, committed: OffsetMetadata | undefined): boolean {
  return committed?.leaderEpoch !== input.leaderEpoch;
}

async function readCommitted(recovery: Recovery, task: TaskToRecover): Promise<Committed[]> {
  const offsets = await recovery.consumer.committed(task.inputs, { signal: recovery.signal });
  const byPartition = new Map(offsets.map((each) => [partitionKey(each), each]));
  const results: Committed[] = [];
  for (const input of task.inputs)
    results.push(await chooseCommit(recovery, input, byPartition.get(partitionKey(input))));
  return results;
}

/** Chooses between the group's offset of an input, and its copy in the metadata topic. */
async function chooseCommit(
  { env, metadata, signal }: Recovery,
  input: InputPartition,
  inGroup: GroupOffset | undefined,
): Promise<Committed> {
  const readCopy = async (): Promise<Committed> => {
    const copy = await metadata.readOffset(input, signal);
    return copy && { ...copy, isInGroup: false };
  };
  if (inGroup === undefined) return await readCopy();

  const { offset } = inGroup;
  const taskMetadata = parseOffsetMetadata(inGroup.metadata);
  if (taskMetadata?.isPartial === true) return await readCopy();
  if (taskMetadata !== undefined) {
    // A mirror copies the group's offsets only every few seconds, and their copy continuously.
    const copy = mayHaveFailedOver(input, taskMetadata) ? await readCopy() : undefined;
    return copy !== undefined && copy.offset > offset ? copy : { ...taskMetadata, offset, isInGroup: true };
  }

  // No task has committed this offset, so an administrator has chosen it.
  const copy = await readCopy();
  const isRewound = copy !== undefined && offset < copy.offset;
  // A seek of all the group's topics would make the records in a repartition topic count once more.
  if (isRewound && input.source.kind === 'repartition') return copy;
  if (copy !== undefined && copy.offset !== offset)
    env.logger.warn(
      {
        event: 'streams.offset_moved',
        input: `${input.topic}-${input.partition}`,
        from: copy.offset,
        to: offset,
      },
      'offset was moved, and the state stays as it is',
    );
  return {
    topicId: input.topicId,
    stores: copy?.stores ?? {},
    checksums: copy?.checksums ?? {},
    waiting: copy?.waiting,
    fed: copy?.fed,
    missed: copy?.missed,
    backfills: copy?.backfills,
    progress: isRewound ? undefined : copy?.progress,
    offset,
    isInGroup: false,
  };
}

/**
 * The input offsets have passed the records in a sort or a `mapAsync()`, so a task without their store skips
 * them. A check at the start would not suffice, because an older instance can hand the task over later.
 */
function checkWaitingRecords(env: Environment, task: TaskToRecover, committed: readonly Committed[]): void {
  const removed = committed
    .flatMap((each) => each?.waiting ?? [])
    .find((name) => !env.topology.stores.some((store) => store.name === name));
  if (removed === undefined) return;
  throw new StreamsError(
    'INCOMPATIBLE_CHANGE',
    `the topology lacks the sort or mapAsync() ${removed}, in which records of the task ${task.id} wait. ` +
      'To process them, run the previous topology.',
  );
}

/**
 * Returns whether the store then has the committed state.
 *
 * @param isSuspect whether the changelog can differ from a local store that matches the offsets
 */
async function restoreStore(
  { env, restorer, signal }: Recovery,
  replica: Replica,
  state: StoreState | undefined,
  isSuspect: boolean,
): Promise<boolean> {
  const { store } = replica;
  const [end = 0] = await retry(env, signal, () => listEnds(env.kafka, [replica], signal));
  if (store.position.topicId !== replica.topicId) eraseStore(replica);
  else if (positionOf(replica) > end) discard(env, replica);
  const isIntact = (): boolean => store.isConsistent && (state === undefined || hasState(store, state));
  if (state !== undefined && !isSuspect && isIntact()) return true;
  const { headerOffset } = store.position;
  if (isSuspect && headerOffset !== undefined) {
    // The store is consistent again only if the changelog still has a header that describes it.
    store.invalidateHeader();
    setPosition(replica, headerOffset);
  }
  if (positionOf(replica) < end) await restorer.restore(replica, end);
  else setPosition(replica, end);
  signal.throwIfAborted();
  return isIntact();
}

/** A task that sorts an input has also processed records after its offset, so the check must cover those. */
async function continueInput(
  recovery: Recovery,
  input: InputPartition,
  committed: NonNullable<Committed>,
): Promise<StartOffset> {
  const { offset, progress } = committed;
  if (progress?.cursor === undefined) return { ...(await checkInput(recovery, input, committed)), progress };
  const checked = await checkInput(recovery, input, {
    ...committed,
    offset: Math.max(offset, progress.cursor.end),
  });
  const end = Math.min(progress.cursor.end, checked.offset);
  const cursor = { ...progress.cursor, offset: Math.min(progress.cursor.offset, end - 1), end };
  return { ...checked, offset: Math.min(offset, checked.offset), progress: { ...progress, cursor } };
}

/**
 * Returns where to continue in an input that has been processed up to a committed offset.
 *
 * @throws StreamsError DATA_LOST if it is unknown which of the input's records have been processed
 */
async function checkInput(
  { env, signal }: Recovery,
  input: InputPartition,
  committed: NonNullable<Committed>,
): Promise<StartOffset> {
  const { id } = env.topology;
  const { offset, topicId } = committed;
  const name = `${input.topic}-${input.partition}`;
  const marks = parsePosition(committed.position ?? '')?.marks ?? [];
  const isSameTopic = topicId === input.topicId;
  const isInGroup = committed.isInGroup && isSameTopic && !mayHaveFailedOver(input, committed);
  if (marks.length === 0 && (isSameTopic || offset === 0)) return { offset, isInGroup };
  const log = openLogReader(env.kafka.cluster, input, { signal });
  const { outcome, position } = await checkPosition(log, { offset, topicId, marks });
  if (outcome === 'intact') return { offset, marks: position.marks, isInGroup };
  if (outcome === 'replaced' && !isSameTopic)
    throw dataLost(
      id,
      `the topic ${input.topic} was deleted and created again. ${adviseUndelete(input.topic)} ` +
        'To keep the state and read the new topic, stop every instance ' +
        `and run "moldau groups seek ${id} --topic ${input.topic} --to earliest".`,
    );
  if (outcome === 'replaced' && marks[0]!.offset > position.offset)
    throw dataLost(
      id,
      `${name} was rewound to an unknown offset before ${marks[0]!.nextOffset}. To keep the state, stop every ` +
        'instance, and move the offset to the first new record with "moldau groups seek".',
    );
  env.logger.warn(
    { event: 'streams.input_rewound', input: name, from: offset, to: position.offset },
    'input has lost records that were processed, continuing with its new records',
  );
  return { offset: position.offset, marks: position.marks, isInGroup: false };
}

function discard(env: Environment, replica: Replica): void {
  env.logger.warn(
    { event: 'streams.state_discarded', store: replica.store.id },
    'local store does not match its changelog, and is restored again',
  );
  eraseStore(replica);
}

function describeLoss({ store, topic, partition }: Replica): string {
  const { entries, version } = store.header;
  return (
    `the changelog ${topic}-${partition} is incomplete. It yields ${store.digest.entries} entries, and its ` +
    `last header (version ${version}) describes ${entries}, or is not the committed one. Records were ` +
    'deleted from it, or another program has written to it.'
  );
}

/** Checks the stores that have state although the offsets do not mention them. */
function checkVersions(env: Environment, task: TaskToRecover, committed: readonly Committed[]): void {
  const states = toStoreStates(committed);
  for (const [name, { store }] of task.replicas) {
    if (states.has(name) || store.header.version === 0) continue;
    if (committed.every((each) => each === undefined))
      throw dataLost(
        env.topology.id,
        `the store ${store.id} has state, but the offsets of ${task.id} are lost.`,
      );
    // Without the offset from which the store has missed records, the gap cannot be closed.
    const isRecorded = committed.some((each) => each?.missed?.some(([missed]) => missed === name));
    const canHaveGap = env.topology.stores.some((each) => each.name === name && isTransient(each));
    if (!isRecorded && !canHaveGap) reportGap(env, name, `records of the task ${task.id}`);
  }
}

async function findStart(
  { env, description, signal }: Recovery,
  { topic, partition, source }: InputPartition,
): Promise<StartOffset> {
  // Every record of an added partition was written after the application's first start.
  const isAdded = partition >= (new Map(description.initialPartitions).get(topic) ?? 0);
  const at = source.kind === 'stream' && !isAdded ? env.config.from : 'earliest';
  const { offset } = await env.kafka.admin.offsets.list(
    { topic, partition, at },
    { isolation: 'read_committed', signal },
  );
  const lacksChanges = source.changeTime !== undefined && offset > 0;
  // The source copies the table again after its topic has become compacted.
  if (lacksChanges && (await describeCleanup(env.kafka, [topic], signal)).get(topic)?.expires !== false)
    reportTableGap(
      env,
      topic,
      `the first ${offset} offsets of ${topic}-${partition}, which retention has deleted`,
      'It would lack rows. Set whole.table.topics=true on the source, and run the command in its status. For ' +
        "another source, set the topic's cleanup.policy to compact, and take a new snapshot.",
    );
  return { offset, isInGroup: false, isTentative: at === 'latest' };
}

/**
 * Checks that a table can still read the tombstones that it needs.
 *
 * @throws StreamsError DATA_LOST
 */
async function checkMissedDeletes(
  { env, description, signal }: Recovery,
  { topic, partition, source }: InputPartition,
  offset: number,
): Promise<void> {
  if (source.kind !== 'table') return;
  const startedAtMs = new Map(description.addedInputs).get(topic) ?? description.startedAtMs;
  const times = { nowMs: env.clock.now(), startedAtMs, signal };
  if (!(await hasMissedOldRecords(env.kafka, { topic, partition, offset }, times))) return;
  reportTableGap(
    env,
    topic,
    `records that compaction has removed from ${topic}-${partition} after offset ${offset - 1}`,
    "They are older than the topic's delete.retention.ms, so the table can keep rows that were deleted.",
  );
}

/** @throws StreamsError DATA_LOST unless the application accepts the gap in the table of the topic */
function reportTableGap(
  { topology, config, logger }: Environment,
  topic: string,
  records: string,
  effect: string,
): void {
  for (const { name: store } of topology.stores.filter(({ reflects }) => reflects === topic)) {
    if (config.acceptGaps?.includes(store) !== true)
      throw dataLost(
        topology.id,
        `the table ${store} has missed ${records}. ${effect} To continue as it is, add "${store}" to \`acceptGaps\`.`,
      );
    logger.warn({ event: 'streams.store_has_gap', store, records }, 'store has missed records');
  }
}
