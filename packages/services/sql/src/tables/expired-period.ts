// Reports a query about a period that begins before the retained records, such as 30 days of a topic that
// keeps seven. The times of deleted records are unknown. A partition counts as complete if it has lost no
// record, or if its first record is older than the period.

import type { Notice } from '../query.ts';
import type { TopicSource } from '../source/topic-source.ts';
import type { ScanBounds } from './table.ts';

export async function findExpiredPeriod(
  source: TopicSource,
  topic: string,
  bounds: ScanBounds,
): Promise<Notice | undefined> {
  const { partitions, minOffset = 0, minTimeMs = 0, maxTimeMs } = bounds;
  // Without a period, the query asks about the records that the topic has.
  if (bounds.minTimeMs === undefined && maxTimeMs === undefined) return undefined;
  const { ranges } = await source.describeTopic(topic);
  const shortened = ranges.filter(
    ({ partition, start }) => start > minOffset && (partitions?.includes(partition) ?? true),
  );
  if (shortened.length === 0) return undefined;
  // The first record is not at the log start if a transaction marker or a compacted gap is there.
  const firstRecords = await source.findOffsets(topic, 1);
  const firstInPeriod = await source.findOffsets(topic, Math.max(1, minTimeMs));
  const hasOlderRecord = (partition: number): boolean => firstRecords[partition]! < firstInPeriod[partition]!;
  const incomplete = shortened.find(({ partition }) => !hasOlderRecord(partition));
  if (incomplete === undefined) return undefined;
  // Retention empties a partition without traffic. That must not make a query about the last hour inexact.
  const isQuiet = ranges.some(({ partition, start }) => start > 0 && hasOlderRecord(partition));
  if (isQuiet && (await source.retainsSince(topic, minTimeMs))) return undefined;
  const message =
    `The period begins before the retained records of "${topic}". Those before offset ${incomplete.start} of ` +
    `partition ${incomplete.partition} were deleted. Query a shorter period or archive(), or raise retention.ms.`;
  return { kind: 'missing-records', topic, message };
}
