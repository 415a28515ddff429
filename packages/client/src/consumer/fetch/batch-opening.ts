// Validates and decompresses fetched batches and returns a cursor over their records.
//
//   open(at) ──uncompressed or small──> cursor
//       │                                 ^
//       └──large──> async decompression ──┘   then `onReadable`; `prefetch` starts this for the next batch
//
// Invariants:
// - At most one batch is being decompressed or is waiting to be opened.
// - A decompression that finishes after `reset()` is discarded.
// - Decompressed bytes count against the budget until their records are processed.

import { decompress, decompressAsync } from '@moldau/protocol/compression/compression.ts';
import {
  RECORD_BATCH_OVERHEAD,
  RecordCursor,
  batchCodecId,
  batchIsControl,
  batchLastOffset,
  batchSizeInBytes,
  checkBatch,
  checkBatchHeader,
} from '@moldau/protocol/records/index.ts';

import type { ByteBudget } from './byte-budget.ts';

/** Compressed batches of at least this size are decompressed off the event loop. */
const DECOMPRESS_ASYNC_FROM = 64 * 1024;

export interface BatchOpeningOptions {
  readonly budget: ByteBudget;
  readonly checkCrcs: boolean;
  /** Maximum decompressed size of one batch, in bytes. */
  readonly maxDecompressedSize: number;
  /** Called when an asynchronous decompression finishes. */
  readonly ready: () => void;
}

/** A fetched chunk of batches. Chunks are compared by object identity. */
export interface BatchBytes {
  readonly bytes: Uint8Array;
}

interface Ahead {
  readonly part: BatchBytes;
  readonly at: number;
  /** Undefined while decompression is in progress. */
  cursor: RecordCursor | undefined;
  failure: unknown;
}

export class BatchOpening {
  readonly #options: BatchOpeningOptions;
  #ahead: Ahead | undefined;
  /** Decompressed batches that are not yet processed, in offset order. */
  #decompressed: { readonly nextOffset: number; readonly size: number }[] = [];

  constructor(options: BatchOpeningOptions) {
    this.#options = options;
  }

  reset(): void {
    for (const { size } of this.#decompressed) this.#options.budget.giveBack(size);
    this.#decompressed = [];
    this.#ahead = undefined;
  }

  /** Releases the batches before `offset`, which have been processed. */
  done(offset: number): void {
    while (this.#decompressed.length > 0 && this.#decompressed[0]!.nextOffset <= offset) {
      this.#options.budget.giveBack(this.#decompressed.shift()!.size);
    }
  }

  /** Whether this batch was already validated and its decompression has started. */
  isAhead(part: BatchBytes, at: number): boolean {
    return this.#ahead?.part === part && this.#ahead.at === at;
  }

  /** Whether this batch is still being decompressed. */
  isPending(part: BatchBytes, at: number): boolean {
    const ahead = this.#ahead;
    return (
      ahead?.part === part && ahead.at === at && ahead.cursor === undefined && ahead.failure === undefined
    );
  }

  /** @throws CorruptBatchError */
  check(bytes: Uint8Array, at: number): void {
    const failure = this.#options.checkCrcs
      ? checkBatch(bytes, at, bytes.length, 'log')
      : checkBatchHeader(bytes, at, bytes.length, 'log');
    if (failure !== undefined) throw new BrokenBatchError(failure);
  }

  /** Opens a batch synchronously without charging the budget. The caller must not retain the records. */
  openNow(bytes: Uint8Array, at: number): RecordCursor {
    const start = at + RECORD_BATCH_OVERHEAD;
    const end = at + batchSizeInBytes(bytes, at);
    const codec = batchCodecId(bytes, at);
    if (codec === 0) return new RecordCursor(bytes, at, bytes, start, end);
    const records = decompress(codec, bytes.subarray(start, end), this.#options.maxDecompressedSize);
    return new RecordCursor(bytes, at, records, 0, records.length);
  }

  /**
   * Opens a batch. Returns undefined while it is being decompressed, and calls `onReadable` afterwards.
   *
   * @throws if decompression fails
   */
  open(part: BatchBytes, at: number): RecordCursor | undefined {
    const ahead = this.#ahead;
    if (ahead === undefined || ahead.part !== part || ahead.at !== at) return this.#openSoon(part, at);
    if (ahead.cursor === undefined && ahead.failure === undefined) return undefined;
    this.#ahead = undefined;
    if (ahead.failure !== undefined) throw ahead.failure;
    return ahead.cursor;
  }

  /** Starts decompressing the batch at `at` if it is large. */
  openAhead(part: BatchBytes, at: number): void {
    const { bytes } = part;
    if (at >= bytes.length || batchCodecId(bytes, at) === 0 || this.#options.budget.free === 0) return;
    if (batchIsControl(bytes, at) || batchSizeInBytes(bytes, at) < DECOMPRESS_ASYNC_FROM) return;
    try {
      this.check(bytes, at);
    } catch {
      return; // The error is reported when the reader reaches this batch.
    }
    this.#decompress(part, at);
  }

  #openSoon(part: BatchBytes, at: number): RecordCursor | undefined {
    this.#ahead = undefined;
    const { bytes } = part;
    const codec = batchCodecId(bytes, at);
    if (codec === 0) return this.openNow(bytes, at);
    const size = batchSizeInBytes(bytes, at);
    if (size >= DECOMPRESS_ASYNC_FROM) {
      this.#decompress(part, at);
      return undefined;
    }
    const body = bytes.subarray(at + RECORD_BATCH_OVERHEAD, at + size);
    return this.#counted(part, at, decompress(codec, body, this.#options.maxDecompressedSize));
  }

  #decompress(part: BatchBytes, at: number): void {
    const ahead: Ahead = { part, at, cursor: undefined, failure: undefined };
    this.#ahead = ahead;
    const { bytes } = part;
    const body = bytes.subarray(at + RECORD_BATCH_OVERHEAD, at + batchSizeInBytes(bytes, at));
    decompressAsync(batchCodecId(bytes, at), body, this.#options.maxDecompressedSize).then(
      (records) => {
        if (this.#ahead !== ahead) return;
        ahead.cursor = this.#counted(part, at, records);
        this.#options.ready();
      },
      (error: unknown) => {
        if (this.#ahead !== ahead) return;
        ahead.failure = error;
        this.#options.ready();
      },
    );
  }

  #counted(part: BatchBytes, at: number, records: Uint8Array): RecordCursor {
    this.#options.budget.use(records.length);
    this.#decompressed.push({ nextOffset: batchLastOffset(part.bytes, at) + 1, size: records.length });
    return new RecordCursor(part.bytes, at, records, 0, records.length);
  }
}

class BrokenBatchError extends Error {
  override readonly name = 'BrokenBatchError';
}
