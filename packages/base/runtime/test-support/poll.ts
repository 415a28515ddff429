// Polls for a condition in real time, for state that offers no event to wait for.
//
// Invariants:
// - A timeout is a time without progress. See progress-deadline.ts.
// - The condition is checked at least once, and once more after the timeout has elapsed.
// - An expired wait is a timeout in the sense of `isTimeout` only with `awaitsReadiness`.
import { setTimeout as delay } from 'node:timers/promises';
import { ProgressDeadline } from './progress-deadline.ts';
import { isTimeout, TimeoutError } from './timeout-error.ts';

/** It is reached only on failure, and must suffice on an overloaded machine. `npm test` sets its own. */
const EVENTUALLY_TIMEOUT_MS = Number(process.env['MOLDAU_POLL_TIMEOUT_MS'] ?? 120_000);
const MAX_BACKOFF_MS = 1000;

export interface PollOptions {
  /** The longest time without progress. Default: no timeout, which leaves a hang to the test's own. */
  readonly timeoutMs?: number;
  /** The delay between checks. Default: 10. */
  readonly intervalMs?: number;
  /** A new value is progress. Default: the `message` of `waitUntil`, or the last error of `eventually`. */
  readonly progress?: () => string | number;
}

export interface RetryOptions extends PollOptions {
  /** The wait is for a process or a service to start, and not for data. It expires with a TimeoutError. */
  readonly awaitsReadiness?: boolean;
}

export interface WaitOptions extends RetryOptions {
  /** Returns the message of the timeout error. Default: the source text of the check. */
  readonly message?: () => string;
}

/** Returns undefined or false while the condition does not hold. An error ends the wait. */
type Check<T> = () => T | undefined | false | Promise<T | undefined | false>;

/** Resolves to the first result of `check` other than undefined or false, or to undefined on timeout. */
export async function poll<T>(check: Check<T>, options: PollOptions = {}): Promise<T | undefined> {
  const { timeoutMs = Infinity, intervalMs = 10, progress } = options;
  const deadline = new ProgressDeadline(timeoutMs, progress);
  for (let isLast = false; ; isLast = deadline.hasExpired()) {
    const result = await check();
    if (result !== undefined && result !== false) return result;
    if (isLast) return undefined;
    await delay(intervalMs);
  }
}

/** Like `poll`, but rejects on timeout. */
export async function waitUntil<T>(check: Check<T>, options: WaitOptions = {}): Promise<T> {
  const { message, awaitsReadiness = false } = options;
  const result = await poll(check, { ...(message && { progress: message }), ...options });
  if (result !== undefined) return result;
  const text = message?.() ?? `no progress for ${options.timeoutMs} ms: ${String(check)}`;
  throw awaitsReadiness ? new TimeoutError(text) : new Error(text);
}

/** Retries `attempt` until it does not throw. Rejects with its last error on timeout (default: 120 s). */
export async function eventually<T>(attempt: () => Promise<T>, options: RetryOptions = {}): Promise<T> {
  let lastError: unknown;
  const check = async (): Promise<{ value: T } | undefined> => {
    const startMs = performance.now();
    try {
      return { value: await attempt() };
    } catch (error) {
      lastError = error;
      // An attempt that starts a program would otherwise occupy a core for the whole wait.
      await delay(Math.min(performance.now() - startMs, MAX_BACKOFF_MS));
      return undefined;
    }
  };
  const progress = (): string => String(lastError);
  const result = await poll(check, {
    timeoutMs: EVENTUALLY_TIMEOUT_MS,
    intervalMs: 50,
    progress,
    ...options,
  });
  if (result !== undefined) return result.value;
  if (options.awaitsReadiness) throw new TimeoutError(`not ready: ${progress()}`, { cause: lastError });
  // The earlier attempts may have found wrong data.
  throw isTimeout(lastError) ? new Error(`no attempt has succeeded. The last: ${progress()}`) : lastError;
}
