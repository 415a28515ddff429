// Logs once when lease renewal starts to fail, and once when it works again.
import type { ClusterOptions } from './cluster.ts';

export class LeaseOutageLogger {
  readonly #options: Pick<ClusterOptions, 'clock' | 'logger'>;
  /** When the outage began, in monotonic time. */
  #since: number | undefined;

  constructor(options: Pick<ClusterOptions, 'clock' | 'logger'>) {
    this.#options = options;
  }

  onFailure(error: unknown): void {
    if (this.#since !== undefined) return;
    const { clock, logger } = this.#options;
    this.#since = clock.monotonic();
    logger.error(
      { event: 'cluster.lease_renewal_failed', err: error },
      'lease renewal in PostgreSQL failed, will retry',
    );
  }

  onSuccess(): void {
    if (this.#since === undefined) return;
    const { clock, logger } = this.#options;
    const ms = Math.round(clock.monotonic() - this.#since);
    this.#since = undefined;
    logger.info({ event: 'cluster.lease_renewed', ms }, 'lease renewal works again');
  }
}
