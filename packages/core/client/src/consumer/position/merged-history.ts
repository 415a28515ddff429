// Translates a destination's history when its topic was deleted, created again, and then undeleted.
//
//   undeleted log   [ deleted topic             ][ successor             ][ new records ...
//   destination     [ generation 0    ]          [ generation 1   ]
//                                     ^ the sink continues here, in generation 2
//
// Invariant: a record of the successor keeps its former generation and offset as its identity.

import type { Junction } from '@moldau/protocol/messages/describe-deleted-topics';
import { firstGeneration, type Lineage } from '@moldau/protocol/records/generations';
import type { LogPosition } from './log-position.ts';

/** Where an undeletion has appended a partition of the topic `successorId` to the topic `topicId`. */
export interface PartitionMerge extends Junction {
  readonly partition: number;
  readonly topicId: string;
  readonly successorId: string;
}

export interface MergedHistory extends Lineage {
  readonly position: LogPosition;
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
