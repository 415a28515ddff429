// The header of a record that a failover has lost, and that "moldau standby replay" has written again. A sink
// can have stored the original before the failover, and recognizes it by this header.
//
//     moldau.replay.of: TOPIC PARTITION OFFSET LEADER_EPOCH BRANCH_OFFSET LAST_LEADER_EPOCH
//
// A record that was lost several times has one header for each loss, oldest first.
//
// Invariant: a header counts only in the partition that it names, because applications forward headers.

export const REPLAY_HEADER = 'moldau.replay.of';
const MAX_HEADER_BYTES = 320;

interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** The position of a record in a lost history of the same partition. */
export interface LostPosition {
  readonly offset: number;
  readonly leaderEpoch: number;
  /** The first offset at which that history differs from the one that has replaced it. */
  readonly branchOffset: number;
  /** The last leader epoch of that history. Two histories can be lost at the same offsets. */
  readonly lastLeaderEpoch: number;
}

export function replayHeader(lost: TopicPartition & LostPosition): [name: string, value: Uint8Array] {
  const text = `${lost.offset} ${lost.leaderEpoch} ${lost.branchOffset} ${lost.lastLeaderEpoch}`;
  return [REPLAY_HEADER, new TextEncoder().encode(`${lost.topic} ${lost.partition} ${text}`)];
}

/** Ignores an invalid header. */
export function findLostPositions(
  { topic, partition }: TopicPartition,
  headers: Iterable<readonly [string, Uint8Array | null]>,
): LostPosition[] {
  const positions: LostPosition[] = [];
  for (const [name, value] of headers) {
    if (name !== REPLAY_HEADER || value === null || value.length > MAX_HEADER_BYTES) continue;
    const match = /^(\S+ \d+) (\d{1,15}) (\d{1,10}) (\d{1,15}) (\d{1,10})$/.exec(
      new TextDecoder().decode(value),
    );
    if (match?.[1] === `${topic} ${partition}`)
      positions.push({
        offset: Number(match[2]),
        leaderEpoch: Number(match[3]),
        branchOffset: Number(match[4]),
        lastLeaderEpoch: Number(match[5]),
      });
  }
  return positions;
}
