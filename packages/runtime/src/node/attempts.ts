// Retries object storage requests, with a timeout for each attempt.
//
//   attempt --timeout or UNAVAILABLE--> wait 0-100 ms --> attempt --> wait 0-200 ms --> ... --> last error
//
// The backoff has full jitter, so that requests that failed together do not retry together.

import type { Clock } from '../clock.ts';
import { ObjectStoreError } from '../object-store.ts';
import type { Random } from '../random.ts';

const FIRST_PAUSE_MS = 100;

export interface AttemptLimits {
  readonly clock: Clock;
  readonly random: Random;
  /** The prefix of the error message, for example `Cannot read a`. */
  readonly action: string;
  /** The maximum number of attempts. Use 1 for a request that must not be repeated. */
  readonly attempts: number;
  /** The timeout of each attempt. */
  readonly timeLimitMs: number;
}

/**
 * Runs `work` until it succeeds, fails with a permanent error or runs out of attempts.
 *
 * @param work performs one attempt. It should stop soon after the signal is aborted, but is not awaited then.
 * @throws ObjectStoreError from the last attempt
 */
export async function attempt<T>(
  limits: AttemptLimits,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { clock, random, attempts } = limits;
  for (let number = 1; ; number++) {
    try {
      return await inTime(limits, work);
    } catch (error) {
      const again = error instanceof ObjectStoreError && error.code === 'UNAVAILABLE' && number < attempts;
      if (!again) throw error;
    }
    await new Promise<void>((resolve) => {
      clock.setTimer(random.integer(FIRST_PAUSE_MS * 2 ** (number - 1) + 1), resolve);
    });
  }
}

function inTime<T>(
  { clock, action, timeLimitMs }: AttemptLimits,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const controller = new AbortController();
    const timer = clock.setTimer(timeLimitMs, () => {
      reject(new ObjectStoreError('UNAVAILABLE', `${action}: no response within ${timeLimitMs} ms`));
      controller.abort();
    });
    work(controller.signal)
      .finally(() => timer.cancel())
      .then(resolve, reject);
  });
}
