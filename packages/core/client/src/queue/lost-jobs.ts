// Ends the jobs whose records no worker will receive, so that their ids become free. Such a record was
// deleted or skipped, or its schedule was canceled or has failed. Every worker checks this:
//
//   an id is overdue ──> no schedule is ──> note the end offsets ──> the group passes them ──> dead
//
// Invariant: time alone ends no job. A worker changes an id before it acknowledges the record, so an id that
// is unchanged after the group has passed the end offsets had no record before them.

import { sleep } from '@moldau/primitives';
import { readPendingDueMs, scheduleTopicOf } from '@moldau/protocol/records/schedule';
import { retryTopic } from '../consumer/retry-topic.ts';
import type { Kafka } from '../kafka.ts';
import type { TopicPartition } from '../record.ts';
import { hasQueueExtensions } from '../share/queue-retention.ts';
import type { JobIds } from './job-ids.ts';
import { jobTopicsOf } from './job-record.ts';
import { findSchedules } from './queue-controls.ts';
import type { QueueTopics } from './queue-topics.ts';

const INTERVAL_MS = 300_000;
/** A delay starts when the record is appended, so a schedule can be due this much later than its id says. */
const SCHEDULE_SKEW_MS = 240_000;

interface QueueParts {
  readonly kafka: Kafka;
  readonly name: string;
  readonly topics: QueueTopics;
  readonly ids: JobIds;
}

/** Resolves when the signal is aborted, and never rejects. */
export async function watchForLostJobs(queue: QueueParts, signal: AbortSignal): Promise<void> {
  const { cluster } = queue.kafka;
  while (!signal.aborted) {
    try {
      await sleep(cluster.clock, INTERVAL_MS, signal);
      signal.throwIfAborted();
      if ((await hasQueueExtensions(cluster)) && (await queue.topics.hasIds()))
        await endLostJobs(queue, signal);
    } catch (err) {
      if (signal.aborted) return;
      cluster.logger.warn(
        { event: 'queue.id_check_failed', group: queue.name, err },
        'worker cannot check for job ids without a record',
      );
    }
  }
}

async function endLostJobs({ kafka, name, ids }: QueueParts, signal: AbortSignal): Promise<void> {
  const { cluster } = kafka;
  const { dueAt } = await ids.apply({ type: 'overdue', age: INTERVAL_MS });
  if (dueAt === undefined) return;
  const partitions = await listPartitions(kafka, name);
  const topics = [...new Set(partitions.map(({ topic }) => scheduleTopicOf(topic)))];
  // A backlog explains most overdue ids, and waiting for it is cheaper than reading the schedules.
  await waitForBacklog(kafka, name, partitions, signal);
  if ((await ids.apply({ type: 'overdue', dueAt })).outcome === 'ignored') return;
  const existing = await cluster.topics(topics, { allowMissing: true });
  for (const topic of topics.filter((each) => existing.has(each))) {
    const late = await findSchedules(
      cluster,
      topic,
      (record) => (readPendingDueMs(record) ?? Infinity) < dueAt + SCHEDULE_SKEW_MS,
    );
    if (late.size > 0) return;
  }
  await waitForBacklog(kafka, name, partitions, signal);
  if ((await ids.apply({ type: 'expire', dueAt })).outcome === 'applied')
    cluster.logger.warn(
      { event: 'queue.jobs_lost', group: name },
      'jobs are dead because their records are gone',
    );
}

async function listPartitions({ admin }: Kafka, queue: string): Promise<TopicPartition[]> {
  const names = [...jobTopicsOf(queue), retryTopic(queue)];
  return [...(await admin.topics.describe(names))].flatMap(({ item: topic, value, error }) => {
    if (error === undefined) return value.partitions.map(({ partition }) => ({ topic, partition }));
    // Without a permission for their topic, the retries wait in the workers.
    const isUnused = topic === retryTopic(queue) && error.code === 'TOPIC_AUTHORIZATION_FAILED';
    if (isUnused || error.code === 'UNKNOWN_TOPIC_OR_PARTITION') return [];
    throw error;
  });
}

/** Resolves when the group has finished all records that the partitions have now. */
async function waitForBacklog(
  kafka: Kafka,
  group: string,
  partitions: TopicPartition[],
  signal: AbortSignal,
): Promise<void> {
  const options = { isolation: 'read_uncommitted', signal } as const;
  const ends = await Promise.all(
    partitions.map((each) => kafka.admin.offsets.list({ ...each, at: 'latest' }, options)),
  );
  for (const [index, { offset }] of ends.entries())
    while (!(await hasPassed(kafka, group, partitions[index]!, offset))) {
      await sleep(kafka.cluster.clock, INTERVAL_MS, signal);
      signal.throwIfAborted();
    }
}

async function hasPassed({ admin }: Kafka, group: string, at: TopicPartition, end: number): Promise<boolean> {
  const isHere = (each: TopicPartition): boolean =>
    each.topic === at.topic && each.partition === at.partition;
  if (((await admin.shareGroups.offsets(group)).find(isHere)?.startOffset ?? 0) >= end) return true;
  // The stored start offset of an idle group stays before transaction markers and deleted records.
  const latest = { ...at, at: 'latest' } as const;
  const stable = await admin.offsets.list(latest, { isolation: 'read_committed' });
  const written = await admin.offsets.list(latest, { isolation: 'read_uncommitted' });
  // A recreated topic can end before `end`.
  if (stable.offset < Math.min(end, written.offset)) return false;
  const backlog = (await admin.shareGroups.backlog(group, [at.topic])).find(isHere);
  return backlog?.waiting === 0 && backlog.running === 0;
}
