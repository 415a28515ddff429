// Detects log truncation from an OffsetForLeaderEpoch response (KIP-320).
//
//   consumed     epoch 3 up to offset 50            position 50, epoch 3
//   new leader   epoch 3 ends at 40, then epoch 5   offsets 40 to 49 were removed: truncated to 40

import type { EpochEnd } from './leader-epochs.ts';

/**
 * `keep`: the position is valid. `truncated`: records from `offset` onward were removed. `unknown`: the
 * leader does not know the epoch.
 */
export type TruncationResult =
  | { readonly kind: 'keep' }
  | { readonly kind: 'truncated'; readonly offset: number; readonly epoch: number }
  | { readonly kind: 'unknown' };

export function detectTruncation(position: number, offsetEpoch: number, end: EpochEnd): TruncationResult {
  if (end.endOffset < 0 || end.leaderEpoch < 0) return { kind: 'unknown' };
  if (end.endOffset < position || end.leaderEpoch < offsetEpoch) {
    return { kind: 'truncated', offset: Math.min(end.endOffset, position), epoch: end.leaderEpoch };
  }
  return { kind: 'keep' };
}
