// Dumps record batches from a segment, a KRaft snapshot or Moldau's write-ahead log (WAL).
//
// A WAL file is dumped frame by frame. A frame is one write to the WAL. It consists of a header and of
// sections. Each section concerns one partition. WAL files are reused, and each use has its own epoch, so the
// dump ignores leftover frames from another epoch.
//
// A single WAL file does not show whether an invalid frame had been acknowledged to producers. The dump
// reports an invalid frame as corruption if a valid frame of the same epoch follows it. Otherwise it treats
// the invalid frame as the end of the file's content.
import {
  alignUp,
  decodeFrameHeader,
  describeBatchFailure,
  findNextValidBatch,
  FRAME_FIXED_BYTES,
  type FrameBatchEntry,
  type FrameHeader,
  type FrameSection,
  type PartitionId,
  peekFrame,
  scanBatches,
  WAL_ALIGNMENT,
} from '@moldau/broker/storage';
import { DecodeError, Reader } from '@moldau/protocol';
import { codecName, CompressionError } from '@moldau/protocol/compression';
import { kRaftVersionRecord } from '@moldau/protocol/messages/records/kraft-version-record';
import { leaderChangeMessage } from '@moldau/protocol/messages/records/leader-change-message';
import { snapshotFooterRecord } from '@moldau/protocol/messages/records/snapshot-footer-record';
import { snapshotHeaderRecord } from '@moldau/protocol/messages/records/snapshot-header-record';
import { votersRecord } from '@moldau/protocol/messages/records/voters-record';
import {
  batchBaseOffset,
  batchBaseSequence,
  batchCodecId,
  batchComputedCrc,
  batchCrc,
  batchDeleteHorizon,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSizeInBytes,
  batchTimestampType,
  checkBatchHeader,
  readRecords,
  RecordError,
  type RecordView,
} from '@moldau/protocol/records';
import type { Disk, DiskFile } from '@moldau/runtime';
import type { DumpRow, DumpSink, DumpValue } from './dump-row.ts';
import { decodeRecord, decoderForTopic, type RecordDecoder } from './record-decoders.ts';

export interface BatchDumpOptions {
  /** If true, the records are printed as well as the batch header. */
  readonly records: boolean;
  readonly decoder: RecordDecoder;
}

/**
 * Dumps a `.log` file or a KRaft snapshot, and returns the number of corruptions found. After a corrupt
 * region, the dump continues with the next valid batch.
 *
 * @throws DiskError
 */
export async function dumpSegment(
  disk: Disk,
  path: string,
  options: BatchDumpOptions,
  sink: DumpSink,
): Promise<number> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const size = await file.size();
    let corruptions = 0;
    let nextOffset = 0;
    let position: number | undefined = 0;
    while (position !== undefined && position < size) {
      const end = await scanBatches(
        file,
        async (bytes, at, batchPosition) => {
          const baseOffset = batchBaseOffset(bytes, at);
          if (baseOffset < nextOffset) {
            corruptions += 1;
            const problem = `the batch starts at offset ${baseOffset}, but the previous batch ended at ${nextOffset - 1}`;
            await sink({ row: 'corruption', position: batchPosition, problem, advice: OUT_OF_ORDER_ADVICE });
          }
          nextOffset = batchLastOffset(bytes, at) + 1;
          const problem = await dumpBatch(bytes, at, batchPosition, options, sink);
          if (problem === undefined) return;
          corruptions += 1;
          await sink({
            row: 'corruption',
            position: batchPosition,
            problem: `the records of the batch cannot be read: ${problem}`,
            advice: 'The checksum is valid, so the batch was written this way. Consumers fail on it too.',
          });
        },
        position,
      );
      if (end.problem === undefined) break;
      corruptions += 1;
      position = await findNextValidBatch(file, end.position + 1, size, nextOffset);
      await sink({
        row: 'corruption',
        position: end.position,
        problem: describeBatchFailure(end.problem),
        next: position ?? null,
        advice: position === undefined ? CORRUPT_TAIL_ADVICE : CORRUPT_MIDDLE_ADVICE,
      });
    }
    return corruptions;
  } finally {
    await file.close();
  }
}

const OUT_OF_ORDER_ADVICE =
  'The file was concatenated from several files or written by two processes. Restore it from a backup.';
const CORRUPT_TAIL_ADVICE =
  'All earlier batches are intact. In the active segment, this is a torn write that the next ' +
  'startup truncates. In any other segment, the file is corrupt: restore it from a backup or ' +
  'another replica.';
const CORRUPT_MIDDLE_ADVICE =
  'The records between this position and `next` are lost. Restore the file from a backup or ' +
  'another replica.';

const WAL_ADVICE =
  'Start the broker. It scans all WAL files, truncates unacknowledged writes, and fails with ' +
  'details if acknowledged records are corrupt.';

/**
 * Dumps the WAL file and returns the number of corruptions found.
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
  readonly #printRecords: boolean;
  readonly #sink: DumpSink;
  readonly #partitions = new Map<number, PartitionId>();
  #corruptions = 0;
  #epoch: number | undefined;
  #sequence = 0;

  constructor(file: DiskFile, size: number, printRecords: boolean, sink: DumpSink) {
    this.#file = file;
    this.#size = size;
    this.#printRecords = printRecords;
    this.#sink = sink;
  }

  async run(): Promise<number> {
    for (let position: number | undefined = 0; position !== undefined && position < this.#size;) {
      const header = await this.#readHeader(position);
      if (header === undefined) {
        position = await this.#resynchronize(position);
        continue;
      }
      await this.#dumpFrame(header, position);
      position += alignUp(header.headerBytes + header.bodyBytes);
    }
    return this.#corruptions;
  }

  /**
   * Returns the frame header at `position`, or undefined if it is invalid or stale. A header is stale if its
   * epoch differs from that of the last dumped frame, or if its sequence number is not higher than that
   * frame's.
   */
  async #readHeader(position: number): Promise<FrameHeader | undefined> {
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

  /**
   * Searches for the next valid frame after the invalid one at `position`. If there is one, reports a
   * corruption and returns the valid frame's position. Otherwise reports the end of the file's content.
   */
  async #resynchronize(position: number): Promise<number | undefined> {
    for (let at = position + WAL_ALIGNMENT; at < this.#size; at += WAL_ALIGNMENT) {
      if ((await this.#readHeader(at)) === undefined) continue;
      await this.#reportCorruption(position, `invalid frame, followed by a valid frame at byte ${at}`);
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

  async #dumpFrame(header: FrameHeader, position: number): Promise<void> {
    this.#epoch = header.epoch;
    this.#sequence = header.sequence;
    for (const [walNumber, id] of header.definitions) this.#partitions.set(walNumber, id);
    const { sequence, durableSequence, epoch, headerBytes, bodyBytes } = header;
    await this.#sink({ row: 'frame', position, sequence, durableSequence, epoch, headerBytes, bodyBytes });
    let at = position + headerBytes;
    for (const section of header.sections) at = await this.#dumpSection(section, at);
  }

  /**
   * Dumps one section of a frame, and returns the file position after the section's batches.
   *
   * @param at the file position of the section's batches, if the frame contains them
   */
  async #dumpSection(section: FrameSection, at: number): Promise<number> {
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
      await this.#dumpFrameBatch(batch, position, id);
      position += batch.length;
    }
    return position;
  }

  async #dumpFrameBatch(
    entry: FrameBatchEntry,
    position: number,
    id: PartitionId | undefined,
  ): Promise<void> {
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
    if (!this.#printRecords) return;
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

/** Prints a batch that has passed `checkBatch`. Returns an error message if its records are unreadable. */
async function dumpBatch(
  bytes: Uint8Array,
  at: number,
  position: number,
  options: BatchDumpOptions,
  sink: DumpSink,
): Promise<string | undefined> {
  await sink(headerRow(bytes, at, position));
  if (!options.records) return undefined;
  try {
    const control = batchIsControl(bytes, at);
    for (const record of readRecords(bytes, at)) {
      await sink(control ? controlRow(record) : recordRow(record, options.decoder));
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof RecordError || error instanceof CompressionError)) throw error;
    return error.message;
  }
}

function headerRow(bytes: Uint8Array, at: number, position: number): DumpRow {
  const codec = batchCodecId(bytes, at);
  return {
    row: 'batch',
    position,
    size: batchSizeInBytes(bytes, at),
    baseOffset: batchBaseOffset(bytes, at),
    lastOffset: batchLastOffset(bytes, at),
    count: batchRecordCount(bytes, at),
    leaderEpoch: batchLeaderEpoch(bytes, at),
    codec: codecName(codec) ?? codec,
    timestampType: batchTimestampType(bytes, at),
    maxTimestamp: batchMaxTimestamp(bytes, at),
    producerId: batchProducerId(bytes, at),
    producerEpoch: batchProducerEpoch(bytes, at),
    baseSequence: batchBaseSequence(bytes, at),
    transactional: batchIsTransactional(bytes, at),
    control: batchIsControl(bytes, at),
    crc: batchCrc(bytes, at),
    deleteHorizon: batchDeleteHorizon(bytes, at),
  };
}

function recordRow(record: RecordView, decoder: RecordDecoder): DumpRow {
  const { offset, timestamp, key, value } = record;
  const row = { row: 'record', offset, timestamp };
  const headers: DumpValue | undefined =
    record.headers.length === 0
      ? undefined
      : record.headers.map((header) => ({ key: header.key, value: header.value }));
  if (decoder !== 'none') {
    const decoded = decodeRecord(decoder, key, value);
    if ('type' in decoded)
      return { ...row, type: decoded.type, key: decoded.key, value: decoded.value, headers };
    return { ...row, undecoded: decoded.problem, key, value, headers };
  }
  return { ...row, key, value, headers };
}

const CONTROL_TYPES: readonly string[] = [
  'abort',
  'commit',
  'leader-change',
  'snapshot-header',
  'snapshot-footer',
  'kraft-version',
  'voters',
];

/** The codecs of KRaft control records, by control type. */
const CONTROL_MESSAGES = {
  'leader-change': leaderChangeMessage,
  'snapshot-header': snapshotHeaderRecord,
  'snapshot-footer': snapshotFooterRecord,
  'kraft-version': kRaftVersionRecord,
  voters: votersRecord,
} as const;

function controlRow({ offset, timestamp, key, value }: RecordView): DumpRow {
  const row = { row: 'control', offset, timestamp };
  if (key === null || key.length < 4) return { ...row, undecoded: 'the key is too short', key, value };
  const typeId = new DataView(key.buffer, key.byteOffset, key.byteLength).getInt16(2);
  const type = CONTROL_TYPES[typeId] ?? `type ${typeId}`;
  if (value === null) return { ...row, type, value };
  try {
    if (type === 'abort' || type === 'commit') {
      const reader = new Reader(value);
      reader.int16('version');
      return { ...row, type, coordinatorEpoch: reader.int32('coordinatorEpoch') };
    }
    const codec = CONTROL_MESSAGES[type as keyof typeof CONTROL_MESSAGES];
    if (codec === undefined) return { ...row, type, value };
    // The first field of each message is its version.
    const version = new Reader(value).int16('version');
    const message = codec.decode(new Reader(value), Math.min(version, codec.highestVersion));
    return { ...row, type, value: JSON.parse(JSON.stringify(message, bytesAsHex)) as DumpValue };
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return { ...row, type, undecoded: error.message, value };
  }
}

function bytesAsHex(_name: string, value: unknown): unknown {
  return value instanceof Uint8Array ? Buffer.from(value).toString('hex') : value;
}
