// Waits for PostgreSQL or object storage during startup. After a power failure, brokers often start before
// the database does. Exiting instead could make a service manager stop restarting the broker.
import type { Clock } from '@moldau/runtime';
import type { Logger } from './telemetry/logger.ts';

const PATIENCE_MS = 60_000;
const PAUSE_MS = 1000;

/**
 * Retries `work` while it fails with the code UNAVAILABLE.
 *
 * @throws any other error, or the last error after the timeout
 */
export async function waitForService<Result>(
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  work: () => Promise<Result>,
): Promise<Result> {
  const end = clock.monotonic() + PATIENCE_MS;
  for (let told = false; ; told = true) {
    try {
      return await work();
    } catch (error) {
      if ((error as { code?: unknown }).code !== 'UNAVAILABLE' || clock.monotonic() >= end) throw error;
      if (!told) logger.warn({ event: 'process.waiting_for_service', err: error }, 'startup is waiting for an unavailable service');
    }
    await new Promise<void>((resolve) => clock.setTimer(PAUSE_MS, resolve));
  }
}
