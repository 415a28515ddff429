// Exponential backoff with ±20% jitter, so that clients do not all retry at the same moment (KIP-144,
// KIP-580).

import type { Random } from '@moldau/runtime';

export interface BackoffLimits {
  /** Delay after the first failure, in ms. */
  readonly initial: number;
  /** Maximum delay before jitter, in ms. */
  readonly max: number;
}

/** Returns the delay in ms after `failures` consecutive failures (at least 1). */
export function backoff(limits: BackoffLimits, failures: number, random: Random): number {
  const doubled = limits.initial * 2 ** Math.min(Math.max(failures - 1, 0), 30);
  return Math.min(limits.max, doubled) * (0.8 + random.integer(401) / 1000);
}
