// Dumps a WAL file frame by frame. WAL files are reused, so the dump ends at the first frame of another
// epoch.
//
// One file alone cannot prove whether an invalid frame was acknowledged. The dump reports corruption if a
// valid frame of the same epoch follows, and a torn write otherwise.
import type { Disk, DiskFile } from '@moldau/runtime';
import { batchComputedCrc } from '@moldau/protocol/records/batch-header.ts';
import { checkBatchHeader } from '@moldau/protocol/records/check-batch.ts';
import {
  FRAME_FIXED_BYTES,
  WAL_ALIGNMENT,
  alignUp,
  decodeFrameHeader,
  peekFrame,
  type FrameBatchEntry,
  type FrameHeader,
  type FrameSection,
} from '../log/local/wal/wal-frame.ts';
import type { PartitionId } from '../log/partition-log.ts';
import { dumpBatch, type BatchDumpOptions } from './dump-batches.ts';
import type { DumpSink } from './dump-row.ts';
import { decoderForTopic } from './record-decoders.ts';

const WAL_ADVICE =
  'Start the broker. It scans all WAL files, truncates unacknowledged writes, and fails with ' + 'details if acknowledged records are corrupt.';

/**
 * Returns the number of corruptions found.
 * @throws DiskError
 */
export async function dumpWal(
  disk: Disk,
  path: string,
  options: Omit<BatchDumpOptions, 'decoder'>,
  sink: DumpSink,
): Promise<number> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    return await new WalDump(file, await file.size(), options.records, sink).run();
  } finally {
    await file.close();
  }
}

class WalDump {
  readonly #file: DiskFile;
  readonly #size: number;
  readonly #records: boolean;
  readonly #sink: DumpSink;
  readonly #partitions = new Map<number, PartitionId>();
  #corruptions = 0;
  #epoch: number | undefined;
  #sequence = 0;

  constructor(file: DiskFile, size: number, records: boolean, sink: DumpSink) {
    this.#file = file;
    this.#size = size;
    this.#records = records;
    this.#sink = sink;
  }

  async run(): Promise<number> {
    for (let position: number | undefined = 0; position !== undefined && position < this.#size;) {
      const header = await this.#header(position);
      if (header === undefined) {
        position = await this.#resynchronize(position);
        continue;
      }
      await this.#frame(header, position);
      position += alignUp(header.headerBytes + header.bodyBytes);
    }
    return this.#corruptions;
  }

  /** Returns the header at `position` if it is valid and belongs to the file's current epoch. */
  async #header(position: number): Promise<FrameHeader | undefined> {
    const fixed = new Uint8Array(FRAME_FIXED_BYTES);
    if ((await this.#file.read(fixed, position)) < fixed.length) return undefined;
    const peeked = peekFrame(fixed);
    if (peeked === undefined || position + peeked.headerBytes + peeked.bodyBytes > this.#size)
      return undefined;
    const bytes = new Uint8Array(peeked.headerBytes);
    await this.#file.read(bytes, position);
    const header = decodeFrameHeader(bytes);
    const isStale =
      header !== undefined &&
      this.#epoch !== undefined &&
      (header.epoch !== this.#epoch || header.sequence <= this.#sequence);
    return isStale ? undefined : header;
  }

  /** Reports the invalid frame at `position`. Returns the position of the next valid frame, if any. */
  async #resynchronize(position: number): Promise<number | undefined> {
    for (let at = position + WAL_ALIGNMENT; at < this.#size; at += WAL_ALIGNMENT) {
      if ((await this.#header(at)) === undefined) continue;
      await this.#reportCorruption(
        position,
        `invalid frame, followed by a valid frame at byte ${at}`,
      );
      return at;
    }
    await this.#sink({
      row: 'end',
      position,
      bytes: this.#size - position,
      meaning:
        this.#epoch === undefined
          ? 'no frames: the file was never used, or its first write was torn'
          : 'after the last frame: unused space, stale content or a torn write',
    });
    return undefined;
  }

  async #frame(header: FrameHeader, position: number): Promise<void> {
    this.#epoch = header.epoch;
    this.#sequence = header.sequence;
    for (const [walNumber, id] of header.definitions) this.#partitions.set(walNumber, id);
    const { sequence, durableSequence, epoch, headerBytes, bodyBytes } = header;
    await this.#sink({ row: 'frame', position, sequence, durableSequence, epoch, headerBytes, bodyBytes });
    let at = position + headerBytes;
    for (const section of header.sections) at = await this.#section(section, at);
  }

  /** Returns the position of the next section's bytes. */
  async #section(section: FrameSection, at: number): Promise<number> {
    const id = this.#partitions.get(section.walNumber);
    const partition = id === undefined ? `number ${section.walNumber}` : `${id.topic}-${id.partition}`;
    if (section.kind === 'start') {
      await this.#sink({ row: 'start', partition, startOffset: section.startOffset });
      return at;
    }
    const first = section.batches[0];
    const last = section.batches.at(-1);
    await this.#sink({
      row: section.kind === 'batches' ? 'batches' : 'in-segment',
      partition,
      topicId: id?.topicId ?? null,
      batches: section.batches.length,
      baseOffset: first?.baseOffset ?? -1,
      lastOffset: last?.lastOffset ?? -1,
      bytes: section.batches.reduce((sum, batch) => sum + batch.length, 0),
      ...(section.kind === 'segment'
        ? { segment: section.segmentBase, segmentPosition: section.position }
        : {}),
    });
    if (section.kind === 'segment') return at;
    let position = at;
    for (const batch of section.batches) {
      await this.#batch(batch, position, id);
      position += batch.length;
    }
    return position;
  }

  async #batch(entry: FrameBatchEntry, position: number, id: PartitionId | undefined): Promise<void> {
    const bytes = new Uint8Array(entry.length);
    const bytesRead = await this.#file.read(bytes, position);
    const isIntact =
      bytesRead === bytes.length &&
      checkBatchHeader(bytes, 0, bytes.length, 'log') === undefined &&
      batchComputedCrc(bytes, 0) === entry.crc;
    if (!isIntact) {
      await this.#reportCorruption(
        position,
        `the batch with offsets ${entry.baseOffset} to ${entry.lastOffset} is corrupt`,
      );
      return;
    }
    if (!this.#records) return;
    const decoder = decoderForTopic(id?.topic ?? '');
    const problem = await dumpBatch(bytes, 0, position, { records: true, decoder }, this.#sink);
    if (problem !== undefined)
      await this.#reportCorruption(position, `the records of the batch cannot be read: ${problem}`);
  }

  async #reportCorruption(position: number, problem: string): Promise<void> {
    this.#corruptions += 1;
    await this.#sink({ row: 'corruption', position, problem, advice: WAL_ADVICE });
  }
}
