// A cancellable delay on an injected clock.
//
// Invariants: no timer or signal listener remains after the delay has ended.

/** The part of the runtime's `Clock` that `sleep` needs. */
export interface TimerSource {
  setTimer(delayMs: number, callback: () => void): { cancel(): void };
}

/** Resolves after `ms`, or as soon as one of the signals is aborted. Never rejects. */
export function sleep(
  clock: TimerSource,
  ms: number,
  ...signals: (AbortSignal | undefined)[]
): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      for (const signal of signals) signal?.removeEventListener('abort', end);
      resolve();
    };
    const timer = clock.setTimer(ms, signals.length === 0 ? resolve : end);
    for (const signal of signals) signal?.addEventListener('abort', end);
    if (signals.some((signal) => signal?.aborted === true)) end();
  });
}
