// The fields of the source's position that tell a replica whether the topics are a state of the database.
// They are text, because Kafka Connect allows only flat offsets.
//
// Invariant: a position without these fields, or with malformed ones, marks no boundaries.

import type { SourceOffset, TableDifference } from '@moldau/connect/toolkit';

/** Why the topics are not a state of the database. Each text completes the sentence "The source ...". */
export const OBSTACLES = {
  check: 'has not ruled out a migration yet',
  copy: 'is copying or repairing tables',
  replay: 'has not caught up since its start',
  transaction: 'has published only a part of a transaction',
  values: 'has read large values that can be newer than their changes',
} as const;

export type Obstacle = keyof typeof OBSTACLES;

export interface BoundaryState {
  /** Empty at a boundary. A later release can have others. */
  readonly obstacles: readonly string[];
  readonly timeMs: number;
  readonly heldTopics: readonly string[];
  readonly differences: readonly TableDifference[];
}

export function toBoundaryFields({
  obstacles,
  timeMs,
  heldTopics,
  differences,
}: BoundaryState): SourceOffset {
  return {
    moldau_obstacles: obstacles.join(),
    moldau_commit_ms: Math.floor(timeMs),
    ...(heldTopics.length > 0 && { moldau_held: heldTopics.join() }),
    ...(differences.length > 0 && {
      moldau_differs: differences.map(({ topic, sinceMs }) => `${topic}:${Math.floor(sinceMs)}`).join(),
    }),
  };
}

export function parseBoundaryFields(position: SourceOffset | undefined): BoundaryState | undefined {
  const { moldau_obstacles: obstacles, moldau_commit_ms: timeMs } = position ?? {};
  if (typeof obstacles !== 'string' || typeof timeMs !== 'number') return undefined;
  return {
    obstacles: toList(obstacles),
    timeMs,
    heldTopics: toList(position!['moldau_held']),
    differences: toList(position!['moldau_differs']).map((text) => {
      const [topic, sinceMs] = text.split(':');
      return { topic: topic!, sinceMs: new Date(Number(sinceMs)).getTime() || 0 };
    }),
  };
}

/** A topic's name has neither a comma nor a colon. */
function toList(text: unknown): string[] {
  return typeof text === 'string' && text !== '' ? text.split(',') : [];
}
