// Waits for PostgreSQL or object storage during startup. After a power failure, brokers often start before
// the database does. If the broker exited instead of waiting, a service manager might stop restarting it
// after a few attempts.
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import type { Logger } from '../instrumentation/logger.ts';

const STARTUP_TIMEOUT_MS = 60_000;
const RETRY_INTERVAL_MS = 1000;

/**
 * Retries `work`, which must be idempotent, while it fails with the code UNAVAILABLE or OUTCOME_UNKNOWN, for
 * up to `STARTUP_TIMEOUT_MS`.
 *
 * @throws the error of `work`, if the error has another code or the timeout has passed
 */
export async function waitForService<Result>(
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  work: () => Promise<Result>,
): Promise<Result> {
  const deadlineMs = clock.monotonic() + STARTUP_TIMEOUT_MS;
  for (let logged = false; ; logged = true) {
    try {
      return await work();
    } catch (error) {
      const { code } = error as { code?: unknown };
      if ((code !== 'UNAVAILABLE' && code !== 'OUTCOME_UNKNOWN') || clock.monotonic() >= deadlineMs)
        throw error;
      if (!logged)
        logger.warn(
          { event: 'broker.waiting_for_service', err: error },
          'startup is waiting for an unavailable service',
        );
    }
    await sleep(clock, RETRY_INTERVAL_MS);
  }
}
