const MAX_AHEAD = 8;

/**
 * Prefetches the next few partitions of a fetch while one is being read. Partitions are read sequentially,
 * because each gets the bytes that the earlier ones left. Without prefetching, each would cost a round trip
 * to object storage. It iterates over the partitions at most once.
 */
export class UpcomingReads<Target> {
  readonly #targets: Iterator<Target>;
  readonly #announce: (target: Target) => void;
  #passed = 0;

  constructor(targets: Iterable<Target>, announce: (target: Target) => void) {
    this.#targets = targets[Symbol.iterator]();
    this.#announce = announce;
  }

  /**
   * Call this when starting to read the partition at `position` (1-based).
   *
   * @param fitting how many more partitions would fit in the response if each were full
   */
  reading(number: number, fitting: number): void {
    const last = number + Math.min(MAX_AHEAD, Math.floor(fitting));
    while (this.#passed < last) {
      const next = this.#targets.next();
      if (next.done === true) return;
      this.#passed += 1;
      if (this.#passed > number) this.#announce(next.value);
    }
  }
}
