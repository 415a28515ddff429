// Waits for conditions instead of fixed delays. State owners notify on every change, and waiters then
// re-check their condition. A timeout error reports what was awaited and the progress so far.

/** Default timeout for one wait. It is generous because it is reached only on failure. */
export const PATIENCE_MS = 120_000;

export class DeadlineError extends Error {
  override readonly name = 'DeadlineError';
}

/** Notifies `until` of changes to some state. */
export class Changing {
  readonly #watchers = new Set<() => void>();
  #failure: Error | undefined;

  /** Call after every change. */
  changed(): void {
    for (const look of this.#watchers) look();
  }

  /** Signals that no more changes will occur. Waiters whose condition is still false are rejected. */
  fail(failure: Error): void {
    this.#failure ??= failure;
    this.changed();
  }

  get failure(): Error | undefined {
    return this.#failure;
  }

  watch(look: () => void): void {
    this.#watchers.add(look);
  }

  unwatch(look: () => void): void {
    this.#watchers.delete(look);
  }
}

/**
 * Resolves once `condition` is true, re-checking it whenever one of the `notifiers` changes. Rejects if a
 * notifier fails or `deadlineMs` elapses. The error includes `description` and the result of `progress`.
 */
export function until(
  things: readonly Changing[],
  what: string,
  condition: () => boolean,
  progress: () => string = () => '',
  deadlineMs: number = PATIENCE_MS,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const settle = (error?: Error): void => {
      clearTimeout(timer);
      for (const thing of things) thing.unwatch(look);
      if (error === undefined) resolve();
      else reject(error);
    };
    const look = (): void => {
      if (condition()) return settle();
      const failure = things.find((thing) => thing.failure !== undefined)?.failure;
      if (failure !== undefined) {
        settle(new Error(`${what}: ${failure.message} ${progress()}`.trim(), { cause: failure }));
      }
    };
    const timer = setTimeout(() => {
      settle(new DeadlineError(`${what}: timed out after ${deadlineMs / 1000} s. ${progress()}`.trim()));
    }, deadlineMs);
    for (const thing of things) thing.watch(look);
    look();
  });
}

/**
 * Repeats `query` until `condition` accepts its result. Errors are retried. Use it for state that can only be
 * polled, such as a new topic's partition count. There is no delay between attempts, because each takes a
 * round trip.
 */
export async function askUntil<T>(
  what: string,
  ask: () => Promise<T>,
  condition: (answer: T) => boolean,
  deadlineMs: number = PATIENCE_MS,
): Promise<T> {
  const end = performance.now() + deadlineMs;
  for (;;) {
    let last: string;
    try {
      const answer = await ask();
      if (condition(answer)) return answer;
      last = JSON.stringify(answer);
    } catch (error) {
      last = error instanceof Error ? error.message : String(error);
    }
    if (performance.now() > end) {
      throw new DeadlineError(`${what}: timed out after ${deadlineMs / 1000} s; last result: ${last}`);
    }
  }
}
