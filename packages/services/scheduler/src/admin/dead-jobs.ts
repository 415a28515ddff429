// Gives the dead jobs of a share group new attempts, and removes them from its dead-letter topic.
//
//   dlq.GROUP ──> the topic of its priority, if the job's id is dead. The id is then waiting again.
//             ──> nowhere, if the job has finished since, or if a later job has its id
//             ──> the group's retry topic, if the group reads it, so that no other group sees the job again
//             ──> otherwise the job's original topic, if it is the queue's or the caller has named it
//             ──> the end of dlq.GROUP, if the dead letter is not a complete copy of one of the selected jobs
//
// Invariants:
// - A dead letter is deleted only after its copy is committed.
// - A dead letter is copied once: its id ensures that, or else the transaction in redrive-progress.ts.
// - In one process, the redrives of a group run one at a time. That of another process fences them.
// - A worker can forge dead-letter headers and its subscription, so neither chooses a destination.

import { type Kafka, KafkaError, type TopicPartition, type Transaction } from '@moldau/client';
import { JobQueue, type OperatedQueue } from '@moldau/client/queue-admin';
import { LazyHeaders } from '@moldau/client/records';
import {
  type RecordContent,
  recordsOf,
  redrive,
  restoreRetry,
  retryHeaders,
  retryTopic,
  StateReader,
} from '@moldau/client/service';
import { invariant, KeyedMutex } from '@moldau/primitives';
import { JOB_TOKEN_HEADER, readJobClaim } from '@moldau/protocol/records/job';
import { hasIdOrKey } from './find-jobs.ts';
import { findQueue } from './queues.ts';
import { RedriveProgress } from './redrive-progress.ts';
import type { CallOptions } from './schedules.ts';

/** By group. Clients share it, because the users of a console do not share a client. */
const redrives = new KeyedMutex<string>();

interface DeadLetter extends TopicPartition {
  readonly timestamp: number;
  readonly content: RecordContent;
}

interface Destination {
  readonly group: string;
  readonly topics: readonly string[];
  readonly readsRetries: boolean;
  readonly queue: OperatedQueue | undefined;
  readonly only: string | undefined;
}

/** A dead letter is `obsolete`, and is deleted, if its job has finished since or a later job has its id. */
type Outcome = 'redriven' | 'obsolete' | 'kept';

export type RedriveResult = Readonly<Record<Outcome, number>>;

/**
 * Redrives the jobs that are dead at the time of the call. Requires READ, WRITE and DELETE on the dead-letter
 * topic, and the transactional id and the group `moldau-redrive.GROUP`.
 *
 * @param to the topics to which jobs may be sent back. A queue or a group with a retry topic needs none.
 * @param only selects the jobs with this id or key. The others are rewritten in order, and count as kept.
 * @throws KafkaError, with code INVALID_ARGUMENT if the group needs `to`
 */
export async function redriveDeadJobs(
  kafka: Kafka,
  group: string,
  to: readonly string[],
  call: CallOptions,
  only?: string,
): Promise<RedriveResult> {
  const { cluster } = kafka;
  const { kind, topics, hasRetryTopic, deadLetterTopic: topic } = await findQueue(kafka, group, call);
  const allowed = kind === 'queue' && to.length === 0 ? topics : to;
  if (!hasRetryTopic && allowed.length === 0)
    throw new KafkaError('INVALID_ARGUMENT', {
      message: `name the topics to which the jobs may be sent back. The group reads ${topics.join(', ')}`,
      group,
    });
  await using queue = kind === 'queue' ? JobQueue.operate(kafka, group) : undefined;
  const destination = { group, topics: allowed, readsRetries: hasRetryTopic, queue, only };
  const result = { redriven: 0, obsolete: 0, kept: 0 };
  const metadata = (await cluster.topics([topic], { ...call, allowMissing: true })).get(topic);
  if (metadata === undefined) return result;
  await redrives.run(group, async () => {
    await using progress = new RedriveProgress(
      kafka,
      group,
      Buffer.from(metadata.id ?? []).toString('base64url'),
      call,
    );
    for (const { partition } of metadata.partitions) {
      for await (const { letters, offset } of drainPartition(kafka, { topic, partition }, progress, call)) {
        const outcomes = await progress.commit({ topic, partition, offset }, (tx) =>
          Promise.all(letters.map((letter) => redriveJob(tx, letter, destination))),
        );
        for (const outcome of outcomes) result[outcome]++;
      }
    }
    await progress.clear();
  });
  return result;
}

/** Yields the dead letters that a partition has now. A batch is deleted when the caller asks for the next. */
async function* drainPartition(
  kafka: Kafka,
  at: TopicPartition,
  progress: RedriveProgress,
  call: CallOptions,
): AsyncGenerator<{ letters: DeadLetter[]; offset: number }> {
  const { admin, cluster } = kafka;
  const list = async (which: 'earliest' | 'latest', isolation: 'read_committed' | 'read_uncommitted') =>
    (await admin.offsets.list({ ...at, at: which }, { ...call, isolation })).offset;
  const earliest = await list('earliest', 'read_committed');
  if (earliest >= (await list('latest', 'read_uncommitted'))) return;
  // Deleting nothing checks the permission before any job is copied.
  await admin.topics.deleteRecords({ ...at, before: earliest }, call);
  const copied = await progress.read(at);
  if (copied > earliest) await admin.topics.deleteRecords({ ...at, before: copied }, call);
  const start = await list('earliest', 'read_committed');
  const end = await list('latest', 'read_committed');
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
    position = Math.min(end, reader.position(at.partition));
    yield { letters: letters.splice(0), offset: position };
    await admin.topics.deleteRecords({ ...at, before: position }, call);
  }
}

async function redriveJob(
  tx: Transaction,
  letter: DeadLetter,
  { group, topics, readsRetries, queue, only }: Destination,
): Promise<Outcome> {
  const { content } = letter;
  const keep = async (): Promise<'kept'> => {
    await tx.send(letter.topic, {
      ...content,
      partition: letter.partition,
      timestamp: letter.timestamp,
    });
    return 'kept';
  };
  if (only !== undefined && !hasIdOrKey(content, only)) return await keep();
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
  const dead = readJobClaim(job, 0);
  if (queue !== undefined && dead !== undefined) {
    const withoutToken = headers.filter(([name]) => name !== JOB_TOKEN_HEADER);
    const outcome = await queue.revive(dead, { key, value, headers: withoutToken });
    if (outcome === 'redriven' || outcome === 'obsolete') return outcome;
    if (outcome === 'contested') return await keep();
    // Only a retry keeps the position that owns the id. A new record would be skipped as a duplicate.
    if (outcome === 'unfinished' && !readsRetries) return await keep();
  }
  if (readsRetries) {
    const added = retryHeaders(job, 0, undefined);
    await tx.send(retryTopic(group), { key, value, headers: [...headers, ...added] });
  } else {
    invariant(topics.includes(job.topic), 'a dead letter has chosen its own destination');
    await tx.send(job.topic, { key, value, headers });
  }
  return 'redriven';
}
