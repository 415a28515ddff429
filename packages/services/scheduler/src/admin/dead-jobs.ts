// Gives the dead jobs of a share group new attempts, and removes them from its dead-letter topic.
//
// Sending each dead letter back to the topic in its headers is not enough. Suppose that dlq.mails has:
//
//   offset 0   the job "welcome-7", whose id is dead
//   offset 1   the job "welcome-8", which the application has since added again
//   offset 2   a job without an id, from a topic that another group reads too
//   offset 3   a record whose headers name the topic `payments`
//
// Offset 0 must get its id back, or a worker would skip it as a duplicate. Offset 1 must not run again.
// Offset 2 goes to the group's retry topic, so that the other group does not see it twice. Offset 3 may be
// forged, and must stay. But Kafka deletes only the start of a partition, so a dead letter that stays is
// written to the end of the topic again. A redrive thus handles every dead letter, and then deletes them all.
//
// Invariants:
// - A dead letter is deleted only after its copy is committed.
// - A dead letter is copied once: its id ensures that, or else the transaction in redrive-progress.ts.
// - In one process, the redrives of a group run one at a time. That of another process fences them.
// - A worker can forge dead-letter headers and its subscription, so neither chooses a destination.

import { type Headers, type Kafka, KafkaError, type TopicPartition, type Transaction } from '@moldau/client';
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

/** The content of a dead letter, with the position and the headers that the job first had. */
interface DeadJob extends TopicPartition, Pick<RecordContent, 'key' | 'value'> {
  readonly offset: number;
  readonly timestamp: number;
  readonly headers: Headers;
}

interface Destination {
  readonly group: string;
  /** The topics whose jobs may be redriven. Empty if the workers decide that, which needs a retry topic. */
  readonly allowedTopics: readonly string[];
  readonly hasRetryTopic: boolean;
  /** Undefined if the group is not that of a queue. */
  readonly queue: OperatedQueue | undefined;
  /** The id or key of the selected jobs. Undefined selects all. */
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
  const allowedTopics = kind === 'queue' && to.length === 0 ? topics : to;
  if (!hasRetryTopic && allowedTopics.length === 0)
    throw new KafkaError('INVALID_ARGUMENT', {
      message: `name the topics to which the jobs may be sent back. The group reads ${topics.join(', ')}`,
      group,
    });
  await using queue = kind === 'queue' ? JobQueue.operate(kafka, group) : undefined;
  const destination = { group, allowedTopics, hasRetryTopic, queue, only };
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
          Promise.all(letters.map((letter) => handleLetter(tx, letter, destination))),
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
  // An interrupted redrive can have copied dead letters without deleting them.
  const copied = await progress.read(at);
  if (copied > earliest) await admin.topics.deleteRecords({ ...at, before: copied }, call);
  const start = await list('earliest', 'read_committed');
  // The dead letters that are kept, and the jobs that die again, arrive after this offset.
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

async function handleLetter(tx: Transaction, letter: DeadLetter, destination: Destination): Promise<Outcome> {
  const job = readSelectedJob(letter, destination);
  const outcome = job === undefined ? 'kept' : await redriveJob(tx, job, destination);
  const { topic, partition, timestamp, content } = letter;
  if (outcome === 'kept') await tx.send(topic, { ...content, partition, timestamp });
  return outcome;
}

/** Returns the job as its worker has first read it, or undefined if the redrive must leave it alone. */
function readSelectedJob(
  letter: DeadLetter,
  { group, allowedTopics, hasRetryTopic, only }: Destination,
): DeadJob | undefined {
  if (only !== undefined && !hasIdOrKey(letter.content, only)) return undefined;
  const parsed = redrive(letter.content);
  // A dead letter can lack the job's content, and several groups can share a dead-letter topic.
  if (parsed.state !== 'complete' || parsed.origin.consumer !== group) return undefined;
  const { origin, record, timestamp = letter.timestamp } = parsed;
  const failed = { ...origin, timestamp, headers: LazyHeaders.of(record.headers) };
  // The broker's dead letter of a retry names the retry topic. The retry's headers have the job's origin.
  const isRetry = hasRetryTopic && origin.topic === retryTopic(group);
  const job = isRetry ? restoreRetry(failed).record : failed;
  // Without a list, the job goes to the retry topic, and a worker checks its origin against the subscription.
  const isAllowed = allowedTopics.length === 0 || allowedTopics.includes(job.topic);
  return isAllowed ? { ...job, key: record.key, value: record.value } : undefined;
}

async function redriveJob(
  tx: Transaction,
  job: DeadJob,
  { group, allowedTopics, hasRetryTopic, queue }: Destination,
): Promise<Outcome> {
  const { key, value } = job;
  const headers = [...job.headers];
  const claim = readJobClaim(job, 0);
  if (queue !== undefined && claim !== undefined) {
    // The queue adds the job again with a new token, outside the transaction. The id prevents a second copy.
    const withoutToken = headers.filter(([name]) => name !== JOB_TOKEN_HEADER);
    const outcome = await queue.revive(claim, { key, value, headers: withoutToken });
    if (outcome === 'redriven' || outcome === 'obsolete') return outcome;
    // A later job with the id is being added. If that fails, the dead letter is the only copy.
    if (outcome === 'contested') return 'kept';
    // The failure was not reported, so the id still belongs to the job's position. Only a retry keeps that
    // position. A new record would be skipped as a duplicate.
    if (outcome === 'unfinished' && !hasRetryTopic) return 'kept';
    // If the queue has forgotten the id, the job is sent like one without an id.
  }
  if (hasRetryTopic) {
    const added = retryHeaders(job, 0, undefined);
    await tx.send(retryTopic(group), { key, value, headers: [...headers, ...added] });
  } else {
    invariant(allowedTopics.includes(job.topic), 'a dead letter has chosen its own destination');
    await tx.send(job.topic, { key, value, headers });
  }
  return 'redriven';
}
