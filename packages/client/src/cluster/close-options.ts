// The time limit for shutdown. Docker sends SIGKILL ten seconds after SIGTERM by default, so closing must
// finish before then.
//
// kafka.close() first closes the consumers, which get up to 7/8 of the timeout. The producers get the
// remaining time. The connections are closed last.
//
// Invariant: closing takes at most `timeout` ms, even if a step hangs.

import type { OptionRules } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';

export interface CloseOptions {
  /** Maximum time for the whole close, in ms. Default: the client's `closeTimeout` (8,000). */
  readonly timeout?: number | undefined;
}

export const CLOSE_RULES: OptionRules<CloseOptions> = { timeout: 'duration' };

/**
 * Waits at most `ms` for `work` to resolve or reject, and calls `onTimeout` if the time runs out. Never
 * rejects.
 */
export function waitAtMost(
  clock: Clock,
  ms: number,
  work: Promise<unknown>,
  onTimeout: () => void = () => {},
): Promise<void> {
  return new Promise<void>((resolve) => {
    const timer = clock.setTimer(Math.max(0, ms), () => {
      onTimeout();
      resolve();
    });
    work
      .catch(() => {})
      .finally(() => {
        timer.cancel();
        resolve();
      });
  });
}
