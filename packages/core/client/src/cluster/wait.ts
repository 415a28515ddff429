// Cancellable waits: for a promise with a deadline, or for a fixed delay. A wait ends early if the caller's
// signal is aborted or the client closes.
//
// Invariant: no timer or signal listener remains after a wait has settled.

import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { abortedError, clientError, type KafkaError, UnreachableError } from '../errors/kafka-error.ts';

export interface WaitOptions {
  readonly clock: Clock;
  /** The monotonic time at which the wait times out, in ms. */
  readonly deadline: number;
  /** Creates the error to throw at the deadline. */
  readonly timeoutError: () => KafkaError;
  readonly signal: AbortSignal | undefined;
  /** Aborted when the client closes. */
  readonly closed: AbortSignal;
  /** Name of the operation for error messages, such as `Metadata`. */
  readonly operation: string;
}

/**
 * Waits for `promise` until the deadline.
 *
 * @throws the promise's error, the error from `timeoutError`, or KafkaError ABORTED or CLOSED
 */
export function waitFor<T>(promise: Promise<T>, options: WaitOptions): Promise<T> {
  const { clock, deadline, timeoutError, signal, closed, operation } = options;
  if (signal?.aborted === true) {
    // The result is no longer awaited, so suppress an unhandled rejection.
    promise.catch(() => {});
    return Promise.reject(abortedError(signal, operation));
  }
  return new Promise((resolve, reject) => {
    const finish = (settle: () => void): void => {
      timer.cancel();
      signal?.removeEventListener('abort', onAbort);
      closed.removeEventListener('abort', onClosed);
      settle();
    };
    const onAbort = (): void => finish(() => reject(abortedError(signal!, operation)));
    const onClosed = (): void => finish(() => reject(closedError()));
    const timer = clock.setTimer(Math.max(0, deadline - clock.monotonic()), () =>
      finish(() => reject(timeoutError())),
    );
    signal?.addEventListener('abort', onAbort, { once: true });
    closed.addEventListener('abort', onClosed, { once: true });
    promise.then(
      (value) => finish(() => resolve(value)),
      (error) => finish(() => reject(error)),
    );
  });
}

/**
 * Runs `work` for at most `timeout` ms, if a timeout is given. `work` gets a signal that is aborted when the
 * time is up or the caller's signal is aborted.
 *
 * @throws the error of `work`, or KafkaError TIMED_OUT, ABORTED or CLOSED
 */
export async function withTimeout<T>(
  context: { readonly clock: Clock; readonly closed: AbortSignal },
  { signal, timeout }: { readonly signal?: AbortSignal | undefined; readonly timeout?: number | undefined },
  operation: string,
  work: (signal: AbortSignal | undefined) => Promise<T>,
): Promise<T> {
  if (timeout === undefined) return await work(signal);
  if (!(timeout >= 0))
    throw clientError('INVALID_ARGUMENT', `\`timeout\` must be a non-negative number, got ${timeout}`);
  if (signal?.aborted === true) throw abortedError(signal, operation);
  const { clock, closed } = context;
  const cancel = new AbortController();
  const timeoutError = (): KafkaError =>
    clientError('TIMED_OUT', `${operation} did not complete within ${timeout} ms`, { retriable: true });
  try {
    const deadline = clock.monotonic() + timeout;
    return await waitFor(work(cancel.signal), { clock, deadline, timeoutError, signal, closed, operation });
  } finally {
    cancel.abort();
  }
}

export function closedError(): KafkaError {
  return clientError('CLOSED', 'the client is closed');
}

/** Creates the TIMED_OUT error for an unreachable cluster, with the last connection error as its cause. */
export function unreachableError(ms: number, lastError: KafkaError | undefined, topic?: string): KafkaError {
  const reason = lastError === undefined ? '' : `; the last attempt failed with ${lastError.message}`;
  const message = `the cluster could not be reached within ${ms} ms${reason}`;
  return new UnreachableError(message, ms, { topic, cause: lastError });
}

/**
 * Resolves after `delay` ms.
 *
 * @throws KafkaError ABORTED if `signal` is aborted, or CLOSED if the client closes
 */
export async function cancellableSleep(
  context: { readonly clock: Clock; readonly closed?: AbortSignal },
  delay: number,
  signal: AbortSignal | undefined,
  operation: string,
): Promise<void> {
  await sleep(context.clock, delay, signal, context.closed);
  if (signal?.aborted === true) throw abortedError(signal, operation);
  if (context.closed?.aborted === true) throw closedError();
}
