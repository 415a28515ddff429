// The state of one sequential read of one log. The stream performs no I/O. `ReadScheduler` looks up its rows
// and downloads its pieces. A piece is a byte range of one row.
//
//   chunk        pieces                          rows
//   [verified]   [arrived][in flight][arrived]   [not requested][not requested]   not looked up
//               ^ offset                                                         ^ lookupOffset
//
// Pieces arrive in any order. A piece is verified when the reader reaches it, so an abandoned piece costs no
// verification.
//
// Invariants:
// - Unverified bytes never leave the stream.
// - Consecutive chunks cover consecutive offsets.
// - The stream holds one buffer reference for each arrived piece, and one for `chunk`.
import {
  batchBaseOffset,
  batchLastOffset,
  batchSizeInBytes,
  RECORD_BATCH_OVERHEAD,
} from '@moldau/protocol/records';
import type { BufferPool, PoolAllocation } from '../../buffer-pool.ts';
import type { BatchChunk } from '../../chunk.ts';
import { LogError } from '../../partition-log.ts';
import { decodeParts, findPart } from '../row-parts.ts';
import type { StoredRow } from '../sequencer/sequencer.ts';
import { corruptRowError, verifyBatches } from './row-verification.ts';

export interface StoredChunk extends BatchChunk {
  /** The chunk holds all batches of the log in [fromOffset, toOffset). Compaction can leave it empty. */
  readonly fromOffset: number;
  readonly toOffset: number;
}

export interface StreamSource {
  readonly logId: number;
  /** Nothing is read ahead at or after this offset. */
  readonly storedEnd: number;
}

export interface PieceBuffer {
  readonly bytes: Uint8Array;
  readonly memory: PoolAllocation | undefined;
}

export interface ReadFailure {
  readonly error: unknown;
  /**
   * False if the failed request only read ahead. Such a failure may be outdated when the reader gets to it.
   */
  readonly wasAwaited: boolean;
}

export interface PieceRange {
  readonly row: StoredRow;
  /** The position of the first byte within the row. */
  readonly position: number;
  readonly length: number;
}

export interface Piece extends PieceRange {
  /** The base offset of the batch at `position`, if this is the stream's first piece of the row. */
  readonly baseOffset: number | undefined;
  /** Undefined while the piece is in flight. Shorter than `length` if the object ended early. */
  buffer: PieceBuffer | undefined;
  failure: ReadFailure | undefined;
  /** The number of leading bytes that have been verified. */
  verified: number;
  isDropped: boolean;
}

/** The part of a row that has not been requested yet. */
interface RowCursor {
  readonly row: StoredRow;
  position: number;
  baseOffset: number | undefined;
  /** The known batch boundaries of the row, in ascending order. */
  readonly boundaries: readonly number[];
}

const NO_BYTES = new Uint8Array(0);

export class ReadStream {
  readonly source: StreamSource;
  /** The offset after the last verified batch. */
  offset: number;
  /** The offset after the last known row. */
  lookupOffset: number;
  /** The most recent chunk, until the reader has read all of it. */
  chunk: StoredChunk | undefined;
  /** True from the second read on. Until then, the stream may serve only a single random read. */
  isSequential = false;
  /** The bytes of the pieces that are in flight. */
  pendingBytes = 0;
  /** The bytes of the rows that have not been requested. */
  queuedBytes = 0;
  /** The bytes requested since the start, less an estimate of those that precede the start offset. */
  requestedBytes = 0;
  /** All bytes that have been verified. */
  verifiedBytes = 0;
  /** The failure of the last row lookup. It takes effect after the known rows. */
  lookupFailure: ReadFailure | undefined;
  readonly #startOffset: number;
  readonly #pool: BufferPool;
  readonly #pieces: Piece[] = [];
  readonly #rows: RowCursor[] = [];
  /** The bytes of the arrived pieces and of the inline rows. */
  #arrivedBytes = 0;
  /** The lowest base offset that the next unverified batch may have. */
  #expectedOffset = 0;

  constructor(source: StreamSource, offset: number, pool: BufferPool) {
    this.source = source;
    this.offset = offset;
    this.lookupOffset = offset;
    this.#startOffset = offset;
    this.#pool = pool;
  }

  /** The bytes that the stream holds in memory, without the pieces in flight. */
  get bufferedBytes(): number {
    return this.#arrivedBytes + (this.chunk?.bytes.length ?? 0);
  }

  get hasAdvanced(): boolean {
    return this.offset > this.#startOffset;
  }

  /** True if the stream has no pieces and no known rows. */
  get isEmpty(): boolean {
    return this.#pieces.length === 0 && this.#rows.length === 0;
  }

  get queuedRows(): number {
    return this.#rows.length;
  }

  /** The row of the next piece to request. It is always in an object. */
  get nextRow(): StoredRow | undefined {
    return this.#rows[0]?.row;
  }

  /** True if the last requested piece might end within a batch. */
  get endsWithinBatch(): boolean {
    const cursor = this.#rows[0];
    if (cursor === undefined || cursor.baseOffset !== undefined) return false;
    return !cursor.boundaries.includes(cursor.position);
  }

  /** The failure that keeps the stream from verifying its next batch, if any. */
  get failure(): ReadFailure | undefined {
    if (this.isEmpty) return this.lookupFailure;
    if (this.isReady) return undefined;
    return this.#pieces.find(({ buffer }) => buffer === undefined)?.failure;
  }

  /** True if all bytes of the next batch have arrived. */
  get isReady(): boolean {
    return this.#nextBatchBytes() !== undefined;
  }

  /** Returns true if one of the `count` rows after `nextRow` is in the object, and `nextRow` is not. */
  needsLater(object: string, count: number): boolean {
    const rows = this.#rows;
    for (let i = 0; i <= count && i < rows.length; i++) if (rows[i]!.row.object === object) return i > 0;
    return false;
  }

  /** Returns true if a read at `offset` continues this stream. */
  covers(offset: number): boolean {
    return offset <= this.offset && offset >= (this.chunk?.fromOffset ?? this.offset);
  }

  /** Records that a read starts at `offset`, which the stream must cover. */
  startRead(offset: number): void {
    this.isSequential ||= offset > this.#startOffset;
  }

  /**
   * Adds the result of a lookup at `lookupOffset`. The first row may start before that offset, for example
   * because a merge has combined it with the previous row.
   * @throws LogError `CORRUPT` if the first row starts after that offset
   */
  addRows(rows: readonly StoredRow[]): void {
    for (const row of rows) {
      const { lookupOffset } = this;
      if (row.baseOffset > lookupOffset) {
        if (row !== rows[0]) break;
        const missing = `offsets ${lookupOffset} to ${row.baseOffset - 1}`;
        throw new LogError(
          'CORRUPT',
          `Log ${this.source.logId} has a gap: no data is stored for ${missing}.`,
        );
      }
      const part = row.baseOffset < lookupOffset ? findPart(row.parts, lookupOffset) : undefined;
      const { position = 0, offset: baseOffset = row.baseOffset } = part ?? {};
      const boundaries = decodeParts(row.parts).map((each) => each.position);
      this.#rows.push({ row, position, baseOffset, boundaries });
      const length = row.length - position;
      this.queuedBytes += length;
      this.requestedBytes -= Math.floor(
        (length * (lookupOffset - baseOffset)) / (row.nextOffset - baseOffset),
      );
      if (row.bytes !== undefined) this.#arrivedBytes += length;
      this.lookupOffset = row.nextOffset;
    }
    this.#requestInlineRows();
  }

  /** Returns the range of the next piece. The piece ends at a batch boundary if one is known to be near. */
  nextRange(maxBytes: number): PieceRange {
    const { row, position, boundaries } = this.#rows[0]!;
    const limit = position + maxBytes;
    if (limit >= row.length) return { row, position, length: row.length - position };
    const boundary = boundaries.findLast((each) => each <= limit) ?? 0;
    return { row, position, length: boundary >= position + maxBytes / 2 ? boundary - position : maxBytes };
  }

  /** Adds a piece in flight for the range that `nextRange` returned. */
  request(range: PieceRange): Piece {
    const piece = this.#addPiece(range);
    this.pendingBytes += piece.length;
    this.#requestInlineRows();
    return piece;
  }

  /** Stores the bytes of a piece, and takes over the buffer reference. */
  complete(piece: Piece, buffer: PieceBuffer): void {
    if (piece.isDropped) return buffer.memory?.release();
    this.pendingBytes -= piece.length;
    this.#arrivedBytes += piece.length;
    piece.buffer = buffer;
  }

  fail(piece: Piece, failure: ReadFailure): void {
    if (piece.isDropped) return;
    this.pendingBytes -= piece.length;
    piece.failure = failure;
  }

  /**
   * Verifies the next batches, and makes them the stream's `chunk`. Returns undefined if they have not
   * arrived.
   * @throws LogError `CORRUPT`, after which the stream must be closed
   */
  advance(): StoredChunk | undefined {
    for (let size = this.#nextBatchBytes(); size !== undefined; size = this.#nextBatchBytes()) {
      const chunk = this.#verify(size);
      if (chunk.toOffset <= this.offset) {
        chunk.memory?.release();
        continue;
      }
      this.releaseChunk();
      this.offset = chunk.toOffset;
      this.chunk = chunk;
      return chunk;
    }
    return undefined;
  }

  releaseChunk(): void {
    this.chunk?.memory?.release();
    this.chunk = undefined;
  }

  /** Releases all memory. Pieces in flight are released when they arrive. */
  close(): void {
    this.releaseChunk();
    for (const piece of this.#pieces.splice(0)) {
      piece.isDropped = true;
      piece.buffer?.memory?.release();
    }
    this.#rows.length = 0;
    this.#arrivedBytes = 0;
    this.pendingBytes = 0;
  }

  #addPiece({ row, position, length }: PieceRange): Piece {
    const cursor = this.#rows[0]!;
    const piece: Piece = {
      row,
      position,
      length,
      baseOffset: cursor.baseOffset,
      buffer: undefined,
      failure: undefined,
      verified: 0,
      isDropped: false,
    };
    this.#pieces.push(piece);
    cursor.position += length;
    cursor.baseOffset = undefined;
    if (cursor.position === row.length) this.#rows.shift();
    this.queuedBytes -= length;
    this.requestedBytes += length;
    return piece;
  }

  #requestInlineRows(): void {
    for (let row = this.nextRow; row?.bytes !== undefined; row = this.nextRow) {
      const piece = this.#addPiece(this.nextRange(Infinity));
      piece.buffer = { bytes: row.bytes.subarray(piece.position, row.length), memory: undefined };
    }
  }

  /**
   * Returns how many bytes `#verify` needs for the next batch, or undefined if they have not all arrived. The
   * size in the header is not verified yet, so the result is limited to the rest of the row.
   */
  #nextBatchBytes(): number | undefined {
    const [head] = this.#pieces;
    if (head?.buffer === undefined) return undefined;
    const rowBytes = head.row.length - head.position - head.verified;
    // `#verify` rejects a truncated piece, and a piece that ends its row needs no other piece.
    if (head.buffer.bytes.length < head.length || head.length - head.verified === rowBytes)
      return head.length - head.verified;
    const headerBytes = Math.min(RECORD_BATCH_OVERHEAD, rowBytes);
    if (!this.#hasArrived(headerBytes)) return undefined;
    const header = new Uint8Array(RECORD_BATCH_OVERHEAD);
    this.#copyTo(header.subarray(0, headerBytes));
    const size = Math.min(rowBytes, Math.max(headerBytes, batchSizeInBytes(header, 0)));
    return this.#hasArrived(size) ? size : undefined;
  }

  #hasArrived(bytes: number): boolean {
    let found = 0;
    for (const { buffer, length, verified } of this.#pieces) {
      if (buffer === undefined || found >= bytes) break;
      found += length - verified;
    }
    return found >= bytes;
  }

  /** Copies the next unverified bytes. Bytes that a truncated piece lacks are left unchanged. */
  #copyTo(target: Uint8Array): void {
    for (let i = 0, at = 0; at < target.length; i++) {
      const { buffer, length, verified } = this.#pieces[i]!;
      target.set(buffer!.bytes.subarray(verified, verified + target.length - at), at);
      at += length - verified;
    }
  }

  /**
   * Verifies the whole batches of the first piece in place. If the next batch, of `size` bytes, spans several
   * pieces, copies and verifies only that batch.
   */
  #verify(size: number): StoredChunk {
    const head = this.#pieces[0]!;
    const { row } = head;
    const position = head.position + head.verified;
    if (head.verified === 0) this.#expectedOffset = head.baseOffset ?? this.#expectedOffset;
    for (const piece of this.#pieces) {
      if (piece.row !== row || piece.position >= position + size) break;
      const { length } = piece.buffer!.bytes;
      if (length < piece.length) throw corruptRowError(row, piece.position + length, 'the data is truncated');
    }
    const isInPlace = size <= head.length - head.verified;
    const { bytes, memory } = isInPlace ? head.buffer! : allocatePieceBuffer(this.#pool, size);
    if (isInPlace) memory?.retain();
    else this.#copyTo(bytes);
    const start = isInPlace ? head.verified : 0;
    const starts = verifyBatches(this.source.logId, row, bytes, start, position, this.#expectedOffset);
    const last = starts.at(-1);
    const at = last === undefined ? start : last + batchSizeInBytes(bytes, last);
    const next = last === undefined ? this.#expectedOffset : batchLastOffset(bytes, last) + 1;
    const firstUnread = starts.findIndex((each) => batchLastOffset(bytes, each) >= this.offset);
    starts.splice(0, firstUnread < 0 ? starts.length : firstUnread);
    if (at === start && size > 0) throw corruptRowError(row, position, 'invalid batch header');
    this.#consume(at - start);
    this.#expectedOffset = next;
    // Compaction can remove the last offsets of a row.
    const toOffset = position + at - start === row.length ? row.nextOffset : next;
    const isEmpty = starts.length === 0;
    const fromOffset = Math.min(isEmpty ? Infinity : batchBaseOffset(bytes, starts[0]!), this.offset);
    if (isEmpty) memory?.release();
    return {
      bytes: isEmpty ? NO_BYTES : bytes,
      memory: isEmpty ? undefined : memory,
      byteLength: isEmpty ? 0 : at,
      starts,
      lastOffset: toOffset - 1,
      fromOffset,
      toOffset,
    };
  }

  /** Marks the next `bytes` bytes as verified, and releases the pieces that are exhausted. */
  #consume(bytes: number): void {
    this.verifiedBytes += bytes;
    let remaining = bytes;
    do {
      const head = this.#pieces[0]!;
      const taken = Math.min(remaining, head.length - head.verified);
      head.verified += taken;
      remaining -= taken;
      if (head.verified < head.length) return;
      this.#pieces.shift();
      this.#arrivedBytes -= head.length;
      head.buffer!.memory?.release();
    } while (remaining > 0);
  }
}

export function allocatePieceBuffer(pool: BufferPool, length: number): PieceBuffer {
  const memory = pool.allocate(length);
  return { bytes: memory?.bytes ?? Buffer.allocUnsafeSlow(length), memory };
}
