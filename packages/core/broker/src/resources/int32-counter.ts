// Advances the counters that the protocol encodes as int32 and that are only compared for equality.

import { MAX_INT32 } from '@moldau/protocol';

/**
 * Returns the next value. After 2^31 - 1 it returns 1, because 0 and negative values have special meanings.
 */
export function nextInt32(value: number): number {
  return value >= MAX_INT32 ? 1 : value + 1;
}
