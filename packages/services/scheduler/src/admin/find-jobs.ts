// Finds the jobs of a queue by id or key. The broker knows the state of an id. For a key, the topics are read
// in the order in which a job passes them, and a later record of a job replaces an earlier one:
//
//   the job topics ──> the retry topic ──> the schedules of both ──> the dead-letter topic
//
// Invariant: memory is bounded, however many jobs match.

import { type JobInfo, type Kafka, KafkaError, type TopicPartition } from '@moldau/client';
import { findRetriedJobs, JobQueue } from '@moldau/client/queue-admin';
import { LazyHeaders } from '@moldau/client/records';
import { findOrigin, type RecordContent, restoreRetry, retryTopic } from '@moldau/client/service';
import { JOB_ID_HEADER, type JobClaim, MAX_JOB_ID_BYTES } from '@moldau/protocol/records/job';
import { scheduleTopicOf } from '@moldau/protocol/records/schedule';
import { toText } from '../log/schedule-counter.ts';
import { decodeStored, viewSchedule } from '../log/schedule-window.ts';
import { readDeadJob } from './count-dead-jobs.ts';
import { dueTopics, findQueue, type QueueLayout } from './queues.ts';
import { type Position, scanTopic, toContent } from './scan-topic.ts';
import type { CallOptions, ScanOptions } from './schedules.ts';

const MAX_JOBS = 100;
const MAX_TEXT_BYTES = 1000;

/** Texts are cut after 1,000 bytes. A part that is not known is null. */
export interface FoundJob {
  readonly id: string | null;
  readonly key: string | null;
  /**
   * Less is known about a job without an id. `finished` means completed or discarded, and `delivered` means
   * running or finished. On Apache Kafka, `waiting` includes `delivered`.
   */
  readonly state: JobInfo['state'] | 'delivered' | 'finished';
  /** For a job without an id, only the failed attempts. */
  readonly attempts: number | null;
  readonly lastError: string | null;
  /** When a delayed job is due, when a job died or its id finished, or else when it was added. */
  readonly timeMs: number;
  readonly value: string | null;
}

/** The jobs by the position of their first record, in the order in which they were found. */
type Jobs = Map<string, FoundJob>;

/**
 * Returns the job with this id. If there is none, it reads the queue's topics, and returns at most 100 jobs
 * with this key.
 *
 * @throws KafkaError
 */
export async function findJobs(
  kafka: Kafka,
  group: string,
  idOrKey: string,
  options: ScanOptions,
): Promise<FoundJob[]> {
  const call = { signal: options.signal, timeout: options.timeout };
  const queue = await findQueue(kafka, group, call);
  const known = await findById(kafka, queue, idOrKey);
  if (known !== undefined) return [known];
  const stateAt = await readStates(kafka, queue, call);
  const jobs: Jobs = new Map();
  for (const topic of dueTopics(queue))
    await scanTopic(kafka, topic, options, (record, at) => {
      const content = toContent(record);
      if (hasIdOrKey(content, idOrKey))
        keepLatest(jobs, ...toJob(group, content, at, stateAt(at), record.timestamp));
    });
  for (const topic of [...queue.topics, retryTopic(group)]) {
    const pending = new Map<string, [string, FoundJob]>();
    await scanTopic(kafka, scheduleTopicOf(topic), options, (record, at) => {
      const id = toText(record.key!);
      pending.delete(id);
      if (!record.hasValue) return;
      const stored = viewSchedule(record);
      const decoded = decodeStored(stored);
      if (!decoded.ok) return;
      const content = toContent(decoded.schedule);
      if (hasIdOrKey(content, idOrKey))
        keepLatest(pending, id, toJob(group, content, at, 'delayed', stored.dueMs));
    });
    for (const entry of pending.values()) keepLatest(jobs, ...entry);
  }
  await addDeadJobs(kafka, queue, idOrKey, jobs, options);
  return [...jobs.values()].toReversed();
}

/**
 * Returns the last 100 dead jobs, latest first, or those among all that have an id or key.
 *
 * @throws KafkaError
 */
export async function listDeadJobs(
  kafka: Kafka,
  group: string,
  options: ScanOptions,
  idOrKey?: string,
): Promise<FoundJob[]> {
  const queue = await findQueue(kafka, group, { signal: options.signal, timeout: options.timeout });
  const jobs: Jobs = new Map();
  await addDeadJobs(kafka, queue, idOrKey, jobs, options);
  return [...jobs.values()].toReversed();
}

export function hasIdOrKey({ key, headers }: RecordContent, idOrKey: string): boolean {
  const wanted = Buffer.from(idOrKey);
  const matches = (bytes: Uint8Array | null): boolean => bytes !== null && wanted.equals(bytes);
  return matches(key) || headers.some(([name, value]) => name === JOB_ID_HEADER && matches(value));
}

async function findById(
  kafka: Kafka,
  { group, kind }: QueueLayout,
  id: string,
): Promise<FoundJob | undefined> {
  if (kind !== 'queue' || Buffer.byteLength(id) > MAX_JOB_ID_BYTES) return undefined;
  await using queue = JobQueue.operate(kafka, group);
  const job = await queue.jobs.get(id).catch(ignoreUnsupported);
  if (job === undefined) return undefined;
  const { state, attempts, errors } = job;
  const timeMs = job.dueAt ?? job.finishedAt ?? job.addedAt;
  return { id, key: null, state, attempts, lastError: errors.at(-1) ?? null, timeMs, value: null };
}

/** Returns a function that derives the state of a record from the group's current progress. */
async function readStates({ admin }: Kafka, queue: QueueLayout, call: CallOptions) {
  const [starts] = await admin.shareGroups.offsets([queue.group], call);
  const backlog = await admin.shareGroups
    .backlog(queue.group, dueTopics(queue), call)
    .catch(ignoreUnsupported);
  return ({ topic, partition, offset }: Position): FoundJob['state'] => {
    const isHere = (each: TopicPartition): boolean => each.topic === topic && each.partition === partition;
    if (offset < (starts!.value?.find(isHere)?.startOffset ?? 0)) return 'finished';
    const counts = backlog?.find(isHere);
    if (counts === undefined || offset >= (counts.firstWaitingOffset ?? Infinity)) return 'waiting';
    return counts.running === 0 ? 'finished' : 'delivered';
  };
}

async function addDeadJobs(
  kafka: Kafka,
  queue: QueueLayout,
  idOrKey: string | undefined,
  jobs: Jobs,
  options: ScanOptions,
): Promise<void> {
  const claims = new Map<string, JobClaim>();
  await scanTopic(kafka, queue.deadLetterTopic, options, (record, at) => {
    const content = toContent(record);
    if (idOrKey !== undefined && !hasIdOrKey(content, idOrKey)) return;
    const origin = findOrigin(content);
    const [position, job] = toJob(queue.group, content, origin ?? at, 'dead', record.timestamp);
    const headers = LazyHeaders.of(content.headers);
    const count = Number(headers.text('moldau.dlt.attempts') ?? headers.text('__dlq.errors.delivery.count'));
    const attempts = Number.isSafeInteger(count) ? count : null;
    keepLatest(jobs, position, { ...job, attempts, lastError: origin?.reason ?? null });
    const claim = readDeadJob(queue.group, content, record.timestamp);
    if (claim !== undefined) keepLatest(claims, position, claim);
  });
  for (const { record } of (await findRetriedJobs(kafka, queue.group, [...claims.values()])) ?? [])
    jobs.delete(record);
}

function toJob(
  group: string,
  content: RecordContent,
  at: Position,
  state: FoundJob['state'],
  timeMs: number,
): [position: string, FoundJob] {
  const read = { ...at, timestamp: timeMs, headers: LazyHeaders.of(content.headers) };
  const isRetry = [retryTopic(group), scheduleTopicOf(retryTopic(group))].includes(at.topic);
  const { record, attempts, lastError } = isRetry
    ? restoreRetry(read)
    : { record: read, attempts: 0, lastError: undefined };
  const text = (bytes: Uint8Array | null = null) =>
    bytes && Buffer.from(bytes.subarray(0, MAX_TEXT_BYTES)).toString();
  const id = text(content.headers.findLast(([name]) => name === JOB_ID_HEADER)?.[1]);
  return [
    `${record.topic}/${record.partition}/${record.offset}`,
    {
      id,
      key: text(content.key),
      state,
      attempts,
      lastError: lastError?.slice(0, MAX_TEXT_BYTES) ?? null,
      timeMs,
      value: text(content.value),
    },
  ];
}

function keepLatest<Value>(map: Map<string, Value>, key: string, value: Value): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > MAX_JOBS) map.delete(map.keys().next().value!);
}

function ignoreUnsupported(error: unknown): undefined {
  if (error instanceof KafkaError && error.code === 'UNSUPPORTED_BY_BROKER') return undefined;
  throw error;
}
