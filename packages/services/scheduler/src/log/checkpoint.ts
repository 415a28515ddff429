// The scheduler's checkpoint for one schedule topic. It is the committed offset of the group SCHEDULER_GROUP,
// with JSON as its metadata. The CLI and the console show its counts. After a restart, its floor lets the
// scheduler skip the delivered schedules that compaction has not removed yet.
//
// Deleting the checkpoint loses nothing and repeats nothing. A forged floor is detected only by sampling, so
// only the scheduler may commit to the group. Moldau enforces that.

import type { Kafka } from '@moldau/client';
import { SCHEDULER_GROUP } from '@moldau/protocol/records/schedule';
import type { Floor } from './schedule-window.ts';

/** Kafka limits the metadata to 4,096 characters by default, and JSON can escape a character as six. */
const MAX_PROBLEM_LENGTH = 500;

export interface Checkpoint {
  readonly topicId: string;
  /** No schedule before the floor is pending. Its `endOffset` is the committed offset. */
  readonly floor: Floor;
  /** The number of pending schedules. It is an estimate unless `isExact` is true. */
  readonly pending: number;
  readonly isExact: boolean;
  readonly failed: number;
  /** Why the scheduler cannot deliver, or null. */
  readonly problem: string | null;
}

/**
 * Returns the checkpoints by schedule topic. Metadata that has another format is ignored.
 *
 * @throws KafkaError
 */
export async function readCheckpoints(
  { admin }: Pick<Kafka, 'admin'>,
  topics: readonly string[],
  signal?: AbortSignal,
): Promise<Map<string, Checkpoint>> {
  const checkpoints = new Map<string, Checkpoint>();
  if (topics.length === 0) return checkpoints;
  const partitions = topics.map((topic) => ({ topic, partition: 0 }));
  const committed = await admin.groups.committed(SCHEDULER_GROUP, { partitions, signal });
  for (const { topic, offset, metadata } of committed) {
    const checkpoint = parseCheckpoint(offset, metadata);
    if (checkpoint !== undefined) checkpoints.set(topic, checkpoint);
  }
  return checkpoints;
}

/** @throws KafkaError */
export async function writeCheckpoint(
  { admin }: Pick<Kafka, 'admin'>,
  topic: string,
  { floor, problem, ...rest }: Checkpoint,
  signal: AbortSignal,
): Promise<void> {
  const { dueMs, offset } = floor.point;
  const metadata = JSON.stringify({ ...rest, dueMs, offset, problem: problem?.slice(0, MAX_PROBLEM_LENGTH) });
  const offsets = [{ topic, partition: 0, offset: floor.endOffset, metadata }];
  (await admin.groups.alterOffsets(SCHEDULER_GROUP, offsets, { signal })).orThrow();
}

function parseCheckpoint(endOffset: number, metadata: string): Checkpoint | undefined {
  let fields: Record<string, unknown>;
  try {
    fields = Object(JSON.parse(metadata)) as Record<string, unknown>;
  } catch {
    return undefined;
  }
  const { topicId, dueMs, offset, pending, failed, isExact, problem } = fields;
  if (
    typeof topicId !== 'string' ||
    !isCount(dueMs) ||
    !isCount(offset) ||
    !isCount(pending) ||
    !isCount(failed)
  )
    return undefined;
  return {
    topicId,
    floor: { point: { dueMs, offset }, endOffset },
    pending,
    isExact: isExact === true,
    failed,
    problem: typeof problem === 'string' ? problem : null,
  };
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
