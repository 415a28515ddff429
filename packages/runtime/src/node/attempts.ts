// Retries object storage requests, with a timeout for each attempt.
//
//   attempt --timeout or UNAVAILABLE--> wait 0-100 ms --> attempt --> wait 0-200 ms --> ... --> last error
//
// The backoff has full jitter, so that requests that failed together do not retry together.

import type { Clock } from '../clock.ts';
import { ObjectStoreError } from '../object-store.ts';
import type { Random } from '../random.ts';

const INITIAL_BACKOFF_MS = 100;

export interface RetryOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** The prefix of the error message, for example `Cannot read a`. */
  readonly action: string;
  /** The maximum number of attempts. Use 1 for a request that must not be repeated. */
  readonly maxAttempts: number;
  /** The timeout of each attempt. */
  readonly timeoutMs: number;
}

/**
 * Runs `work` until it succeeds, fails with a permanent error or runs out of attempts.
 *
 * @param work performs one attempt. It should stop soon after the signal is aborted, but is not awaited then.
 * @throws ObjectStoreError from the last attempt
 */
export async function withRetries<T>(
  options: RetryOptions,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { clock, random, maxAttempts } = options;
  for (let attemptNumber = 1; ; attemptNumber++) {
    try {
      return await withTimeout(options, work);
    } catch (error) {
      const shouldRetry = error instanceof ObjectStoreError && error.code === 'UNAVAILABLE' && attemptNumber < maxAttempts;
      if (!shouldRetry) throw error;
    }
    await new Promise<void>((resolve) => {
      clock.setTimer(random.integer(INITIAL_BACKOFF_MS * 2 ** (attemptNumber - 1) + 1), resolve);
    });
  }
}

function withTimeout<T>(
  { clock, action, timeoutMs }: RetryOptions,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const controller = new AbortController();
    const timer = clock.setTimer(timeoutMs, () => {
      reject(new ObjectStoreError('UNAVAILABLE', `${action}: no response within ${timeoutMs} ms`));
      controller.abort();
    });
    work(controller.signal)
      .finally(() => timer.cancel())
      .then(resolve, reject);
  });
}
