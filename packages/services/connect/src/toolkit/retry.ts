// Retries an operation with exponential backoff while the destination is unavailable.
//
// Invariant: only a RetriableError is retried. Any other error could be a bug, and retrying it would stall
// the task while its status looks healthy.

import { KafkaError } from '@moldau/client';
import { SupervisedLoop } from '@moldau/client/service';
import { sleep } from '@moldau/primitives';
import type { Clock, Random } from '@moldau/runtime';
import {
  ConnectorFailure,
  RetriableError,
  type RetryPolicy,
  RewindError,
  type SinkContext,
} from '../api/connector.ts';
import { BlockedError } from './blocked-error.ts';
import { NotOwnerError } from './not-owner-error.ts';

export interface RetryOptions extends RetryPolicy {
  readonly clock: Clock;
  readonly random: Random;
  /** How long to retry, in ms. -1 means indefinitely. */
  readonly timeoutMs: number;
  /** Maximum backoff, in ms. */
  readonly maxBackoffMs: number;
  /** If true, a BlockedError is thrown instead of being retried. */
  readonly setsAside?: boolean | undefined;
  /** Called before each backoff. */
  readonly onFailure: (error: unknown, backoffMs: number) => void;
  /** Called when an attempt succeeds after a failure. */
  readonly onRecovery: () => void;
}

const INITIAL_BACKOFF_MS = 100;
const TAKEOVER_POLL_MS = 2000;

/**
 * Calls `attempt` until it succeeds. Any error other than a RetriableError is rethrown immediately.
 * A NotOwnerError renews the limits.
 *
 * @throws ConnectorFailure when errors.retry.timeout has expired, or after `maxRetries` retries
 * @throws the signal's reason when the signal is aborted
 */
export async function retry<T>(
  options: RetryOptions,
  signal: AbortSignal,
  attempt: () => Promise<T>,
): Promise<T> {
  const isOutage = (error: unknown) => error instanceof RetriableError && !(error instanceof NotOwnerError);
  for (let hasWaited = false; ; hasWaited = true)
    try {
      const result = await createRetryLoop(options, signal, isOutage).retry(attempt);
      if (hasWaited) options.onRecovery();
      return result;
    } catch (error) {
      if (signal.aborted || !(error instanceof NotOwnerError)) throw error;
      options.onFailure(error, TAKEOVER_POLL_MS);
      await sleep(options.clock, TAKEOVER_POLL_MS, signal);
    }
}

/**
 * Returns the loop of one operation. It gives up with a ConnectorFailure after `maxRetries` retries, or when
 * errors.retry.timeout has passed. Both count from this call, or from the last `reportProgress()`.
 */
export function createRetryLoop(
  options: RetryOptions,
  signal: AbortSignal,
  retryIf = (error: unknown): boolean => error instanceof RetriableError,
): SupervisedLoop {
  const { clock, random, timeoutMs, maxBackoffMs, initialBackoff, maxRetries = Infinity } = options;
  let startedAtMs = clock.monotonic();
  const loop = new SupervisedLoop({
    clock,
    random,
    signal,
    retryIf: (error) => retryIf(error) && !(options.setsAside === true && error instanceof BlockedError),
    backoff: {
      initial: initialBackoff ?? INITIAL_BACKOFF_MS,
      max: Math.max(initialBackoff ?? 0, maxBackoffMs),
    },
    beforeRetry: (error, delayMs, failures) => {
      if (failures > maxRetries)
        throw toFailure(error, `The configured limit of ${maxRetries} retries was reached.`);
      if (timeoutMs >= 0 && clock.monotonic() + delayMs > startedAtMs + timeoutMs)
        throw toFailure(error, `Retrying timed out after ${timeoutMs} ms (errors.retry.timeout).`);
      options.onFailure(error, delayMs);
    },
    onRecovered: options.onRecovery,
    onAttempt: (): void => {
      if (loop.failures === 0) startedAtMs = clock.monotonic();
    },
  });
  return loop;
}

function toFailure(cause: unknown, reason: string): ConnectorFailure {
  return new ConnectorFailure(`${asSentence(errorMessage(cause))} ${reason}`, { cause });
}

const UNAVAILABLE: ReadonlySet<string> = new Set(['TIMED_OUT', 'CONNECTION_FAILED', 'BUFFER_FULL']);

/** True if a call of the Kafka client failed because the cluster is unavailable. */
export function isRetriableKafkaError(error: unknown): boolean {
  return error instanceof KafkaError && (error.retriable || UNAVAILABLE.has(error.code));
}

/** True if the error says nothing about the config or the records, so that a later attempt can succeed. */
export function isTransient(error: unknown): error is Error {
  return error instanceof RetriableError || error instanceof RewindError || isRetriableKafkaError(error);
}

/**
 * True if repeating a call of the Kafka client would fail again, for example because an ACL denies it. Failed
 * authentication does not count, because it ends when a password has been rotated everywhere.
 */
export function isRejection(error: unknown): boolean {
  if (!(error instanceof KafkaError)) return error instanceof ConnectorFailure;
  return !isRetriableKafkaError(error) && !['SASL_AUTHENTICATION_FAILED', 'ABORTED'].includes(error.code);
}

/**
 * Returns the error's message. The message of the root cause is appended, unless the error's message already
 * contains it.
 */
export function errorMessage(error: unknown): string {
  // If a host has several addresses, Node reports a failed connection as an AggregateError with an empty
  // message.
  if (error instanceof AggregateError && error.message === '' && error.errors.length > 0)
    return errorMessage(error.errors[0]);
  if (!(error instanceof Error)) return String(error);
  let { cause } = error;
  while (cause instanceof Error && cause.cause instanceof Error) cause = cause.cause;
  const causeMessage = cause instanceof Error ? cause.message : '';
  // The comparison only avoids repeated text. The type of the error decides whether it is retried.
  return error.message.includes(causeMessage) ? error.message : `${error.message}: ${causeMessage}`;
}

/**
 * Appends a full stop, unless the text already ends like a sentence or an SQL statement.
 */
export function asSentence(text: string): string {
  return /[.!?;]$/.test(text) ? text : `${text}.`;
}

/**
 * Probes a destination when a sink starts, so that a wrong address or wrong credentials are logged
 * immediately. A RetriableError is not thrown, because the sink retries when it writes its first records.
 * Other errors are thrown. A dry run throws every error.
 */
export async function probeDestination(
  probe: () => Promise<unknown>,
  { logger, dryRun }: Pick<SinkContext<never>, 'logger' | 'dryRun'>,
): Promise<void> {
  try {
    await probe();
  } catch (error) {
    if (!(error instanceof RetriableError) || dryRun !== undefined) throw error;
    logger.info(
      { event: 'sink.destination_unavailable', reason: errorMessage(error) },
      'waiting for the destination to become available',
    );
  }
}
