// Decodes the result rows of the statements that open or describe partitions.
import type { EpochEntry } from '../leader-epochs.ts';
import type { OpenedPartition, PartitionToFollow } from './sequencer.ts';

export interface OpenedRow {
  readonly topic_id: string;
  readonly partition: number;
  readonly id: number;
  readonly claim: number;
  readonly start_offset: number;
  readonly next_offset: number;
  readonly bytes: number;
  readonly snapshot_offset: number | null;
  readonly epochs: string | null;
  readonly content: Uint8Array | null;
}

/** Returns one result per requested partition, in request order. */
export function inRequestOrder(
  requested: readonly PartitionToFollow[],
  rows: readonly OpenedRow[],
): readonly (OpenedPartition | undefined)[] {
  const found = new Map(rows.map((row) => [`${row.partition} ${row.topic_id}`, row]));
  return requested.map(({ topicId, partition }) => {
    const row = found.get(`${partition} ${topicId}`);
    return row === undefined ? undefined : toOpenedPartition(row);
  });
}

function toOpenedPartition(row: OpenedRow): OpenedPartition {
  return {
    logId: row.id,
    claim: row.claim,
    startOffset: row.start_offset,
    nextOffset: row.next_offset,
    sizeInBytes: row.bytes,
    snapshot:
      row.snapshot_offset === null
        ? undefined
        : {
            offset: row.snapshot_offset,
            epochs: parseEpochs(row.epochs ?? ''),
            content: row.content ?? undefined,
          },
  };
}

/** Formats `epoch:startOffset` pairs, such as `3:0 7:1500`. */
export function formatEpochs(epochs: readonly EpochEntry[]): string {
  return epochs.map(({ epoch, startOffset }) => `${epoch}:${startOffset}`).join(' ');
}

function parseEpochs(text: string): EpochEntry[] {
  return text
    .split(' ')
    .filter((entry) => entry !== '')
    .map((entry) => {
      const [epoch, startOffset] = entry.split(':');
      return { epoch: Number(epoch), startOffset: Number(startOffset) };
    });
}
