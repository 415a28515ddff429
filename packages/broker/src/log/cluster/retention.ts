// Applies Kafka's segment retention rules to rows. The oldest row is deleted if the rest of the log is still
// at least `retention.bytes`, or if all of its records are older than `retention.ms`.
import type { LogConfig } from '../partition-log.ts';
import type { Sequencer, Span } from './sequencer.ts';

/** The maximum number of rows examined per retention check. */
const MAX_RETENTION_ROWS = 10_000;

export interface RetainedLog {
  readonly logId: number;
  readonly startOffset: number;
  readonly durableEndOffset: number;
  readonly sizeInBytes: number;
  /** Used as the timestamp of rows that have none. */
  readonly openedMs: number;
}

/**
 * Returns the new log start offset and the number of rows before it.
 * @throws DatabaseError
 */
export async function findRetentionStart(
  sequencer: Pick<Sequencer, 'spans'>,
  log: RetainedLog,
  { retentionBytes, retentionMs }: Pick<LogConfig, 'retentionBytes' | 'retentionMs'>,
  nowMs: number,
): Promise<{ readonly startOffset: number; readonly rows: number }> {
  let excess = retentionBytes < 0 ? -1 : log.sizeInBytes - retentionBytes;
  const isExpired = ({ maxTimestamp }: Span): boolean =>
    retentionMs >= 0 && nowMs - (maxTimestamp >= 0 ? maxTimestamp : log.openedMs) > retentionMs;
  let startOffset = log.startOffset;
  let rows = 0;
  if (excess < 0 && retentionMs < 0) return { startOffset, rows };
  for (let limit = 1; rows < MAX_RETENTION_ROWS; limit = MAX_RETENTION_ROWS) {
    // Query a single row first, because most logs have nothing to delete.
    const spans = await sequencer.spans(log.logId, startOffset, limit);
    for (const span of spans) {
      excess -= span.length;
      if ((excess < 0 && !isExpired(span)) || span.nextOffset > log.durableEndOffset)
        return { startOffset, rows };
      startOffset = span.nextOffset;
      rows += 1;
    }
    if (spans.length < limit) break;
  }
  return { startOffset, rows };
}
