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

// Exponential retry backoff with ±20% jitter (KIP-580).

const JITTER = 0.2;
const STEPS = 1 << 16;

/** Returns the delay in ms. `failures` counts the failures before the current one. */
export function retryDelay(
  failures: number,
  backoff: { readonly initial: number; readonly max: number },
  random: Random,
): number {
  const delay = Math.min(backoff.max, backoff.initial * 2 ** Math.min(failures, 30));
  return delay * (1 - JITTER + (2 * JITTER * random.integer(STEPS)) / STEPS);
}
