// Caches the results of a check on recursive schemas. A check that reaches itself assumes that it succeeds.
// That is sound, because each cycle descends into a smaller value (see schema-node.ts).
//
// Invariant: if a check fails after its success was assumed, the successes found since its start are
// discarded.

export class RecursiveMemo<Result> {
  readonly #success: Result;
  readonly #results = new Map<string, Result>();
  /** The checks in progress, and whether the success of each has been assumed. */
  readonly #active = new Map<string, boolean>();
  readonly #successes: string[] = [];

  /** @param success the result of a check that succeeds. Results are compared with `===`. */
  constructor(success: Result) {
    this.#success = success;
  }

  get(key: string, check: () => Result): Result {
    const known = this.#results.get(key);
    if (known !== undefined) return known;
    if (this.#active.has(key)) {
      this.#active.set(key, true);
      return this.#success;
    }
    this.#active.set(key, false);
    const earlierSuccesses = this.#successes.length;
    const result = check();
    if (result === this.#success) this.#successes.push(key);
    else if (this.#active.get(key) === true)
      for (const doubtful of this.#successes.splice(earlierSuccesses)) this.#results.delete(doubtful);
    this.#active.delete(key);
    this.#results.set(key, result);
    return result;
  }
}
