// Replaces a broker in all replica lists after it has been absent for `moldau.replica.replace.delay.ms`. This
// restores the number of live replicas.
//
// The delay keeps assignments stable across restarts. Every process runs a ReplicaHealer. The first one to
// commit its change wins, and the others then find nothing to change.
// Invariants:
// - A broker's absence is measured on the monotonic clock, from when this process first noticed the absence.
// - No timer runs while all replicas are present.
import type { Clock, Timer } from '@moldau/runtime';
import type { Logger } from '../../instrumentation/logger.ts';
import { MetadataError, type MetadataStore } from '../metadata-store.ts';
import { absentReplicas, replaceReplicas } from './broker-removal.ts';

const RETRY_MS = 5000;

export interface ReplicaHealerOptions {
  readonly metadata: MetadataStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly delayMs: number;
}

export class ReplicaHealer {
  readonly #options: ReplicaHealerOptions;
  readonly #unsubscribe: () => void;
  /** The monotonic time at which each absent broker becomes due for replacement, by broker ID. */
  #dueAtMs = new Map<number, number>();
  #timer: Timer | undefined;
  #closed = false;

  constructor(options: ReplicaHealerOptions) {
    this.#options = options;
    this.#unsubscribe = options.metadata.subscribe((image, previous) => {
      if (image.brokers !== previous.brokers) this.#onBrokersChanged();
    });
    this.#onBrokersChanged();
  }

  close(): void {
    this.#closed = true;
    this.#unsubscribe();
    this.#timer?.cancel();
  }

  #onBrokersChanged(): void {
    const { metadata, clock, delayMs } = this.#options;
    const dueAtMs = clock.monotonic() + delayMs;
    const absent = [...absentReplicas(metadata.image)];
    this.#dueAtMs = new Map(absent.map((id) => [id, this.#dueAtMs.get(id) ?? dueAtMs]));
    // Include brokers that are already overdue. An earlier run might have found no substitute for them, and a
    // substitute might have joined since.
    this.#scheduleAt(Math.min(...this.#dueAtMs.values()));
  }

  #scheduleAt(atMs: number): void {
    const { clock } = this.#options;
    this.#timer?.cancel();
    if (this.#closed || atMs === Infinity) return;
    this.#timer = clock.setTimer(Math.max(0, atMs - clock.monotonic()), () => void this.#heal());
  }

  async #heal(): Promise<void> {
    const { metadata, clock, logger } = this.#options;
    const nowMs = clock.monotonic();
    const timer = this.#timer;
    const brokerIds = [...this.#dueAtMs].filter(([, atMs]) => atMs <= nowMs).map(([id]) => id);
    let nextAtMs = Math.min(...[...this.#dueAtMs.values()].filter((atMs) => atMs > nowMs));
    try {
      const partitions = await metadata.propose((image) => {
        const changes = replaceReplicas(image, new Set(brokerIds));
        return { changes, response: changes.length };
      });
      if (partitions > 0)
        logger.info(
          { event: 'replicas.replaced', brokerIds, partitions },
          'absent brokers replaced as replicas',
        );
    } catch (err) {
      if (!(err instanceof MetadataError)) throw err;
      if (this.#closed) return;
      logger.warn({ event: 'replicas.replace_failed', err }, 'replacing absent replicas failed, will retry');
      nextAtMs = clock.monotonic() + RETRY_MS;
    }
    // If the brokers changed meanwhile, the next run is scheduled already.
    if (this.#timer === timer) this.#scheduleAt(nextAtMs);
  }
}
