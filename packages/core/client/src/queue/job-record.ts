// The names and the record format of a queue. The queue Q consists of:
//
//   Q.high, Q, Q.low    the jobs of each priority
//   the share group Q   its workers, with the usual topics `_retries.Q` and `dlq.Q`
//   Q.ids               the states of the jobs that have ids
//
// A job is an ordinary record. Its options are text headers, so that any Kafka client can set them:
//
//   moldau.job.id        the job's id
//   moldau.job.window    for how many ms after this job was added another job with its id is a duplicate
//   moldau.job.retry     JSON with `attempts` and `backoff`, which replace those of the worker
//   moldau.job.token     set only if the job was registered in `Q.ids` with this token
//
// Invariant: a job without options has no headers of the queue.

import { inspect } from 'node:util';
import type { OptionRules } from '@moldau/primitives';
import {
  COMMAND_KEY_PREFIX,
  IDS_TOPIC_SUFFIX,
  JOB_ID_HEADER,
  JOB_TOKEN_HEADER,
  JOB_WINDOW_HEADER,
  type JobOperation,
  MAX_JOB_ID_BYTES,
  type NewJob,
} from '@moldau/protocol/records/job';
import { MAX_SCHEDULE_MS } from '@moldau/protocol/records/schedule';
import { RETRY_RULES, type RetryOptions, RetryPolicy } from '../consumer/run/retry-policy.ts';
import { checkOptions } from '../errors/check-options.ts';
import { clientError } from '../errors/kafka-error.ts';
import type { Headers, HeadersToSend, HeaderValue, ScheduleOptions } from '../record.ts';

/** From the highest to the lowest. */
export const PRIORITIES = ['high', 'normal', 'low'] as const;
export const JOB_RETRY_HEADER = 'moldau.job.retry';
const NO_JITTER = { integer: () => 0 };

export type Priority = (typeof PRIORITIES)[number];

/** The options of one job. Durations are in milliseconds. */
export interface JobOptions extends Omit<ScheduleOptions, 'scheduleId'> {
  /**
   * Identifies the job, in at most 256 bytes. Until the job has finished, another job with this id is a
   * duplicate and does not run. Only a job with an id can be looked up, awaited or canceled.
   */
  readonly id?: string | undefined;
  /** For how long after it was added the job has duplicates even if it has finished. Default: 0. */
  readonly deduplicateFor?: number | undefined;
  /** Workers take the jobs of a higher priority first. Default: `normal`. */
  readonly priority?: Priority | undefined;
  /** Replaces these parts of the worker's `retry` option. */
  readonly retry?: {
    readonly attempts?: number;
    readonly backoff?: RetryOptions['backoff'] | readonly number[];
  };
  /** The queue's own headers are not copied, so a handler can pass on those of its job. */
  readonly headers?: HeadersToSend;
}

/** A job as a producer sends it. */
export interface JobRecord<V> extends ScheduleOptions {
  readonly value: V;
  readonly key: Uint8Array | null;
  readonly headers: (readonly [string, HeaderValue])[];
}

export const JOB_RULES: OptionRules<JobOptions> = {
  id: true,
  deduplicateFor: 'duration',
  priority: true,
  retry: { attempts: true, backoff: RETRY_RULES.backoff },
  headers: 'opaque',
  delay: 'duration',
  deliverAt: true,
};

/**
 * Returns the record of a job, for the topic `jobTopic(queue, options.priority)`.
 *
 * @throws KafkaError INVALID_ARGUMENT
 */
export function jobRecord<V>(value: V, options: JobOptions): JobRecord<V> {
  checkOptions('add()', options, JOB_RULES);
  const { id, deduplicateFor, retry, delay, deliverAt } = options;
  const headers = toPairs(options.headers ?? []).filter(([name]) => !name.startsWith('moldau.job.'));
  if (id !== undefined) headers.push([JOB_ID_HEADER, checkJobId(id)]);
  if (deduplicateFor !== undefined) {
    if (id === undefined || !Number.isSafeInteger(deduplicateFor))
      throw clientError('INVALID_ARGUMENT', '`deduplicateFor` requires an `id`, and must be an integer');
    headers.push([JOB_WINDOW_HEADER, String(deduplicateFor)]);
  }
  const due = Number(delay ?? deliverAt ?? 0);
  if (!(due >= 0 && due <= MAX_SCHEDULE_MS))
    throw clientError(
      'INVALID_ARGUMENT',
      `\`delay\` or \`deliverAt\` is invalid: ${inspect(delay ?? deliverAt)}`,
    );
  if (retry !== undefined) headers.push([JOB_RETRY_HEADER, encodeRetry(retry)]);
  return { value, key: id === undefined ? null : Buffer.from(id), headers, delay, deliverAt };
}

/** @throws KafkaError INVALID_ARGUMENT if the priority is unknown */
export function jobTopic(queue: string, priority: Priority = 'normal'): string {
  if (PRIORITIES.includes(priority)) return priority === 'normal' ? queue : `${queue}.${priority}`;
  throw clientError('INVALID_ARGUMENT', `priority must be high, normal or low, got ${inspect(priority)}`);
}

/** Returns the topics of all priorities. */
export function jobTopicsOf(queue: string): string[] {
  return PRIORITIES.map((priority) => jobTopic(queue, priority));
}

/** @throws KafkaError INVALID_ARGUMENT */
export function checkJobId(id: string): string {
  if (typeof id === 'string' && id !== '' && id.isWellFormed() && Buffer.byteLength(id) <= MAX_JOB_ID_BYTES)
    return id;
  const got = inspect(id, { maxStringLength: 100 });
  throw clientError(
    'INVALID_ARGUMENT',
    `a job id must be a string of 1 to ${MAX_JOB_ID_BYTES} bytes, got ${got}`,
  );
}

export function idsTopic(queue: string): string {
  return queue + IDS_TOPIC_SUFFIX;
}

export function priorityOf(queue: string, topic: string): Priority {
  return PRIORITIES.find((priority) => jobTopic(queue, priority) === topic) ?? 'normal';
}

/** Returns what the broker stores about a new job. */
export function newJob(queue: string, id: string, options: JobOptions, token: string): NewJob {
  const { priority, deduplicateFor, delay, deliverAt } = options;
  const dueAt = deliverAt === undefined ? undefined : Number(deliverAt);
  return { id, token, topic: jobTopic(queue, priority), window: deduplicateFor, delay, dueAt };
}

/** Returns the record of a job that was registered with `token`, which also names its schedule. */
export function withToken<V>(record: JobRecord<V>, token: string): JobRecord<V> {
  const scheduleId = (record.delay ?? record.deliverAt) === undefined ? undefined : token;
  return { ...record, headers: [...record.headers, [JOB_TOKEN_HEADER, token]], scheduleId };
}

/** Returns a record for `Q.ids`. The command that adds a job must precede the job in one transaction. */
export function commandRecord(operation: JobOperation & { readonly token: string }): {
  key: string;
  value: string;
} {
  return { key: COMMAND_KEY_PREFIX + operation.token, value: JSON.stringify(operation) };
}

/** Returns undefined if the job has no retry options, or if they are invalid. */
export function readRetry(headers: Headers): RetryOptions | undefined {
  const json = headers.text(JOB_RETRY_HEADER);
  if (json === undefined) return undefined;
  try {
    const retry = JSON.parse(json) as RetryOptions;
    jobRecord(null, { retry });
    return retry;
  } catch {
    return undefined;
  }
}

function encodeRetry(retry: NonNullable<JobOptions['retry']>): string {
  // The constructor validates the options.
  void new RetryPolicy(retry as RetryOptions, NO_JITTER);
  return JSON.stringify(retry, (_, value: unknown) => (value === Infinity ? Number.MAX_SAFE_INTEGER : value));
}

function toPairs(headers: HeadersToSend): (readonly [string, HeaderValue])[] {
  if (Symbol.iterator in headers) return [...headers];
  return Object.entries(headers).flatMap(([name, values]) =>
    [values].flat().map((value) => [name, value] as const),
  );
}
