// Finds the records of a period that neither a topic nor its archive has any more.

import { findArchiveGaps } from '@moldau/archive-format/archive-gaps';
import type { ArchiveTable } from '@moldau/archive-format/archive-table';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';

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
    const starts = { logStart: logStarts.get(partition), sinkStart: sinkStarts.get(partition) };
    return findArchiveGaps({ ...table.findPosition(partition), ...starts })
      .filter(({ maxTimeMs }) => maxTimeMs >= fromMs)
      .map(({ start, end }) => `offsets ${start} to ${end - 1} of partition ${partition}`);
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
