// Tracks gaps in progress. Reports the longest time between two marks of the same key (such as a partition)
// since the last `reset`.

interface Pause {
  readonly key: string;
  readonly ms: number;
}

const NONE: Pause = { key: 'nothing', ms: 0 };

export class PauseTracker {
  readonly #last = new Map<string, number>();
  #longest = NONE;

  /** Number of keys that have been marked. */
  get size(): number {
    return this.#last.size;
  }

  /** Records progress. Reports from several processes may arrive out of order. */
  mark(key: string, time: number): void {
    const last = this.#last.get(key);
    if (last !== undefined && last >= time) return;
    if (last !== undefined) this.#consider({ key, ms: time - last });
    this.#last.set(key, time);
  }

  /** Discards completed pauses. Pauses that are still in progress are kept. */
  reset(): void {
    this.#longest = NONE;
  }

  /** Returns the longest pause since `reset`, including pauses still in progress at `now`. */
  longest(now: number): Pause {
    for (const [key, last] of this.#last) this.#consider({ key, ms: now - last });
    return this.#longest;
  }

  /** Returns the keys that have made no progress since `time`. */
  idleSince(time: number): string[] {
    return [...this.#last].filter(([, last]) => last < time).map(([key]) => key);
  }

  #consider(pause: Pause): void {
    if (pause.ms > this.#longest.ms) this.#longest = pause;
  }
}
