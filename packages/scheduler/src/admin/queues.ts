// Describes share groups as job queues. Each count has its own source:
//
//   waiting     the group's lag, without the running jobs
//   running     the records that workers hold, which only Moldau reports
//   scheduled   the scheduler's checkpoints for the group's topics and for its retry topic
//   dead        the offsets of the group's default dead-letter topic
//
// Invariant: a count that the cluster does not report, or that the caller may not see, is null and never 0.

import type { Kafka } from '@moldau/client';
import { describeActivity, type DescribeActivityResponse, type GroupDescription } from '@moldau/client/admin';
import { defaultDeadLetterTopic, retryTopic } from '@moldau/client/service';
import { invariant } from '@moldau/primitives';
import { type CallOptions, ignoreDenial, readReports } from './schedules.ts';

export interface Queue {
  readonly group: string;
  /** The topics that the group reads, without its retry topic. */
  readonly topics: readonly string[];
  /** True if the group reads its retry topic. */
  readonly hasRetryTopic: boolean;
  readonly workers: number;
  /** An upper bound, because it includes transaction markers that no worker has skipped yet. */
  readonly waiting: number | null;
  /** Includes the jobs that a worker has acquired ahead, or holds for a retry. */
  readonly running: number | null;
  /** Includes the scheduled retries. */
  readonly scheduled: number | null;
  readonly dead: number | null;
  /** The age of the oldest waiting or running job, in ms. */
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
  const [described, offsets, scheduled, activity, dead] = await Promise.all([
    admin.groups.describe(groups, call),
    admin.shareGroups.offsets(groups, call),
    readReports(kafka, call),
    describeActivity(kafka.cluster, { includeGroups: true, includeAcquired: true }, call),
    countRecords(kafka, groups.map(defaultDeadLetterTopic), call),
  ]);
  // A count is known only if every broker has reported its part.
  const reports = activity.values.filter((report) => report !== undefined);
  const isReported = activity.errors.length === 0 && reports.length === activity.values.length;
  const held = isReported ? summarize(reports) : undefined;
  const offsetsByGroup = new Map(Array.from(offsets, ({ item, value }) => [item, value]));
  const pending = new Map(scheduled.map(({ topic, checkpoint }) => [topic, checkpoint?.pending ?? null]));
  // A topic without a schedule topic has no schedules.
  const countScheduled = (topic: string): number | null => (pending.has(topic) ? pending.get(topic)! : 0);
  const toQueue = (description: GroupDescription): Queue => {
    const { group, members } = description;
    const partitions = offsetsByGroup.get(group);
    const topics = topicsOf(description, partitions ?? []);
    const lag = partitions === undefined ? null : sum(partitions.map((each) => each.lag ?? null));
    const running = held === undefined ? null : (held.running.get(group) ?? 0);
    const deadLetterTopic = defaultDeadLetterTopic(group);
    invariant(running === null || activity.errors.length === 0, 'a count lacks the part of a broker');
    return {
      group,
      topics,
      hasRetryTopic: readsRetryTopic(description, partitions ?? []),
      workers: members.length,
      waiting: lag === null ? null : Math.max(0, lag - (running ?? 0)),
      running,
      scheduled: sum([...topics, retryTopic(group)].map(countScheduled)),
      dead: dead.get(deadLetterTopic) ?? null,
      oldestMs: lag === 0 ? null : (held?.oldestMs.get(group) ?? null),
      deadLetterTopic,
    };
  };
  return described.values.map(toQueue).toSorted((a, b) => (a.group < b.group ? -1 : 1));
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

/** Returns the running jobs of each group, and the age of its oldest job. */
function summarize(reports: readonly DescribeActivityResponse[]) {
  const running = new Map<string, number>();
  const oldestMs = new Map<string, number>();
  // A negative age is unknown.
  const addAge = (group: string, ageMs: number): void => {
    if (ageMs >= (oldestMs.get(group) ?? 0)) oldestMs.set(group, ageMs);
  };
  for (const { acquired, groups } of reports) {
    for (const { group, records, oldestMs: ageMs } of acquired) {
      running.set(group, (running.get(group) ?? 0) + records);
      addAge(group, ageMs);
    }
    for (const { name, topics } of groups) for (const { lagMs } of topics) addAge(name, lagMs);
  }
  return { running, oldestMs };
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
