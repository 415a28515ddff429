// Decides which records of a partition come from the archive's files, and which from the topic.
//
//     files   [ span ][ span ]   [ span ][ span ]
//     topic                          [═══════════════════]
//     read    ├──────── files ───────┼────── topic ──────┤
//
// The topic is preferred, because it has the keys, times and headers. A file's name has only its first and
// last offset, so a span can be divided only if it has a row for each offset.
//
// Invariant: a record that both have is read from exactly one of them.

import type { ArchivedFile, ArchivedPartition } from '@moldau/archive-format/list-archive';
import { hasUnreadOffsets, type LogPosition } from '@moldau/client/service';
import type { OffsetRange } from '../../source/topic-source.ts';

export interface LocatedPartition extends Omit<ArchivedPartition, 'position'> {
  /** How far the sink has read the log. */
  readonly position: LogPosition;
}

/** Files whose offsets interleave, because a partitioner or a schema change has divided the records. */
export interface Span extends OffsetRange {
  readonly generation: number;
  readonly files: readonly ArchivedFile[];
  /** The offsets that the topic has too. The range can be empty. */
  readonly overlap: OffsetRange;
  /** Whether an offset without a row can be a missing record, rather than a marker or an aborted record. */
  readonly canLackRecords: boolean;
}

export interface LiveLog {
  readonly start: number;
  /** Before this offset, the log has the same history as the archive's last generation. */
  readonly commonEnd: number;
  readonly canBeCompacted: boolean;
}

interface PartitionPlan {
  /** The spans that can have records that the topic lacks. */
  readonly spans: readonly Span[];
  /** The offsets outside the spans whose records neither has. */
  readonly gaps: readonly OffsetRange[];
}

export function planPartition(archive: LocatedPartition, log: LiveLog): PartitionPlan {
  const { partition, branches, position } = archive;
  const spans: Span[] = [];
  const gaps: OffsetRange[] = [];
  const groups = groupFiles(archive.files);
  // An empty group at the sink's position reveals a gap after the last file.
  groups.push({ generation: branches.length, start: position.offset, end: position.offset, files: [] });
  for (const [index, group] of groups.entries()) {
    const { generation, start, end, files } = group;
    const commonEnd = Math.min(log.commonEnd, ...branches.slice(generation));
    const isNeeded = (range: OffsetRange): boolean =>
      range.start < range.end && (log.canBeCompacted || range.start < log.start || range.end > commonEnd);
    const range = { partition, start, end };
    const overlap = { partition, start: Math.max(start, log.start), end: Math.min(end, commonEnd) };
    if (isNeeded(range))
      spans.push({
        ...group,
        partition,
        overlap,
        canLackRecords: canLackRecords(archive, log, range, files),
      });

    const previous = groups[index - 1];
    // Deleting the oldest files is the archive's retention.
    if (previous === undefined) continue;
    const hole = {
      partition,
      start: Math.min(previous.end, ...branches.slice(previous.generation, generation)),
      end: start,
    };
    if (isNeeded(hole) && canLackRecords(archive, log, hole, [...previous.files, ...files])) gaps.push(hole);
  }
  if (log.commonEnd < log.start) gaps.push({ partition, start: log.commonEnd, end: log.start });
  return { spans, gaps };
}

function groupFiles(files: readonly ArchivedFile[]) {
  const groups: { generation: number; start: number; end: number; files: ArchivedFile[] }[] = [];
  for (const file of files) {
    const { generation, start, end } = file;
    const last = groups.at(-1);
    if (last?.generation === generation && start < last.end) {
      last.files.push(file);
      last.end = Math.max(last.end, end);
    } else groups.push({ generation, start, end, files: [file] });
  }
  return groups;
}

/** False if the sink has read every offset of the range, has written every record, and no file is gone. */
function canLackRecords(
  { hasAllFiles, position, skipped }: LocatedPartition,
  { canBeCompacted }: LiveLog,
  { start, end }: OffsetRange,
  nearbyFiles: readonly ArchivedFile[],
): boolean {
  return (
    !hasAllFiles ||
    (skipped !== undefined && skipped.start < end && start < skipped.end) ||
    nearbyFiles.some(
      ({ contents }) => contents === undefined || contents.skipsRecords || contents.hasTransforms,
    ) ||
    (!canBeCompacted && hasUnreadOffsets(position, start, end))
  );
}
