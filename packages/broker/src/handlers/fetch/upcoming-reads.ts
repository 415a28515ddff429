const MAX_PREFETCHED_PARTITIONS = 8;

/**
 * Prefetches the next few partitions of a fetch while one is being read. Partitions are read sequentially,
 * because each gets the bytes that the earlier ones left. Without prefetching, each would cost a round trip
 * to object storage. It iterates over the partitions at most once.
 */
export class PartitionPrefetcher<Target> {
  readonly #targets: Iterator<Target>;
  readonly #prefetch: (target: Target) => void;
  #visited = 0;

  constructor(targets: Iterable<Target>, prefetch: (target: Target) => void) {
    this.#targets = targets[Symbol.iterator]();
    this.#prefetch = prefetch;
  }

  /**
   * Call this when starting to read the partition at `position` (1-based).
   *
   * @param fitting how many more partitions would fit in the response if each were full
   */
  onRead(position: number, fitting: number): void {
    const last = position + Math.min(MAX_PREFETCHED_PARTITIONS, Math.floor(fitting));
    while (this.#visited < last) {
      const next = this.#targets.next();
      if (next.done === true) return;
      this.#visited += 1;
      if (this.#visited > position) this.#prefetch(next.value);
    }
  }
}
