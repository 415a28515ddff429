// Finds the records that a destination gets again because a takeover has returned to an abandoned history.
//
//   history A   ───────┬──────────────┬──────   generation 0, and generation 2 after the return
//   history B          └───────       ^ the last batch that generation 0 has read
//
// Invariant: records count as returned only if the log has that batch. Leader epochs can repeat, so they only
// lead to a warning.

import type { LogPosition, LogReader } from '@moldau/client/service';
import { firstGeneration, isReturn, type Lineage } from '@moldau/protocol/records/generations';

/**
 * Adds the records after the position that the destination has, or may have, from an earlier generation.
 *
 * @throws the error of `log`
 */
export async function addReturns<History extends Lineage & { readonly position: LogPosition }>(
  history: History,
  log: LogReader,
): Promise<History> {
  const { position, branches, losses = [], repeated } = history;
  const first = hasLeftTopic(history, position) ? 0 : firstGeneration(history);
  const candidates = losses.filter(({ generation }) => generation >= first);
  const moves = [...(history.moves ?? [])];
  const known = moves.filter((move) => isReturn(move) && move.from >= firstGeneration(history));
  let start = Math.max(position.offset, ...known.map(({ end }) => end));
  const unmatched: { readonly end: number; readonly leaderEpoch: number }[] = [];
  for (const { generation, storedEnd, leaderEpoch, lastBatch } of candidates) {
    if (lastBatch === undefined) continue;
    const { nextOffset, crc } = lastBatch;
    const end = Math.min(storedEnd || Infinity, nextOffset);
    if (end <= start) continue;
    const batch = await log.batchAt(nextOffset - 1);
    // A compacted batch has no checksum.
    if (
      crc !== -1 &&
      batch?.crc === crc &&
      batch.nextOffset === nextOffset &&
      batch.leaderEpoch === leaderEpoch
    ) {
      moves.push({ from: branches.length, to: generation, start, end, shift: 0 });
      start = end;
    } else unmatched.push({ end, leaderEpoch });
  }
  const next = unmatched.length === 0 ? undefined : await log.batchAt(start);
  const doubtful = unmatched.filter(
    ({ leaderEpoch }) => next !== undefined && next.leaderEpoch <= leaderEpoch,
  );
  const end = Math.max(...doubtful.map((loss) => loss.end));
  if (end <= start) return { ...history, moves };
  return {
    ...history,
    moves,
    repeated: { start: Math.min(start, repeated?.start ?? start), end: Math.max(end, repeated?.end ?? end) },
  };
}

/** Returns whether the destination has moved on from this topic to a later one of the same name. */
export function hasLeftTopic({ predecessors = [] }: Lineage, { topicId }: LogPosition): boolean {
  return predecessors.some((predecessor) => predecessor.topicId === topicId);
}
