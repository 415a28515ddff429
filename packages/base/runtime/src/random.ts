// The Random interface. Randomness is injected so that a run can be replayed from its seed.

export interface Random {
  /**
   * Returns a uniformly distributed integer from 0 to `bound - 1`. `bound` must be an integer from 1 to 2^32.
   */
  integer(bound: number): number;
  /** Returns `count` uniformly distributed bytes. */
  bytes(count: number): Uint8Array;
}
