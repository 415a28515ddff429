// Finds the records of a period that neither a topic nor its archive has any more.
//
// Invariant: a gap counts unless all of its records are known to be older than the period.

import type { ArchiveTable } from '@moldau/archive-format/archive-table';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';

/** The default of message.timestamp.after.max.ms. */
const MAX_TIMESTAMP_AHEAD_MS = 3_600_000;
const MAX_LISTED_GAPS = 5;

interface Period {
  readonly topic: string;
  readonly fromMs: number;
  /** The first offset that the topic still has, by partition. */
  readonly logStarts: ReadonlyMap<number, number>;
  /** The first offset that a sink must deliver, by partition. It counts where the archive has no record. */
  readonly sinkStarts: ReadonlyMap<number, number>;
}

/**
 * Returns the failure of a restore over gaps, or undefined if the period has none.
 *
 * @param outcome a sentence about what was restored
 * @throws TableError
 */
export function describeArchiveGaps(
  table: Pick<ArchiveTable, 'partitions' | 'findPosition'>,
  { topic, fromMs, logStarts, sinkStarts }: Period,
  outcome: string,
): CommandFailure | undefined {
  const gaps = [...new Set([...table.partitions, ...sinkStarts.keys()])].flatMap((partition) => {
    const { next = 0, gap } = table.findPosition(partition) ?? {};
    const needed = next > 0 ? next : (sinkStarts.get(partition) ?? Infinity);
    const logStart = logStarts.get(partition) ?? 0;
    return [
      ...(gap !== undefined && gap.foundAtMs + MAX_TIMESTAMP_AHEAD_MS >= fromMs ? [gap] : []),
      // The sink stores this gap when it runs again.
      ...(needed < logStart ? [{ start: needed, end: logStart }] : []),
    ].map(({ start, end }) => `offsets ${start} to ${end - 1} of partition ${partition}`);
  });
  if (gaps.length === 0) return undefined;
  const omitted = gaps.splice(MAX_LISTED_GAPS).length;
  return new CommandFailure(
    EXIT.partial,
    `The archive of ${topic} lacks records within the ${gaps.join(', ')}` +
      `${omitted > 0 ? `, and ${omitted} more ranges` : ''}. ${outcome}`,
    'They were deleted before the sink had stored them. Their times are unknown, so they can belong to this period.',
  );
}
