// Allocates dedicated connection keys to the consumers and group members of one client. Fetch and JoinGroup
// are long polls, so they would block each other on a shared connection.
//
// Invariants:
// - A key has at most one holder at a time.
// - Released numbers are reused, so the number of keys never exceeds the peak number of holders.

import type { Cluster, NumberedLane } from './cluster.ts';

const taken = new WeakMap<Cluster, Set<NumberedLane>>();

export interface TakenLane {
  readonly name: NumberedLane;
  release(): void;
}

export function takeLane(cluster: Cluster, kind: 'fetch' | 'group'): TakenLane {
  let names = taken.get(cluster);
  if (names === undefined) taken.set(cluster, (names = new Set()));
  let number = 0;
  while (names.has(`${kind} ${number}`)) number++;
  const name: NumberedLane = `${kind} ${number}`;
  names.add(name);
  return { name, release: () => names.delete(name) };
}
