// Allocates connection keys to the consumers, group members and state readers of one client. Requests with
// different keys use different connections to a broker. Fetch and JoinGroup are long polls, so they would
// block each other on a shared connection.
//
// Invariants:
// - A key is leased to at most one of them at a time.
// - Released keys are reused, so the number of keys never exceeds the peak number of concurrent leases of
//   each kind.

import type { Cluster, DedicatedConnectionKey } from './cluster.ts';
import { processWide } from './process-wide.ts';

const keysInUse = processWide('connection-keys', () => new WeakMap<Cluster, Set<DedicatedConnectionKey>>());

export interface ConnectionKeyLease {
  readonly key: DedicatedConnectionKey;
  release(): void;
}

export function acquireConnectionKey(
  cluster: Cluster,
  kind: 'fetch' | 'group' | 'state',
): ConnectionKeyLease {
  let keys = keysInUse.get(cluster);
  if (keys === undefined) keysInUse.set(cluster, (keys = new Set()));
  let index = 0;
  while (keys.has(`${kind} ${index}`)) index++;
  const key: DedicatedConnectionKey = `${kind} ${index}`;
  keys.add(key);
  return { key, release: () => keys.delete(key) };
}
