// Notices that a replica has resumed so late that compaction can have removed unread tombstones. The
// warning stays until the sink is reset, because its commits remember it.

import type { Kafka, Logger, TopicPartition } from '@moldau/client';
import { canMissTombstones } from '@moldau/client/service';
import { RetriableError } from '../../api/connector.ts';
import { errorMessage } from '../../toolkit/retry.ts';
import type { OffsetCommitter } from '../offset-committer.ts';
import { describeSince } from '../rounds/round-warnings.ts';

interface MissedDeletesOptions {
  readonly kafka: Kafka;
  readonly group: string;
  readonly committer: Pick<OffsetCommitter, 'trackDifference' | 'trackStartTime'>;
  readonly logger: Logger;
}

/**
 * Returns a warning for the status, if the destination can keep deleted rows.
 *
 * @throws RetriableError
 */
export async function findMissedDeletes(
  { kafka, group, committer, logger }: MissedDeletesOptions,
  { topic, partition }: TopicPartition,
  signal: AbortSignal,
): Promise<string | undefined> {
  let sinceMs: number | undefined;
  try {
    const [commit] = await kafka.admin.groups.committed(group, {
      partitions: [{ topic, partition }],
      signal,
    });
    const place = { topic, partition, offset: commit?.offset ?? 0 };
    const startedAtMs = committer.trackStartTime(place, commit?.metadata);
    const nowMs = kafka.cluster.clock.now();
    const isLate = await canMissTombstones(kafka, place, { nowMs, startedAtMs, signal });
    sinceMs = committer.trackDifference(place, commit?.metadata ?? '', isLate);
    if (isLate)
      logger.warn(
        { event: 'sink.deletes_missed', ...place },
        'compaction can have removed unread tombstones',
      );
  } catch (cause) {
    throw new RetriableError(errorMessage(cause), { cause });
  }
  if (sinceMs === undefined) return undefined;
  return (
    `The destination can keep deleted rows, because compaction can have removed tombstones of ${topic} ` +
    `that the sink had not read. ${describeSince(sinceMs)} Empty the destination, and reset the sink's offsets.`
  );
}
