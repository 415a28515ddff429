// Waits for conditions instead of fixed delays. State owners notify on every change, and waiters then
// re-check their condition. An expired wait reports what was awaited and the progress so far.
//
// Invariant: a wait expires after a time without progress. See ProgressDeadline.
import { eventually, ProgressDeadline } from '@moldau/runtime/test-support';

/** The default time without progress. It is generous because it is reached only on failure. */
export const DEFAULT_TIMEOUT_MS = 120_000;
const DEADLINE_CHECK_INTERVAL_MS = 1000;

/** A wait for data has expired. Unlike a TimeoutError, this can mean a loss, so its case is not repeated. */
export class DeadlineError extends Error {
  override readonly name = 'DeadlineError';
}

/** Notifies `until` of changes to some state. */
export class ChangeNotifier {
  readonly #watchers = new Set<() => void>();
  #failure: Error | undefined;

  /** Call after every change. */
  notify(): void {
    for (const listener of this.#watchers) listener();
  }

  /** Signals that no more changes will occur. Waiters whose condition is still false are rejected. */
  fail(failure: Error): void {
    this.#failure ??= failure;
    this.notify();
  }

  get failure(): Error | undefined {
    return this.#failure;
  }

  watch(listener: () => void): void {
    this.#watchers.add(listener);
  }

  unwatch(listener: () => void): void {
    this.#watchers.delete(listener);
  }
}

/**
 * Resolves once `condition` is true, re-checking it whenever one of the `notifiers` changes. Rejects if a
 * notifier fails, or if `progress` returns nothing new for `timeoutMs`. The error includes both texts.
 */
export function until(
  notifiers: readonly ChangeNotifier[],
  description: string,
  condition: () => boolean,
  progress: () => string = () => '',
  timeoutMs: number = DEFAULT_TIMEOUT_MS,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const settle = (error?: Error): void => {
      clearInterval(timer);
      for (const notifier of notifiers) notifier.unwatch(check);
      if (error === undefined) resolve();
      else reject(error);
    };
    const check = (): void => {
      if (condition()) return settle();
      const failure = notifiers.find((notifier) => notifier.failure !== undefined)?.failure;
      if (failure !== undefined) {
        settle(new Error(`${description}: ${failure.message} ${progress()}`.trim(), { cause: failure }));
      }
    };
    const deadline = new ProgressDeadline(timeoutMs, progress);
    const timer = setInterval(() => {
      if (!deadline.hasExpired()) return;
      settle(
        new DeadlineError(`${description}: no progress for ${timeoutMs / 1000} s. ${progress()}`.trim()),
      );
    }, DEADLINE_CHECK_INTERVAL_MS);
    for (const notifier of notifiers) notifier.watch(check);
    check();
  });
}

/**
 * Repeats `query` until `condition` accepts its result. Errors are retried. Use it for state that can only be
 * polled, such as a new topic's partition count. A new result or error is progress.
 */
export async function pollUntil<T>(
  description: string,
  query: () => Promise<T>,
  condition: (result: T) => boolean,
  timeoutMs: number = DEFAULT_TIMEOUT_MS,
): Promise<T> {
  const attempt = async (): Promise<T> => {
    const result = await query();
    if (!condition(result)) throw new Error(JSON.stringify(result));
    return result;
  };
  return await eventually(attempt, { timeoutMs }).catch((error: unknown) => {
    const last = error instanceof Error ? error.message : String(error);
    throw new DeadlineError(`${description}: no progress for ${timeoutMs / 1000} s; last result: ${last}`);
  });
}
