// Pauses and purges a queue or another share group, and retries or cancels single jobs. Every function can
// throw KafkaError.
//
// Invariant: an action on a name that does not exist fails, and creates nothing.

import { type Kafka, KafkaError } from '@moldau/client';
import { hasQueueExtensions, JobQueue, PAUSED } from '@moldau/client/queue-admin';
import { countDeadJobs } from './count-dead-jobs.ts';
import { redriveDeadJobs, type RedriveResult } from './dead-jobs.ts';
import { listDeadJobs } from './find-jobs.ts';
import { dueTopics, findQueue } from './queues.ts';
import type { CallOptions } from './schedules.ts';

export async function setPaused(
  kafka: Kafka,
  group: string,
  isPaused: boolean,
  call: CallOptions,
): Promise<void> {
  await findQueue(kafka, group, call);
  if (!(await hasQueueExtensions(kafka.cluster)))
    throw new KafkaError('UNSUPPORTED_BY_BROKER', { message: 'pauses need a Moldau broker', group });
  const change = isPaused ? { set: { [PAUSED]: true } } : { remove: [PAUSED] };
  await kafka.admin.configs.alter({ type: 'group', name: group, ...change }, call);
}

/**
 * Discards the waiting jobs, and returns their number. Only a `queue()` also loses its delayed jobs, because
 * the schedules of other topics do not belong to one group.
 */
export async function purgeJobs(kafka: Kafka, group: string, call: CallOptions): Promise<number> {
  const layout = await findQueue(kafka, group, call);
  if (layout.kind === 'queue') {
    await using queue = JobQueue.operate(kafka, group);
    return await queue.jobs.purge();
  }
  const partitions = await kafka.admin.shareGroups.purge(group, dueTopics(layout), call);
  return partitions.reduce((sum, { purged }) => sum + purged, 0);
}

/** Deletes the dead jobs, and returns their number. */
export async function purgeDeadJobs(kafka: Kafka, group: string, call: CallOptions): Promise<number> {
  const { admin, cluster } = kafka;
  const { deadLetterTopic: topic } = await findQueue(kafka, group, call);
  const metadata = (await cluster.topics([topic], { ...call, allowMissing: true })).get(topic);
  const ends = [];
  let offsets = 0;
  for (const { partition } of metadata?.partitions ?? []) {
    const start = await admin.offsets.list({ topic, partition, at: 'earliest' }, call);
    const end = await admin.offsets.list({ topic, partition, at: 'latest' }, call);
    ends.push({ topic, partition, before: end.offset });
    offsets += end.offset - start.offset;
  }
  const purged = (await countDeadJobs(kafka, group, offsets, call)) ?? offsets;
  for (const end of ends) await admin.topics.deleteRecords(end, call);
  return purged;
}

/** Redrives the dead jobs with this id or key. Throws JOB_NOT_FOUND if there is none. */
export async function retryJob(
  kafka: Kafka,
  group: string,
  idOrKey: string,
  to: readonly string[],
  call: CallOptions,
): Promise<RedriveResult> {
  if ((await listDeadJobs(kafka, group, call, idOrKey)).length === 0)
    throw new KafkaError('JOB_NOT_FOUND', { message: `no dead job has the id or key ${idOrKey}`, group });
  return await redriveDeadJobs(kafka, group, to, call, idOrKey);
}

/** Cancels a waiting or delayed job. Throws JOB_NOT_FOUND, or INVALID_STATE in another state. */
export async function cancelJob(kafka: Kafka, group: string, id: string, call: CallOptions): Promise<void> {
  const { kind } = await findQueue(kafka, group, call);
  await using queue = kind === 'queue' ? JobQueue.operate(kafka, group) : undefined;
  if (queue === undefined || (await queue.jobs.get(id)) === undefined)
    throw new KafkaError('JOB_NOT_FOUND', {
      message: `no job has the id ${id}. A job without an id cannot be canceled`,
      group,
    });
  if (await queue.jobs.cancel(id)) return;
  const state = (await queue.jobs.get(id))?.state ?? 'finished';
  throw new KafkaError('INVALID_STATE', {
    message: `the job ${id} is ${state}. Only a waiting or delayed job can be canceled`,
    group,
  });
}
