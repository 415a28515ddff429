// Exponential retry backoff with ±20% jitter (KIP-580).

import type { Random } from '@moldau/runtime';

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
