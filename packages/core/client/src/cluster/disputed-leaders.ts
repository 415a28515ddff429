// Decides how long a cached leader outranks Metadata responses that name another leader with a lower epoch.
//
// Such a response usually comes from a broker that lags (KIP-320). But a cluster that was restored from a
// backup has lower epochs for good, and a client that kept its cached leader would never recover. That client
// keeps refreshing its metadata, because its requests fail.
//
// Invariant: a cached leader is given up only after frequent responses have all disputed it for DISPUTE_MS.
import type { Clock } from '@moldau/runtime';
import type { PartitionInfo } from './cluster.ts';

export const DISPUTE_MS = 60_000;
/** Longer than the default request timeout, and shorter than the interval of the periodic refresh. */
export const MAX_GAP_MS = 45_000;

export class DisputedLeaders {
  readonly #clock: Clock;
  /** A response that agrees with the cache replaces the key, which ends the dispute. */
  readonly #disputes = new WeakMap<PartitionInfo, { readonly firstMs: number; readonly lastMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a response that disputes the cached leader. Returns true if that leader is still preferred. */
  dispute(cached: PartitionInfo): boolean {
    const nowMs = this.#clock.monotonic();
    const previous = this.#disputes.get(cached);
    const firstMs =
      previous !== undefined && nowMs - previous.lastMs <= MAX_GAP_MS ? previous.firstMs : nowMs;
    this.#disputes.set(cached, { firstMs, lastMs: nowMs });
    return nowMs - firstMs < DISPUTE_MS;
  }
}
