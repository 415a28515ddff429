// Translates a destination's history when its topic was deleted, created again, and then undeleted.
//
//   undeleted log   [ deleted topic             ][ successor             ][ new records ...
//   destination     [ generation 0    ]          [ generation 1   ]
//                                     ^ the sink continues here, in generation 2
//
// Invariant: a record of the successor keeps its former generation and offset as its identity.

import type { Kafka, TopicPartition } from '@moldau/client';
import { AdminContext, describeDeletedTopics } from '@moldau/client/admin';
import { type LogPosition, type LogReader, openLogReader } from '@moldau/client/service';
import { uuidToString } from '@moldau/protocol';
import type { Junction } from '@moldau/protocol/messages/describe-deleted-topics';
import { firstGeneration, type Lineage } from '@moldau/protocol/records/generations';

export interface PartitionMerge extends Junction {
  readonly topicId: string;
  readonly successorId: string;
}

export interface SinkLog extends LogReader {
  /** Lists the undeletions that have appended a successor to the partition, oldest first. */
  listMerges?(): Promise<readonly PartitionMerge[]>;
}

export interface MergedHistory extends Lineage {
  readonly position: LogPosition;
}

export function openSinkLog(
  { cluster }: Kafka,
  { topic, partition }: TopicPartition,
  signal: AbortSignal,
): SinkLog {
  const listMerges = async (): Promise<PartitionMerge[]> => {
    const { undeleted } = await describeDeletedTopics(new AdminContext(cluster), topic, { signal });
    return (undeleted[0]?.merges ?? []).flatMap(({ topicId, successorId, junctions }) => {
      const junction = junctions[partition];
      if (junction === undefined) return [];
      return { ...junction, topicId: uuidToString(topicId), successorId: uuidToString(successorId) };
    });
  };
  return Object.assign(openLogReader(cluster, { topic, partition }, { signal }), { listMerges });
}

/** Returns the history unchanged unless its position is in the merge's successor. */
export function followMerge(history: MergedHistory, merge: PartitionMerge): MergedHistory {
  const { position, branches, predecessors = [], moves = [] } = history;
  const { topicId, successorId, recordsEnd, start, shift } = merge;
  if (position.topicId !== successorId) return history;
  const index = predecessors.findLastIndex((each) => each.topicId === topicId);
  const predecessor = predecessors[index];
  const from = predecessor === undefined ? firstGeneration(history) : predecessor.generation + 1;
  // A topic from the backup can lack its last records.
  const branch = Math.min(predecessor?.offset ?? 0, start);
  const end = Math.max(start, position.offset + shift);
  const earlierMoves = moves.map((move) =>
    move.from < from
      ? move
      : { ...move, start: move.start + shift, end: move.end + shift, shift: move.shift + shift },
  );
  return {
    position: { topicId, marks: [], offset: branch < recordsEnd ? branch : end },
    branches: [...branches, branch],
    predecessors: index < 0 ? predecessors : predecessors.slice(0, index),
    moves: [...earlierMoves, { from, to: branches.length, start, end, shift }],
  };
}
