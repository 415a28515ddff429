// Identifies offline partitions. Commands that query offsets skip these partitions, because the client would
// retry the requests until the call times out.

interface PartitionState {
  readonly leader: number;
  readonly offline: readonly number[];
}

/** Returns true if the partition has a leader, but the leader's replica is offline. */
export function isOffline({ leader, offline }: PartitionState): boolean {
  return leader >= 0 && offline.includes(leader);
}
