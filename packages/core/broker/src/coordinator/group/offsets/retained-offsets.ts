// Keeps the committed offsets of a deleted topic for as long as the topic can be undeleted. They are ordinary
// offset records for the name `TOPIC:ID`, which no topic can have. No request returns them.
//
// Invariants:
// - An undeletion never moves a group past an unread record of a topic that it had consumed.
// - Restoring can be repeated after any prefix of its records has been stored.
import type { Junction } from '@moldau/protocol/messages/describe-deleted-topics';
import type { Undeletion } from '../../../metadata-image/deleted-topic.ts';
import type { CoordinatorRecord } from '../../runtime/coordinator-log.ts';
import { offsetRecord, offsetTombstone } from '../group-records.ts';
import { type CommittedOffsets, type OffsetAndMetadata, retainedName } from './committed-offsets.ts';

/** Returns the records that give each group its offsets in an undeleted topic. */
export function restoreOffsets(
  offsets: CommittedOffsets,
  name: string,
  { topicId, successorId, merges }: Undeletion,
  nowMs: number,
): CoordinatorRecord[] {
  const junctions = successorId === null ? [] : merges.at(-1)!.junctions;
  const ids = successorId === null ? [topicId] : [topicId, successorId];
  const records: CoordinatorRecord[] = [];
  for (const groupId of offsets.groupIds()) {
    // After a crash during the deletion, an offset still has the topic's name.
    const [earlier, later] = ids.map(
      (id) =>
        new Map([
          ...[...offsets.forTopic(groupId, name)].filter(([, offset]) => offset.topicId === id),
          ...offsets.forTopic(groupId, retainedName(name, id)),
        ]),
    );
    for (const partition of new Set([...earlier!.keys(), ...(later?.keys() ?? [])])) {
      const offset = joinOffsets(
        earlier!.get(partition),
        later?.get(partition),
        junctions[partition],
        earlier!.size > 0,
      );
      if (offset !== undefined)
        records.push(
          offsetRecord(groupId, name, partition, { ...offset, topicId, commitTimestampMs: nowMs }),
        );
    }
    for (const retained of ids.map((id) => retainedName(name, id)))
      for (const [partition] of offsets.forTopic(groupId, retained))
        records.push(offsetTombstone(groupId, retained, partition));
  }
  return records;
}

/** @param wasReader true if the group has an offset in any partition of the deleted topic */
function joinOffsets(
  earlier: OffsetAndMetadata | undefined,
  later: OffsetAndMetadata | undefined,
  junction: Junction | null | undefined,
  wasReader: boolean,
): OffsetAndMetadata | undefined {
  if (!junction) return earlier;
  const { recordsEnd, start, end, shift } = junction;
  // One offset cannot describe a gap, so such a group reads the successor's records again.
  if (earlier !== undefined && earlier.offset < recordsEnd) return earlier;
  if (later === undefined) return earlier;
  if (earlier === undefined && wasReader && recordsEnd > 0) return { ...later, offset: 0, leaderEpoch: -1 };
  // A consumer that has not noticed the deletion commits its old position to the successor.
  const offset = later.offset + shift > end ? start : Math.max(start, later.offset + shift);
  return { ...later, offset, leaderEpoch: -1 };
}
