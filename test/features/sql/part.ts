// The interface between the suite and its parts.

export interface Part {
  /** Starts what the part needs, and calls `test` for each case. */
  run(context: PartContext): Promise<void>;
}

export interface PartContext {
  readonly short: boolean;
  readonly seed: number;
  /** A scratch directory. */
  readonly directory: string;
  /** Runs one case, which fails if it throws. It can return a summary. */
  readonly test: (name: string, check: () => Promise<string | void>) => Promise<unknown>;
}
