// Decides the order in which the libraries run in one cell (broker, size, load) of one round, and which
// library warms up the broker.
//
//   cell 0, round 1   a b c d    warmed by d
//   cell 1, round 1   b c d a    warmed by a
//   cell 0, round 2   b c d a    warmed by a
//
// A JVM broker gets faster as it compiles, which penalizes the first library. Each cell therefore starts with
// a discarded run, and the order rotates.
//
// Invariants: over as many rounds as there are libraries, each library has every position in every cell once.

export interface RunOrder<Library> {
  readonly order: readonly Library[];
  /**
   * The library that does the discarded run. It is the last in the order, so that no library runs twice in a
   * row.
   */
  readonly warmup: Library | undefined;
}

/** `cell` is zero-based and `round` is one-based. */
export function runOrder<Library>(
  libraries: readonly Library[],
  cell: number,
  round: number,
): RunOrder<Library> {
  const first = libraries.length === 0 ? 0 : (cell + round - 1) % libraries.length;
  const order = [...libraries.slice(first), ...libraries.slice(0, first)];
  return { order, warmup: order.at(-1) };
}
