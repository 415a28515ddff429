// Aligns the periodic requests of a process's idle share consumers. Waking up costs more CPU time than a
// request does, in the client and in the broker.

/** A timer can fire a little early, which must not cause a second request. */
const EARLY_MS = 5;

/** Returns the delay until the next multiple of `periodMs` on the monotonic clock. */
export function alignedDelay(nowMs: number, periodMs: number): number {
  if (periodMs <= EARLY_MS) return periodMs;
  return Math.min(periodMs, Math.ceil(periodMs + EARLY_MS - ((nowMs + EARLY_MS) % periodMs)));
}
