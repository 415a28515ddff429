// Bounds the work of a validation or a comparison. A step is roughly one subschema applied to one value, or
// one character examined.
//
// Invariant: the count depends only on the inputs, so the outcome does not depend on the machine's load.

/** Arithmetic on a number that a double cannot hold takes up to this many steps. */
export const EXACT_ARITHMETIC_STEPS = 20;

export class StepBudget {
  readonly #limit: number;
  #used = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** @throws StepLimitError if the total exceeds the limit */
  spend(steps: number): void {
    this.#used += steps;
    if (this.#used > this.#limit) throw new StepLimitError(`it takes more than ${this.#limit} steps`);
  }
}

export class StepLimitError extends Error {
  override readonly name = 'StepLimitError';
}
