// Concurrency helpers for the storage layer.

/** Runs async tasks one at a time, in FIFO order. A failed task does not block the next. */
export class Mutex {
  #last: Promise<unknown> = Promise.resolve();

  run<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work, work);
    this.#last = result.catch(() => {});
    return result;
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

/**
 * Runs `work` for each item, in order, with at most `concurrency` calls in progress. Rejects with the first
 * error.
 */
export async function forEachConcurrent<Item>(
  items: Iterable<Item>,
  concurrency: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const remaining = items[Symbol.iterator]();
  const worker = async (): Promise<void> => {
    for (let next = remaining.next(); next.done !== true; next = remaining.next()) await work(next.value);
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}
