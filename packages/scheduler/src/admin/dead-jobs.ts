// Gives the dead jobs of a share group new attempts, and removes them from its dead-letter topic.
//
//   dlq.GROUP ──> the group's retry topic, if the group reads it, so that no other group sees the job again
//             ──> otherwise the job's original topic, if the caller has named it
//             ──> the end of dlq.GROUP, if the dead letter is not a complete copy of one of the group's jobs
//
// Invariants:
// - A dead letter is deleted only after its copy is acknowledged. An interruption can duplicate a job.
// - A worker can forge dead-letter headers and its subscription, so neither chooses a destination.

import { type Kafka, KafkaError, type Producer, type TopicPartition } from '@moldau/client';
import {
  defaultDeadLetterTopic,
  LazyHeaders,
  MAX_FAILED_RECORD_BYTES,
  type RecordContent,
  recordsOf,
  redrive,
  restoreRetry,
  retryHeaders,
  retryTopic,
  StateReader,
} from '@moldau/client/service';
import { invariant } from '@moldau/primitives';
import { readsRetryTopic, topicsOf } from './queues.ts';
import type { CallOptions } from './schedules.ts';

interface DeadLetter extends TopicPartition {
  readonly timestamp: number;
  readonly content: RecordContent;
}

interface Destination {
  readonly group: string;
  readonly topics: readonly string[];
  readonly readsRetries: boolean;
}

/**
 * Redrives the jobs that are dead at the time of the call. Requires READ, WRITE and DELETE on the dead-letter
 * topic.
 *
 * @param to the topics to which jobs may be sent back. A group with a retry topic needs none.
 * @returns how many jobs were redriven, and how many dead letters were kept
 * @throws KafkaError, with code INVALID_ARGUMENT if the group needs `to`
 */
export async function redriveDeadJobs(
  kafka: Kafka,
  group: string,
  to: readonly string[],
  call: CallOptions,
): Promise<{ readonly redriven: number; readonly kept: number }> {
  const { admin, cluster } = kafka;
  const topic = defaultDeadLetterTopic(group);
  const description = await admin.groups.describe(group, call);
  const offsets = await admin.shareGroups.offsets(group, call);
  const destination = { group, topics: to, readsRetries: readsRetryTopic(description, offsets) };
  if (!destination.readsRetries && to.length === 0)
    throw new KafkaError('INVALID_ARGUMENT', {
      message: `name the topics to which the jobs may be sent back. The group reads ${topicsOf(description, offsets).join(', ')}`,
      group,
    });
  const result = { redriven: 0, kept: 0 };
  const partitions =
    (await cluster.topics([topic], { ...call, allowMissing: true })).get(topic)?.partitions ?? [];
  await using producer = kafka.producer({ autoCreateTopics: false, maxRequestSize: MAX_FAILED_RECORD_BYTES });
  for (const { partition } of partitions) {
    for await (const letters of drainPartition(kafka, { topic, partition }, call)) {
      const outcomes = await Promise.all(letters.map((letter) => redriveJob(producer, letter, destination)));
      for (const outcome of outcomes) result[outcome]++;
    }
  }
  return result;
}

/** Yields the dead letters that a partition has now. A batch is deleted when the caller asks for the next. */
async function* drainPartition(
  kafka: Kafka,
  at: TopicPartition,
  call: CallOptions,
): AsyncGenerator<DeadLetter[]> {
  const { admin, cluster } = kafka;
  const committed = { ...call, isolation: 'read_committed' } as const;
  const { offset: start } = await admin.offsets.list({ ...at, at: 'earliest' }, committed);
  const { offset: end } = await admin.offsets.list({ ...at, at: 'latest' }, committed);
  if (start >= end) return;
  // Deleting nothing checks the permission before any job is duplicated.
  await admin.topics.deleteRecords({ ...at, before: start }, call);
  const letters: DeadLetter[] = [];
  const reader = new StateReader(cluster, {
    topic: at.topic,
    partitions: [at.partition],
    startOffset: start,
    signal: call.signal,
    apply: (batch) => {
      for (const { offset, timestamp, key, value, headers } of recordsOf(batch)) {
        const content = { key, value, headers: headers.map((each) => [each.key, each.value] as const) };
        if (offset < end) letters.push({ ...at, timestamp, content });
      }
    },
  });
  let position = start;
  while (position < end) {
    await reader.readTo(at.partition, position + 1);
    yield letters.splice(0);
    position = Math.min(end, reader.position(at.partition));
    await admin.topics.deleteRecords({ ...at, before: position }, call);
  }
}

async function redriveJob(
  producer: Producer,
  letter: DeadLetter,
  { group, topics, readsRetries }: Destination,
): Promise<'redriven' | 'kept'> {
  const { content } = letter;
  const keep = async (): Promise<'kept'> => {
    await producer.send(letter.topic, { ...content, partition: letter.partition });
    return 'kept';
  };
  const result = redrive(content);
  if (result.state !== 'complete' || result.origin.consumer !== group) return await keep();
  const { origin, record, timestamp = letter.timestamp } = result;
  const failed = { ...origin, timestamp, headers: LazyHeaders.of(record.headers) };
  // The broker's dead letter of a retry names the retry topic. The retry's headers have the job's origin.
  const job = readsRetries && origin.topic === retryTopic(group) ? restoreRetry(failed).record : failed;
  // A worker checks the origin of a retry against its own subscription.
  if (topics.length > 0 && !topics.includes(job.topic)) return await keep();
  const { key, value } = record;
  const headers = [...job.headers];
  if (readsRetries) {
    const added = retryHeaders(job, 0, undefined);
    await producer.send(retryTopic(group), { key, value, headers: [...headers, ...added] });
  } else {
    invariant(topics.includes(job.topic), 'a dead letter has chosen its own destination');
    await producer.send(job.topic, { key, value, headers });
  }
  return 'redriven';
}
