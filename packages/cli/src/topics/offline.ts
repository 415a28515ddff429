// Identifies offline partitions. Commands skip them, because the client would retry requests for them until
// it times out.

interface PartitionState {
  readonly leader: number;
  readonly offline: readonly number[];
}

/** Returns true if the partition has a leader, but the leader's replica is offline. */
export function isOffline({ leader, offline }: PartitionState): boolean {
  return leader >= 0 && offline.includes(leader);
}
