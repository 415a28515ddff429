// Limits how many async tasks run at a time.
//
// Invariants: tasks start in FIFO order. A failed task releases its mutex.

const SETTLED = Promise.resolve();

/** Runs async tasks one at a time. It is not reentrant: a task must not wait for a later task. */
export class Mutex {
  #last: Promise<unknown> = SETTLED;

  run<T>(work: () => T | Promise<T>): Promise<T> {
    const result = this.#last.then(() => work());
    this.#last = result.catch(() => {});
    return result;
  }

  /** Resolves when the tasks queued so far have succeeded or failed. */
  idle(): Promise<unknown> {
    return this.#last;
  }

  /** Waits for the lock. Resolves to a function that releases it. */
  acquire(): Promise<() => void> {
    return new Promise((resolve) => {
      void this.run(
        () =>
          new Promise<void>((release) => {
            resolve(release);
          }),
      );
    });
  }
}

/** One mutex per key. A key uses memory only while it has tasks. */
export class KeyedMutex<Key> {
  readonly #mutexes = new Map<Key, Mutex>();

  run<T>(key: Key, work: () => T | Promise<T>): Promise<T> {
    const mutex = this.#mutexes.get(key) ?? new Mutex();
    this.#mutexes.set(key, mutex);
    const result = mutex.run(work);
    const idle = mutex.idle();
    void idle.then(() => mutex.idle() === idle && this.#mutexes.delete(key));
    return result;
  }

  /** The keys that have a running or queued task. */
  keys(): Iterable<Key> {
    return this.#mutexes.keys();
  }

  /** Resolves when the tasks queued so far for `key`, or for all keys, have succeeded or failed. */
  async idle(key?: Key): Promise<void> {
    if (key !== undefined) await this.#mutexes.get(key)?.idle();
    else await Promise.all([...this.#mutexes.values()].map((mutex) => mutex.idle()));
  }
}

/**
 * Calls `work` for each item, with at most `concurrency` calls in progress. The calls start in the order of
 * the items. After a failure it starts no further call, and rejects with the first error once the running
 * calls have ended. The caller can then release a lock or close a file that those calls use.
 */
export async function forEachConcurrent<Item>(
  items: Iterable<Item>,
  concurrency: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const remaining = items[Symbol.iterator]();
  const errors: unknown[] = [];
  const worker = async (): Promise<void> => {
    try {
      while (errors.length === 0) {
        const next = remaining.next();
        if (next.done === true) return;
        await work(next.value);
      }
    } catch (error) {
      errors.push(error);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
  if (errors.length > 0) throw errors[0];
}
