// Resets the offsets of a group, like `--reset-offsets` of kafka-consumer-groups and kafka-share-groups. It
// computes a plan and then commits it, unless this is a dry run.
//
// As in Kafka, a target outside the log is clamped to its start or end. For a share group, the reset moves
// the share partition start offsets.

import { brokerError, clientError, KafkaError } from '../../errors/kafka-error.ts';
import { ErrorCode } from '@moldau/protocol';
import type { TopicPartition } from '../../record.ts';
import { integerFrom, nonEmpty, partitionKey, topicName, type TopicName } from '../core/arguments.ts';
import { partsOf, type CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import type { Results } from '../core/results.ts';
import { knownTopics } from '../core/routes.ts';
import { listOffsets, type OffsetWanted } from '../offsets/list-offsets.ts';
import { alterOffsets } from './alter-offsets.ts';
import { committedOffsets } from './committed-offsets.ts';
import { shareGroupsAdmin } from '../share-groups/share-groups.ts';
import { describeGroups, type GroupDescription } from './describe-groups.ts';

/**
 * The position to reset a group to.
 *
 * - `earliest`, `latest`: the start or end of each partition.
 * - `{ time }`: the first record at or after this time (a Date or ms since the Unix epoch), or else the end.
 * - `{ ago }`: the same as `time`, given as milliseconds before now.
 * - `{ offset }`: this offset in every partition.
 * - `{ shift }`: the committed offset plus this number, which may be negative.
 * - `{ offsets }`: an offset for each partition, as returned by `groups.export`.
 */
export type SeekTarget =
  | 'earliest'
  | 'latest'
  | { readonly time: number | Date }
  | { readonly ago: number }
  | { readonly offset: number }
  | { readonly shift: number }
  | { readonly offsets: readonly (TopicPartition & { readonly offset: number })[] };

export interface SeekOptions extends CallOptions {
  /**
   * The topics or partitions to reset. Defaults to the partitions in an `offsets` target, or else to all
   * topics with committed offsets.
   */
  readonly topics?: readonly (TopicName | TopicPartition)[];
  /** Returns the plan without committing it. Defaults to false. */
  readonly dryRun?: boolean;
}

/** The offset change for one partition. */
export interface SeekStep extends TopicPartition {
  /** The previous offset, or undefined if none was committed. */
  readonly from: number | undefined;
  readonly to: number;
}

/**
 * @throws KafkaError NON_EMPTY_GROUP if the group has members, UNKNOWN_TOPIC_OR_PARTITION, INVALID_ARGUMENT,
 *   or another broker error
 */
export async function seekGroup(
  door: AdminDoor,
  group: string,
  target: SeekTarget,
  options: SeekOptions = {},
): Promise<readonly SeekStep[]> {
  const call = partsOf(door.cluster.clock, options);
  nonEmpty(group, 'a group id');
  checkTarget(target);
  const described = await existing(door, group, call);
  const kept = described?.type === 'share' ? startsOfShares(door) : committedByConsumers(door);
  const committed = new Map(
    (await kept.read(group, call)).map((offset) => [partitionKey(offset.topic, offset.partition), offset]),
  );
  const chosen =
    options.topics ??
    (typeof target === 'object' && 'offsets' in target
      ? target.offsets
      : [...new Set(Array.from(committed.values(), ({ topic }) => topic))]);
  const partitions = await chosenPartitions(door, chosen, call);
  if (partitions.length === 0) {
    throw clientError('INVALID_ARGUMENT', 'the group has no committed offsets, so the topics must be specified', { group });
  }
  const steps = await planned(door, partitions, target, committed, call);
  if (options.dryRun === true) return steps;
  if (described !== undefined) refuseActive(described);
  const offsets = steps.map(({ topic, partition, to }) => ({ topic, partition, offset: to }));
  (await kept.write(group, offsets, call)).orThrow();
  return steps;
}

type Offset = TopicPartition & { readonly offset: number };

/** Reads and writes the offsets of one type of group. */
interface KeptOffsets {
  read(group: string, call: CallOptions): Promise<readonly Offset[]>;
  write(group: string, offsets: readonly Offset[], call: CallOptions): Promise<Results<TopicPartition, void>>;
}

const committedByConsumers = (door: AdminDoor): KeptOffsets => ({
  read: (group, call) => committedOffsets(door)(group, call),
  write: (group, offsets, call) => alterOffsets(door, group, offsets, call),
});

function startsOfShares(door: AdminDoor): KeptOffsets {
  const admin = shareGroupsAdmin(door);
  return {
    read: async (group, call) =>
      (await admin.offsets(group, call)).map(({ startOffset, ...at }) => ({ ...at, offset: startOffset })),
    write: (group, offsets, call) => admin.alterOffsets(group, offsets, call),
  };
}

function checkTarget(target: SeekTarget): void {
  if (target === 'earliest' || target === 'latest') return;
  if (typeof target === 'object' && target !== null) {
    if ('time' in target) return void integerFrom(Number(target.time), 0, '`time` (ms since the Unix epoch)');
    if ('ago' in target) return void integerFrom(target.ago, 0, '`ago` (ms)');
    if ('offset' in target) return void integerFrom(target.offset, 0, '`offset`');
    if ('shift' in target) return void integerFrom(target.shift, Number.MIN_SAFE_INTEGER, '`shift`');
    if ('offsets' in target) {
      for (const { offset } of target.offsets) integerFrom(offset, 0, '`offset`');
      return;
    }
  }
  throw clientError(
    'INVALID_ARGUMENT',
    'the target must be earliest, latest, { time }, { ago }, { offset }, { shift } or { offsets }',
  );
}

async function chosenPartitions(
  door: AdminDoor,
  chosen: readonly (TopicName | TopicPartition)[],
  call: CallOptions,
): Promise<readonly TopicPartition[]> {
  const isPartition = (one: TopicName | TopicPartition): one is TopicPartition =>
    typeof one === 'object' && 'partition' in one;
  const names = [...new Set(chosen.map((one) => (isPartition(one) ? one.topic : topicName(one))))];
  const known = names.length === 0 ? new Map() : await knownTopics(door, names, call);
  const partitions = new Map<string, TopicPartition>();
  for (const one of chosen) {
    const name = isPartition(one) ? one.topic : topicName(one);
    const count: number = known.get(name)?.partitions.length ?? 0;
    if (count === 0 || (isPartition(one) && one.partition >= count)) {
      throw brokerError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, {
        topic: name,
        partition: isPartition(one) ? one.partition : undefined,
      });
    }
    const numbers = isPartition(one) ? [one.partition] : Array.from({ length: count }, (_, number) => number);
    for (const partition of numbers)
      partitions.set(partitionKey(name, partition), { topic: name, partition });
  }
  return [...partitions.values()];
}

async function planned(
  door: AdminDoor,
  partitions: readonly TopicPartition[],
  target: SeekTarget,
  committed: ReadonlyMap<string, { readonly offset: number }>,
  call: CallOptions,
): Promise<readonly SeekStep[]> {
  const at = async (wanted: OffsetWanted): Promise<readonly number[]> => {
    const answers = await listOffsets(door)(
      partitions.map((partition) => ({ ...partition, at: wanted })),
      call,
    );
    return answers.orThrow().map(({ offset }) => offset);
  };
  const [starts, ends] = await Promise.all([at('earliest'), at('latest')]);
  const time = timeOf(target, door.cluster.clock.now());
  const byTime = time === undefined ? [] : await at({ time });
  return partitions.map((partition, index) => {
    const from = committed.get(partitionKey(partition.topic, partition.partition))?.offset;
    const start = starts[index]!;
    const end = ends[index]!;
    const timed = byTime[index] ?? -1;
    const to = wantedOffset(target, partition, from, start, end, timed);
    return { ...partition, from, to: Math.min(Math.max(to, start), end) };
  });
}

function timeOf(target: SeekTarget, now: number): number | undefined {
  if (typeof target !== 'object') return undefined;
  if ('time' in target) return Number(target.time);
  return 'ago' in target ? Math.max(0, now - target.ago) : undefined;
}

function wantedOffset(
  target: SeekTarget,
  { topic, partition }: TopicPartition,
  from: number | undefined,
  start: number,
  end: number,
  timed: number,
): number {
  if (target === 'earliest') return start;
  if (target === 'latest') return end;
  if ('offset' in target) return target.offset;
  if ('offsets' in target) {
    const own = target.offsets.find((one) => one.topic === topic && one.partition === partition);
    if (own === undefined)
      throw clientError('INVALID_ARGUMENT', '`offsets` has no entry for this partition', { topic, partition });
    return own.offset;
  }
  if ('shift' in target) {
    if (from === undefined) {
      throw clientError('INVALID_ARGUMENT', 'there is no committed offset to shift from', { topic, partition });
    }
    return from + target.shift;
  }
  return timed < 0 ? end : timed;
}

/** Returns undefined if the group does not exist yet. The commit then creates it. */
async function existing(
  door: AdminDoor,
  group: string,
  call: CallOptions,
): Promise<GroupDescription | undefined> {
  try {
    return await describeGroups(door)(group, call);
  } catch (error) {
    if (error instanceof KafkaError && error.code === 'GROUP_ID_NOT_FOUND') return undefined;
    throw error;
  }
}

/** @throws KafkaError NON_EMPTY_GROUP */
function refuseActive({ group, members, state }: GroupDescription): void {
  if (members.length === 0) return;
  throw brokerError(ErrorCode.NON_EMPTY_GROUP, {
    group,
    message: `the group is ${state} with ${members.length} member${members.length === 1 ? '' : 's'}`,
    hint: 'Offsets can be set only while the group has no members. Stop its consumers first.',
  });
}
