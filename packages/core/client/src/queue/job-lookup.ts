// Finds a job by its id: its state in the broker, and the record of a dead job in the dead-letter topic.

import { JOB_ID_HEADER, JOB_TOKEN_HEADER, type StoredJob } from '@moldau/protocol/records/job';
import type { Cluster } from '../cluster/cluster.ts';
import { cancellableSleep } from '../cluster/wait.ts';
import { defaultDeadLetterTopic } from '../consumer/retry-topic.ts';
import { checkOptions } from '../errors/check-options.ts';
import { clientError } from '../errors/kafka-error.ts';
import { withAbort } from '../errors/with-abort.ts';
import { recordsOf } from '../service/partition-cursor.ts';
import { StateReader } from '../service/state-reader.ts';
import { type JobRecord, type Priority, priorityOf } from './job-record.ts';

const MIN_POLL_MS = 5;
const MAX_POLL_MS = 500;
const DEAD_LETTER_HEADER = /^(moldau\.(dlt|retry)|__dlq\.errors)\./;

/** What is known about a job with an id. Times are in ms since the Unix epoch, by the broker's clock. */
export interface JobInfo<R = unknown> {
  readonly id: string;
  /** A job is also `delayed` while it waits for a retry. */
  readonly state: 'waiting' | 'delayed' | 'running' | 'completed' | 'dead' | 'canceled';
  readonly priority: Priority;
  /** The number of attempts that have started. */
  readonly attempts: number;
  /** The messages of the last five errors, oldest first. */
  readonly errors: readonly string[];
  readonly progress: unknown;
  readonly result: R | undefined;
  /** Why the result of a completed job was not stored, if it was not. */
  readonly resultError: string | undefined;
  readonly addedAt: number;
  /** When a `delayed` job is due. */
  readonly dueAt: number | undefined;
  readonly finishedAt: number | undefined;
}

export interface WaitOptions {
  /** In ms. Default: no limit. */
  readonly timeout?: number;
  readonly signal?: AbortSignal;
}

export function toJobInfo<R>(queue: string, id: string, job: StoredJob): JobInfo<R> {
  const { attempts, errors = [], resultError, addedAt, dueAt, finishedAt } = job;
  const parse = (json: string | undefined): unknown => (json === undefined ? undefined : JSON.parse(json));
  const state = dueAt === undefined ? job.state : 'delayed';
  const values = { progress: parse(job.progress), result: parse(job.result) as R | undefined, resultError };
  return {
    id,
    state,
    priority: priorityOf(queue, job.topic),
    attempts,
    errors,
    ...values,
    addedAt,
    dueAt,
    finishedAt,
  };
}

/** Polls a job until it has finished, and returns its result. */
export async function waitForJob<R>(
  cluster: Cluster,
  id: string,
  get: () => Promise<JobInfo<R> | undefined>,
  options: WaitOptions,
): Promise<R> {
  checkOptions('wait()', options, { timeout: 'duration', signal: true });
  const { timeout = Infinity } = options;
  const expired = new AbortController();
  const timer = timeout === Infinity ? undefined : cluster.clock.setTimer(timeout, () => expired.abort());
  const signal = AbortSignal.any([expired.signal, options.signal ?? expired.signal]);
  try {
    for (let pauseMs = MIN_POLL_MS; ; pauseMs = Math.min(MAX_POLL_MS, pauseMs * 1.5)) {
      const job = await withAbort(get(), signal, 'wait');
      if (job === undefined) throw clientError('JOB_NOT_FOUND', `the queue has no job with the id ${id}`);
      if (job.finishedAt !== undefined) return resultOf(job);
      await cancellableSleep(cluster, pauseMs, signal, 'wait');
    }
  } catch (error) {
    throw expired.signal.aborted
      ? clientError('TIMED_OUT', `the job ${id} did not finish within ${timeout} ms`)
      : error;
  } finally {
    timer?.cancel();
  }
}

/**
 * Reads the queue's dead letters, and returns the original record of the latest one with this id and token.
 *
 * @throws KafkaError JOB_NOT_FOUND if there is none, or if it is incomplete
 */
export async function findDeadJob(
  cluster: Cluster,
  queue: string,
  id: string,
  token = '',
): Promise<JobRecord<Uint8Array | null>> {
  const topic = defaultDeadLetterTopic(queue);
  const partitions = (await cluster.topics([topic], { allowMissing: true })).get(topic)?.partitions ?? [];
  const wanted = Object.entries({ [JOB_ID_HEADER]: id, [JOB_TOKEN_HEADER]: token }).map(
    ([name, value]) => [Buffer.from(name), Buffer.from(value)] as const,
  );
  let found: JobRecord<Uint8Array | null> | undefined;
  const reader = new StateReader(cluster, {
    topic,
    partitions: partitions.map(({ partition }) => partition),
    signal: cluster.closed,
    apply(batch) {
      for (const record of recordsOf(batch)) {
        if (!wanted.every(([name, value]) => value.equals(record.findHeader(name) ?? new Uint8Array())))
          continue;
        found = {
          key: record.key,
          value: record.value,
          headers: record.headers.map(({ key, value }) => [key, value]),
        };
      }
    },
  });
  if (partitions.length > 0) await reader.readToEnd('last-stable');
  if (found === undefined || found.headers.some(([key]) => key === 'moldau.dlt.dropped'))
    throw clientError('JOB_NOT_FOUND', `there is no complete dead letter of the job ${id}`, {
      topic,
      hint: 'Add the job again.',
    });
  return {
    ...found,
    headers: found.headers.filter(([key]) => !DEAD_LETTER_HEADER.test(key) && key !== JOB_TOKEN_HEADER),
  };
}

function resultOf<R>({ id, state, errors, result, resultError }: JobInfo<R>): R {
  if (state === 'dead') throw clientError('JOB_DEAD', `the job ${id} is dead: ${errors.at(-1)}`);
  if (state === 'canceled') throw clientError('JOB_CANCELED', `the job ${id} was canceled`);
  if (resultError === undefined) return result as R;
  throw clientError(
    'SERIALIZATION_FAILED',
    `the job ${id} has completed, but its result was not stored: ${resultError}`,
  );
}
