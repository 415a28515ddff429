// Tracks gaps in progress. Reports the longest time between two marks of the same key (such as a partition)
// since the last `reset`.

export interface Pause {
  readonly what: string;
  readonly ms: number;
}

const NONE: Pause = { what: 'nothing', ms: 0 };

export class Pauses {
  readonly #last = new Map<string, number>();
  #longest = NONE;

  /** Number of keys that have been marked. */
  get size(): number {
    return this.#last.size;
  }

  /** Records progress. Reports from several processes may arrive out of order. */
  mark(what: string, time: number): void {
    const last = this.#last.get(what);
    if (last !== undefined && last >= time) return;
    if (last !== undefined) this.#take({ what, ms: time - last });
    this.#last.set(what, time);
  }

  /** Discards completed pauses. Pauses that are still in progress are kept. */
  begin(): void {
    this.#longest = NONE;
  }

  /** Returns the longest pause since `reset`, including pauses still in progress at `now`. */
  longest(now: number): Pause {
    for (const [what, last] of this.#last) this.#take({ what, ms: now - last });
    return this.#longest;
  }

  /** Returns the keys that have made no progress since `time`. */
  silentSince(time: number): string[] {
    return [...this.#last].filter(([, last]) => last < time).map(([what]) => what);
  }

  #take(pause: Pause): void {
    if (pause.ms > this.#longest.ms) this.#longest = pause;
  }
}
