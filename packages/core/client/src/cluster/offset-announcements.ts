// Notifies the consumers of this process of the offsets that a transaction is about to commit.
//
// A consumer repeats unchanged offsets so that they do not expire. Kafka has no conditional commit, so a
// repeated commit that arrives after a transaction's would undo it. The producer may belong to another client
// than the consumer, and may know only the group's id, so the two meet here.
//
//   producer ──announceOffsets──> listeners of the group ──> stop renewing these partitions
//            <──── resolves when none of their renewals is in flight ────┘
//            ──TxnOffsetCommit──>
//
// Invariant: nothing is stored for a group that has no listener.

import type { TopicPartition } from '../record.ts';
import type { Cluster } from './cluster.ts';
import { processWide } from './process-wide.ts';

/** Returns a promise if the transaction must wait for a renewal. The promise never rejects. */
type Listener = (partitions: readonly TopicPartition[]) => Promise<unknown> | undefined;

/** The listeners of each process, by group id. */
const processes = processWide('offset-listeners', () => new WeakMap<object, Map<string, Set<Listener>>>());

/** Returns a promise if the offsets may only be sent once it has resolved. */
export function announceOffsets(
  { processKey }: Pick<Cluster, 'processKey'>,
  groupId: string,
  partitions: readonly TopicPartition[],
): Promise<unknown> | undefined {
  const listeners = processes.get(processKey)?.get(groupId) ?? [];
  const renewals = [...listeners].flatMap((listener) => listener(partitions) ?? []);
  return renewals.length === 0 ? undefined : Promise.all(renewals);
}

/** Calls `listener` for each announcement of the group's offsets, until the returned function is called. */
export function onOffsetsAnnounced(
  { processKey }: Pick<Cluster, 'processKey'>,
  groupId: string,
  listener: Listener,
): () => void {
  const groups = processes.get(processKey) ?? new Map<string, Set<Listener>>();
  const listeners = groups.get(groupId) ?? new Set<Listener>();
  processes.set(processKey, groups.set(groupId, listeners.add(listener)));
  return () => {
    if (listeners.delete(listener) && listeners.size === 0) groups.delete(groupId);
  };
}
