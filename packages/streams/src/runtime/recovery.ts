// Finds where a task continues, and brings its stores to exactly that point.
//
//   committed offsets --> the version of each store --> equal to the local one? -- yes --> continue
//   (or their copy)                                        | no
//                                                          v
//                          restore from the checkpoint --> verify --> restore from the beginning --> verify
//                                                                                                     |
//                                                                                                 DATA_LOST
//
// Invariants:
// - The offsets are read first, and that read waits for the previous owner's transaction (KIP-447). The end
//   of a changelog then includes everything that was committed.
// - A task never starts with a store that differs from the committed header.
// - A task never starts without a `mapAsync()` in which its records wait.

import type { Consumer, TopicPartition } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import { StreamsError } from '../streams-error.ts';
import type { Description } from '../topology/description.ts';
import type { Source } from '../topology/node.ts';
import { type Environment, listEnds, retry } from './environment.ts';
import { dataLost } from './internal-topics.ts';
import { type CommittedInput, type MetadataTopic, parseOffsetMetadata } from './metadata-topic.ts';
import { positionOf, type Replica, restart, type Restorer, setPosition } from './restorer.ts';

export interface InputPartition extends TopicPartition {
  readonly source: Source;
  readonly topicId: string | undefined;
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
export interface StartOffset {
  readonly offset: number;
  readonly isInGroup: boolean;
}

/**
 * Restores the task's stores, and returns the offset of each input.
 *
 * @throws StreamsError DATA_LOST or INCOMPATIBLE_CHANGE, or the reason of the signal
 */
export async function recoverTask(recovery: Recovery, task: TaskToRecover): Promise<StartOffset[]> {
  const { env, signal } = recovery;
  const read = () => retry(env, signal, () => readCommitted(recovery, task));
  let committed = await read();
  for (let isFromScratch = false; ;) {
    checkWaitingRecords(env, task, committed);
    const versions = toVersions(committed);
    const restored = await Promise.all(
      [...task.replicas].map(async ([name, replica]) => {
        const isIntact = await restoreStore(recovery, replica, versions.get(name));
        return isIntact ? [] : replica;
      }),
    );
    const wrong = restored.flat();
    if (wrong.length === 0) break;
    // If another instance has taken the task over meanwhile, the changelog is ahead of the offsets.
    const previous = JSON.stringify(committed);
    committed = await read();
    if (JSON.stringify(committed) !== previous) continue;
    if (isFromScratch) throw dataLost(env.topology.id, describeLoss(wrong[0]!));
    isFromScratch = true;
    for (const replica of wrong) {
      env.logger.warn(
        { event: 'streams.state_discarded', store: replica.store.id },
        'local store does not match its changelog, and is restored again',
      );
      restart(replica);
    }
  }
  checkVersions(env, task, committed);
  return await retry(env, signal, () =>
    Promise.all(
      task.inputs.map(async (input, index) => committed[index] ?? (await findStart(recovery, input))),
    ),
  );
}

type Committed = (CommittedInput & StartOffset) | undefined;

async function readCommitted(
  { env, consumer, metadata, signal }: Recovery,
  task: TaskToRecover,
): Promise<Committed[]> {
  const inGroup = new Map(
    (await consumer.committed(task.inputs, { signal })).map((each) => [partitionKey(each), each]),
  );
  const results: Committed[] = [];
  for (const input of task.inputs) {
    const found = inGroup.get(partitionKey(input));
    const own = found && parseOffsetMetadata(found.metadata);
    const known = own ? { ...own, offset: found.offset } : await metadata.readOffset(input, signal);
    const name = `${input.topic}-${input.partition}`;
    // A seek of all the group's topics would make the records in a repartition topic count once more.
    const isRewound =
      input.source.kind === 'repartition' &&
      known !== undefined &&
      (found?.offset ?? Infinity) < known.offset;
    if (found !== undefined && own === undefined && !isRewound) {
      // An operator has chosen the offset.
      if (known !== undefined && known.offset !== found.offset)
        env.logger.warn(
          { event: 'streams.offset_moved', input: name, from: known.offset, to: found.offset },
          'offset was moved, and the state stays as it is',
        );
      results.push({
        stores: known?.stores ?? {},
        waiting: known?.waiting,
        offset: found.offset,
        isInGroup: false,
      });
      continue;
    }
    if (known !== undefined && known.topicId !== input.topicId)
      throw dataLost(
        env.topology.id,
        `the topic ${input.topic} was deleted and created again. To keep the state, stop every instance ` +
          `and run "moldau groups seek ${env.topology.id} --topic ${input.topic} --to earliest".`,
      );
    results.push(known && { ...known, isInGroup: own !== undefined });
  }
  return results;
}

/**
 * The input offsets have passed the records that wait for a call, so a task without their store would skip
 * them. A check at the start would not suffice, because an older instance can hand the task over later.
 */
function checkWaitingRecords(env: Environment, task: TaskToRecover, committed: readonly Committed[]): void {
  const removed = committed
    .flatMap((each) => each?.waiting ?? [])
    .find((name) => !env.topology.stores.some((store) => store.name === name));
  if (removed === undefined) return;
  throw new StreamsError(
    'INCOMPATIBLE_CHANGE',
    `the topology lacks the mapAsync() ${removed}, in which records of the task ${task.id} wait for a call. ` +
      'To process them, run the previous topology.',
  );
}

/** An input can have an older version of a store, if it was not a part of every topology. */
function toVersions(committed: readonly Committed[]): Map<string, number> {
  const versions = committed.flatMap((each) => Object.entries(each?.stores ?? {}));
  return new Map(versions.sort(([, a], [, b]) => a - b));
}

/** Returns whether the store then has the state of the committed `version`. */
async function restoreStore(
  { env, restorer, signal }: Recovery,
  replica: Replica,
  version: number | undefined,
): Promise<boolean> {
  const { store } = replica;
  const [end = 0] = await retry(env, signal, () => listEnds(env.kafka, [replica], signal));
  if (store.position.topicId !== replica.topicId || positionOf(replica) > end) restart(replica);
  const isIntact = (): boolean =>
    store.isConsistent && store.header.version === (version ?? store.header.version);
  if (version !== undefined && isIntact()) return true;
  if (positionOf(replica) < end) await restorer.restore(replica, end);
  else setPosition(replica, end);
  signal.throwIfAborted();
  return isIntact();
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
  const versions = toVersions(committed);
  for (const [name, { store }] of task.replicas) {
    if (versions.has(name) || store.header.version === 0) continue;
    if (committed.every((each) => each === undefined))
      throw dataLost(
        env.topology.id,
        `the store ${store.id} has state, but the offsets of ${task.id} are lost.`,
      );
    env.logger.warn(
      { event: 'streams.store_has_gap', store: store.id },
      'store may have missed records while a topology without it was running',
    );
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
  return { offset, isInGroup: false };
}
