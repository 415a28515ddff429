// Walks the graph of a topology against the flow of its records.

import type { Node, Receiver } from './node.ts';

/** Returns the nodes of the same subtopology whose records flow into `nodes`. */
export function ancestorsOf(nodes: readonly Receiver[]): Node[] {
  return reach(
    nodes.flatMap(({ parents }) => parents),
    ({ parents }) => parents,
  );
}

/** Returns `first`, and all that `next` leads to. */
export function reach<T>(first: readonly T[], next: (item: T) => readonly T[]): T[] {
  const found = new Set(first);
  for (const item of found) for (const each of next(item)) found.add(each);
  return [...found];
}
