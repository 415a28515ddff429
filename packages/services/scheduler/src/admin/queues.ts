// Describes share groups as job queues. Each count has its own source:
//
//   waiting     the partition leaders, or the group's lag on Apache Kafka
//   running     the records that workers hold, which only Moldau reports
//   scheduled   the scheduler's checkpoints for the group's topics and for its retry topic
//   dead        the group's default dead-letter topic
//
// The records of canceled and retried jobs are then subtracted.
//
// Invariant: a count that the cluster does not report, or that the caller may not see, is null and never 0.

import { type Kafka, KafkaError } from '@moldau/client';
import type { GroupDescription } from '@moldau/client/admin';
import { countObsoleteJobs, jobTopic, jobTopicsOf, PAUSED, PRIORITIES } from '@moldau/client/queue-admin';
import { defaultDeadLetterTopic, retryTopic } from '@moldau/client/service';
import { forEachConcurrent } from '@moldau/primitives';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import { countDeadJobs } from './count-dead-jobs.ts';
import { type CallOptions, ignoreDenial, readReports } from './schedules.ts';

const QUEUE_CONFIG = 'moldau.retention.share.group';
const CONCURRENT_GROUPS = 8;

/** What a queue consists of. */
export interface QueueLayout {
  readonly group: string;
  /** A `queue` has the topics of `queue()`. It exists even before its group does. */
  readonly kind: 'queue' | 'share-group';
  /** The topics that the group reads, without its retry topic. */
  readonly topics: readonly string[];
  /** True if the group reads its retry topic. */
  readonly hasRetryTopic: boolean;
  readonly deadLetterTopic: string;
}

export interface Queue extends QueueLayout {
  readonly workers: number;
  readonly isPaused: boolean | null;
  /** False if `waiting` or `dead` is an upper bound, or if `scheduled` is an estimate. */
  readonly isExact: boolean;
  /** On Apache Kafka, it includes the running jobs, transaction markers and aborted jobs. */
  readonly waiting: number | null;
  /** Includes the jobs that a worker has acquired ahead, or holds for a retry. */
  readonly running: number | null;
  /** Includes the scheduled retries. */
  readonly scheduled: number | null;
  readonly dead: number | null;
  /** The age of the oldest waiting job, in ms. */
  readonly oldestMs: number | null;
}

type Members = GroupDescription['members'];

/**
 * Describes the queues and the other share groups that the caller may describe, sorted by name.
 *
 * @throws KafkaError
 */
export async function describeQueues(kafka: Kafka, call: CallOptions): Promise<Queue[]> {
  const { admin } = kafka;
  const [listed, queueNames] = await Promise.all([admin.groups.list(call), listQueueNames(kafka, call)]);
  const groups = listed.flatMap(({ group, type }) => (type === 'share' ? [group] : []));
  const names = [...new Set([...groups, ...queueNames])];
  if (names.length === 0) return [];
  const [described, offsets, scheduled, dead, paused] = await Promise.all([
    admin.groups.describe(groups, call),
    admin.shareGroups.offsets(groups, call),
    readReports(kafka, call),
    countRecords(kafka, names.map(defaultDeadLetterTopic), call),
    readPauses(kafka, names, call),
  ]);
  const membersByGroup = new Map(described.values.map(({ group, members }) => [group, members]));
  const offsetsByGroup = new Map(Array.from(offsets, ({ item, value }) => [item, value]));
  const queues: Queue[] = [];
  await forEachConcurrent(names, CONCURRENT_GROUPS, async (group) => {
    const members = membersByGroup.get(group) ?? [];
    const partitions = offsetsByGroup.get(group);
    const layout = toLayout(group, members, partitions ?? [], queueNames);
    const lag = partitions === undefined ? null : sum(partitions.map((each) => each.lag ?? null));
    const counts = await countJobs(kafka, layout, call);
    const reports = scheduled.filter(
      ({ topic }) => topic === retryTopic(group) || layout.topics.includes(topic),
    );
    const records: Queue = {
      ...layout,
      workers: members.length,
      isPaused: paused.get(group) ?? null,
      isExact: counts?.isExact === true && reports.every(({ checkpoint }) => checkpoint?.isExact !== false),
      waiting: partitions === undefined && layout.kind !== 'queue' ? null : (counts?.waiting ?? lag),
      running: counts?.running ?? null,
      scheduled: sum(reports.map(({ checkpoint }) => checkpoint?.pending ?? null)),
      dead: dead.get(layout.deadLetterTopic) ?? null,
      oldestMs: counts?.oldestMs ?? null,
    };
    queues.push(await omitObsolete(kafka, records, call));
  });
  return queues.toSorted((a, b) => (a.group < b.group ? -1 : 1));
}

/** @throws KafkaError, with code GROUP_ID_NOT_FOUND if no queue or share group has this name */
export async function findQueue(kafka: Kafka, group: string, call: CallOptions): Promise<QueueLayout> {
  const queueNames = await listQueueNames(kafka, call);
  const [described] = await kafka.admin.groups.describe([group], call);
  const { value, error } = described!;
  if (error !== undefined && error.code !== 'GROUP_ID_NOT_FOUND') throw error;
  if (value?.type === 'share')
    return toLayout(group, value.members, await kafka.admin.shareGroups.offsets(group, call), queueNames);
  if (queueNames.has(group)) return toLayout(group, [], [], queueNames);
  throw new KafkaError('GROUP_ID_NOT_FOUND', { message: 'no queue or share group has this name', group });
}

/** Returns the topics in which the queue's jobs wait once they are due. */
export function dueTopics({ group, topics, hasRetryTopic }: QueueLayout): readonly string[] {
  return hasRetryTopic ? [...topics, retryTopic(group)] : topics;
}

/** Other topics can have the same names as a queue's, so a config decides if the caller may see it. */
async function listQueueNames({ admin }: Kafka, call: CallOptions): Promise<Set<string>> {
  const topics = new Set((await admin.topics.list(call)).map(({ name }) => name));
  const names = [...topics].filter(
    (name) =>
      scheduleTargetOf(name) === undefined &&
      PRIORITIES.every((priority) => topics.has(jobTopic(name, priority))),
  );
  if (names.length === 0) return new Set();
  const resources = names.map((name) => ({ type: 'topic' as const, name: jobTopic(name, 'high') }));
  const results = [...(await admin.configs.describe(resources, { ...call, names: [QUEUE_CONFIG] }))];
  return new Set(
    names.filter((name, index) => {
      const { value, error } = results[index]!;
      return error?.code === 'TOPIC_AUTHORIZATION_FAILED' || value?.get(QUEUE_CONFIG)?.value === name;
    }),
  );
}

function toLayout(
  group: string,
  members: Members,
  offsets: readonly { topic: string }[],
  queueNames: ReadonlySet<string>,
): QueueLayout {
  const kind = queueNames.has(group) ? 'queue' : 'share-group';
  const read = [...offsets, ...members.flatMap(({ assignment }) => assignment)].map(({ topic }) => topic);
  const topics =
    kind === 'queue'
      ? jobTopicsOf(group)
      : [...read, ...members.flatMap(({ subscribedTopics }) => subscribedTopics)];
  return {
    group,
    kind,
    topics: [...new Set(topics)].filter((topic) => topic !== retryTopic(group)).toSorted(),
    hasRetryTopic: read.includes(retryTopic(group)),
    deadLetterTopic: defaultDeadLetterTopic(group),
  };
}

/** Turns the counts of records into those of jobs. */
async function omitObsolete(kafka: Kafka, records: Queue, call: CallOptions): Promise<Queue> {
  const { group, kind, oldestMs } = records;
  const hasJobs = kind === 'queue' && (records.waiting !== 0 || records.scheduled !== 0);
  const obsolete = hasJobs ? await countObsoleteJobs(kafka, group, oldestMs ?? 0) : { due: 0, delayed: 0 };
  const dead = records.dead === null ? null : await countDeadJobs(kafka, group, records.dead, call);
  const subtract = (count: number | null, omitted = 0) =>
    count === null ? null : Math.max(0, count - omitted);
  const waiting = subtract(records.waiting, obsolete?.due);
  return {
    ...records,
    waiting,
    scheduled: subtract(records.scheduled, obsolete?.delayed),
    dead: dead ?? records.dead,
    oldestMs: waiting === 0 ? null : oldestMs,
    isExact: records.isExact && obsolete !== undefined && dead !== undefined,
  };
}

/** Omits the groups whose configs the caller may not describe. */
async function readPauses(
  { admin }: Kafka,
  groups: string[],
  call: CallOptions,
): Promise<Map<string, boolean>> {
  const resources = groups.map((name) => ({ type: 'group' as const, name }));
  const results = [...(await admin.configs.describe(resources, { ...call, names: [PAUSED] }))];
  return new Map(
    results.flatMap(({ value }, index) =>
      value === undefined ? [] : [[groups[index]!, value.get(PAUSED)?.value === 'true']],
    ),
  );
}

/** Resolves to undefined unless every partition leader reports its part. */
async function countJobs({ admin }: Kafka, queue: QueueLayout, call: CallOptions) {
  try {
    const backlog = await admin.shareGroups.backlog(queue.group, dueTopics(queue), call);
    const ages = backlog.flatMap(({ oldestWaitingMs }) => oldestWaitingMs ?? []);
    return {
      waiting: sum(backlog.map(({ waiting }) => waiting)),
      running: sum(backlog.map(({ running }) => running)),
      isExact: backlog.every(({ isExact }) => isExact),
      oldestMs: ages.length === 0 ? null : Math.max(...ages),
    };
  } catch (error) {
    if (error instanceof KafkaError && (error.retriable || error.code === 'UNSUPPORTED_BY_BROKER'))
      return undefined;
    return ignoreDenial(error);
  }
}

/** A topic that does not exist has no records. A topic that the caller may not describe is omitted. */
async function countRecords(
  { admin }: Kafka,
  topics: string[],
  call: CallOptions,
): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  const queries: { topic: string; partition: number; at: 'earliest' | 'latest' }[] = [];
  for (const { item: topic, value, error } of await admin.topics.describe(topics, call)) {
    if (value !== undefined || error.code === 'UNKNOWN_TOPIC_OR_PARTITION') counts.set(topic, 0);
    for (const { partition } of value?.partitions ?? [])
      queries.push({ topic, partition, at: 'earliest' }, { topic, partition, at: 'latest' });
  }
  const results = [...(await admin.offsets.list(queries, call))];
  for (const [index, { topic, at }] of queries.entries()) {
    const { value, error } = results[index]!;
    const count = counts.get(topic);
    if (error !== undefined) {
      ignoreDenial(error);
      counts.delete(topic);
    } else if (count !== undefined)
      counts.set(topic, count + (at === 'latest' ? value.offset : -value.offset));
  }
  return counts;
}

/** The sum is unknown if one of the counts is. */
function sum(counts: readonly (number | null)[]): number | null {
  let total = 0;
  for (const count of counts) {
    if (count === null) return null;
    total += count;
  }
  return total;
}
