// Computes how long a released record waits before it is delivered again (KIP-1395).
//
// Invariant: the delay never exceeds the configured maximum, even with jitter.
import { backoff, type JitterSource } from '@moldau/primitives';
import type { ShareGroupConfig } from '../config/definitions/group-configs.ts';

/** Returns the delay in ms after delivery number `deliveryCount`, or 0 if the group has no backoff. */
export function releaseBackoff(
  { mode, initialMs, maxMs }: ShareGroupConfig['releaseBackoff'],
  deliveryCount: number,
  random: JitterSource,
): number {
  if (mode === 'off') return 0;
  const policy = { initial: initialMs, max: maxMs, factor: mode === 'fixed' ? 1 : 2, jitter: 0.2 };
  return Math.min(maxMs, backoff(policy, deliveryCount, random));
}
