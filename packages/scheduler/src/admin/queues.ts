// Describes share groups as job queues. Each count has its own source:
//
//   waiting     the partition leaders, or the group's lag on Apache Kafka
//   running     the records that workers hold, which only Moldau reports
//   scheduled   the scheduler's checkpoints for the group's topics and for its retry topic
//   dead        the offsets of the group's default dead-letter topic
//
// Invariant: a count that the cluster does not report, or that the caller may not see, is null and never 0.

import { type Kafka, KafkaError } from '@moldau/client';
import type { GroupDescription } from '@moldau/client/admin';
import { defaultDeadLetterTopic, retryTopic } from '@moldau/client/service';
import { forEachConcurrent } from '@moldau/primitives';
import { type CallOptions, ignoreDenial, readReports } from './schedules.ts';

const CONCURRENT_GROUPS = 8;

export interface Queue {
  readonly group: string;
  /** The topics that the group reads, without its retry topic. */
  readonly topics: readonly string[];
  /** True if the group reads its retry topic. */
  readonly hasRetryTopic: boolean;
  readonly workers: number;
  /** On Apache Kafka, it includes the running jobs, transaction markers and aborted jobs. */
  readonly waiting: number | null;
  /** Includes the jobs that a worker has acquired ahead, or holds for a retry. */
  readonly running: number | null;
  /** Includes the scheduled retries. */
  readonly scheduled: number | null;
  readonly dead: number | null;
  /** The age of the oldest waiting job, in ms. */
  readonly oldestMs: number | null;
  readonly deadLetterTopic: string;
}

/**
 * Describes the share groups that the caller may describe, sorted by name.
 *
 * @throws KafkaError
 */
export async function describeQueues(kafka: Kafka, call: CallOptions): Promise<Queue[]> {
  const { admin } = kafka;
  const groups = (await admin.groups.list(call)).flatMap(({ group, type }) =>
    type === 'share' ? [group] : [],
  );
  if (groups.length === 0) return [];
  const [described, offsets, scheduled, dead] = await Promise.all([
    admin.groups.describe(groups, call),
    admin.shareGroups.offsets(groups, call),
    readReports(kafka, call),
    countRecords(kafka, groups.map(defaultDeadLetterTopic), call),
  ]);
  const offsetsByGroup = new Map(Array.from(offsets, ({ item, value }) => [item, value]));
  const pending = new Map(scheduled.map(({ topic, checkpoint }) => [topic, checkpoint?.pending ?? null]));
  // A topic without a schedule topic has no schedules.
  const countScheduled = (topic: string): number | null => (pending.has(topic) ? pending.get(topic)! : 0);
  const toQueue = async (description: GroupDescription): Promise<Queue> => {
    const { group, members } = description;
    const partitions = offsetsByGroup.get(group);
    const topics = topicsOf(description, partitions ?? []);
    const lag = partitions === undefined ? null : sum(partitions.map((each) => each.lag ?? null));
    const hasRetryTopic = readsRetryTopic(description, partitions ?? []);
    const counts = await countJobs(
      kafka,
      group,
      hasRetryTopic ? [...topics, retryTopic(group)] : topics,
      call,
    );
    const deadLetterTopic = defaultDeadLetterTopic(group);
    return {
      group,
      topics,
      hasRetryTopic,
      workers: members.length,
      waiting: partitions === undefined ? null : (counts?.waiting ?? lag),
      running: counts?.running ?? null,
      scheduled: sum([...topics, retryTopic(group)].map(countScheduled)),
      dead: dead.get(deadLetterTopic) ?? null,
      oldestMs: counts?.oldestMs ?? null,
      deadLetterTopic,
    };
  };
  const queues: Queue[] = [];
  await forEachConcurrent(
    described.values,
    CONCURRENT_GROUPS,
    async (group) => void queues.push(await toQueue(group)),
  );
  return queues.toSorted((a, b) => (a.group < b.group ? -1 : 1));
}

/** Returns the topics that a group has read or subscribes to, without its retry topic. */
export function topicsOf(
  { group, members }: GroupDescription,
  offsets: readonly { topic: string }[],
): string[] {
  const all = [
    ...offsets.map(({ topic }) => topic),
    ...members.flatMap(({ subscribedTopics }) => subscribedTopics),
  ];
  return [...new Set(all)].filter((topic) => topic !== retryTopic(group)).toSorted();
}

export function readsRetryTopic(
  { group, members }: GroupDescription,
  offsets: readonly { topic: string }[],
): boolean {
  return [...offsets, ...members.flatMap(({ assignment }) => assignment)].some(
    ({ topic }) => topic === retryTopic(group),
  );
}

/** Resolves to undefined unless every partition leader reports its part. */
async function countJobs({ admin }: Kafka, group: string, topics: readonly string[], call: CallOptions) {
  try {
    const backlog = await admin.shareGroups.backlog(group, topics, call);
    const ages = backlog.flatMap(({ oldestWaitingMs }) => oldestWaitingMs ?? []);
    return {
      waiting: sum(backlog.map(({ waiting }) => waiting)),
      running: sum(backlog.map(({ running }) => running)),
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
