// Dumps a segment's offset, time and transaction indexes.
//
// Zeros after the last entry are preallocated space that a crashed broker had not used. They end the dump.
import type { Disk, DiskFile } from '@moldau/runtime';
import { OFFSET_INDEX_ENTRY_BYTES } from '../log/local/segment/offset-index.ts';
import { TIME_INDEX_ENTRY_BYTES } from '../log/local/segment/time-index.ts';
import { ABORTED_ENTRY_BYTES, decodeAborted } from '../log/local/segment/transaction-index.ts';
import type { DumpRow, DumpSink } from './dump-row.ts';

export type IndexKind = 'index' | 'timeindex' | 'txnindex';

const ENTRY_BYTES: Readonly<Record<IndexKind, number>> = {
  index: OFFSET_INDEX_ENTRY_BYTES,
  timeindex: TIME_INDEX_ENTRY_BYTES,
  txnindex: ABORTED_ENTRY_BYTES,
};
const BLOCK_ENTRIES = 4096;
const INDEX_ADVICE =
  'A missing index is rebuilt from the .log file. Stop the broker, move this file away and restart.';

/**
 * Returns 1 if the file is corrupt and 0 otherwise. Stops at the first corruption.
 * @throws DiskError
 */
export async function dumpIndex(
  disk: Disk,
  path: string,
  kind: IndexKind,
  baseOffset: number,
  sink: DumpSink,
): Promise<number> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    return await dumpEntries(file, kind, baseOffset, sink);
  } finally {
    await file.close();
  }
}

async function dumpEntries(
  file: DiskFile,
  kind: IndexKind,
  baseOffset: number,
  sink: DumpSink,
): Promise<number> {
  const size = await file.size();
  const length = ENTRY_BYTES[kind];
  const reportCorruption = async (position: number, problem: string): Promise<number> => {
    await sink({ row: 'corruption', position, problem, advice: INDEX_ADVICE });
    return 1;
  };
  const block = Buffer.alloc(BLOCK_ENTRIES * length);
  const reader = new IndexEntryReader(kind, baseOffset);
  for (let position = 0; position + length <= size; position += block.length) {
    const bytesRead = await file.read(block, position);
    for (let at = 0; at + length <= bytesRead; at += length) {
      const row = reader.next(block, at);
      if (row === undefined) {
        if (!block.subarray(at, at + length).every((byte) => byte === 0)) {
          return reportCorruption(position + at, 'the entry is out of order');
        }
        await sink({ row: 'unused', position: position + at, bytes: size - position - at });
        return 0;
      }
      await sink(row);
    }
  }
  const rest = size % length;
  return rest === 0 ? 0 : reportCorruption(size - rest, `the file ends in the middle of an entry (${rest} of ${length} bytes)`);
}

class IndexEntryReader {
  readonly #kind: IndexKind;
  readonly #baseOffset: number;
  #first = true;
  /** The columns of the previous entry, which the next entry must exceed. */
  #offset = -1;
  #other = -1;

  constructor(kind: IndexKind, baseOffset: number) {
    this.#kind = kind;
    this.#baseOffset = baseOffset;
  }

  /** Returns the row for the entry, or undefined if it is invalid or out of order. */
  next(block: Buffer, at: number): DumpRow | undefined {
    const first = this.#first;
    this.#first = false;
    if (this.#kind === 'txnindex') {
      const entry = decodeAborted(block, at, Math.max(this.#offset + 1, this.#baseOffset));
      if (entry === undefined) return undefined;
      this.#offset = entry.lastOffset;
      return { row: 'aborted', ...entry };
    }
    const [offset, other] =
      this.#kind === 'index'
        ? [block.readUInt32BE(at), block.readUInt32BE(at + 4)]
        : [block.readUInt32BE(at + 8), Number(block.readBigInt64BE(at))];
    // Kafka may repeat the last entry of a time index when it closes a segment, and may start one at offset
    // 0.
    const grows =
      this.#kind === 'index'
        ? offset > this.#offset && other > this.#other
        : offset >= this.#offset && other >= this.#other;
    if (!first && !grows) return undefined;
    if (first && offset === 0 && other === 0) return undefined;
    this.#offset = offset;
    this.#other = other;
    return this.#kind === 'index'
      ? { row: 'index', offset: this.#baseOffset + offset, position: other }
      : { row: 'timeindex', timestamp: other, offset: this.#baseOffset + offset };
  }
}
