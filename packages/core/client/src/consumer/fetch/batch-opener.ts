// Validates and decompresses fetched batches and returns a cursor over their records.
//
// Uncompressed and small batches are opened synchronously. Large ones are decompressed asynchronously, and
// `onReadable` is called when they are ready. `prefetch` starts decompressing the next batch early.
//
// Invariants:
// - At most one batch is being decompressed or is waiting to be opened.
// - A decompression that finishes after `reset()` is discarded.
// - Decompressed bytes count against the budget until their records are processed.

import { decompress, decompressAsync } from '@moldau/protocol/compression';
import {
  batchCodecId,
  batchIsControl,
  batchLastOffset,
  batchSizeInBytes,
  BatchVerifier,
  checkBatchHeader,
  checkStoredBatch,
  RECORD_BATCH_OVERHEAD,
  RecordCursor,
} from '@moldau/protocol/records';
import type { ByteBudget } from './byte-budget.ts';

/** Compressed batches of at least this size are decompressed off the event loop. */
const ASYNC_DECOMPRESSION_BYTES = 64 * 1024;

export interface BatchOpenerOptions {
  readonly budget: ByteBudget;
  readonly checkCrcs: boolean;
  /** Maximum decompressed size of one batch, in bytes. */
  readonly maxDecompressedSize: number;
  /** Called when an asynchronous decompression finishes. */
  readonly onReadable: () => void;
}

/** A fetched chunk of batches. Chunks are compared by object identity. */
export interface BatchBytes {
  readonly bytes: Uint8Array;
}

interface PrefetchedBatch {
  readonly chunk: BatchBytes;
  readonly at: number;
  /** The cursor over the decompressed records. Undefined while decompression is in progress. */
  cursor: RecordCursor | undefined;
  failure: unknown;
}

export class BatchOpener {
  readonly #options: BatchOpenerOptions;
  #prefetched: PrefetchedBatch | undefined;
  #verifier: BatchVerifier | undefined;
  /** Decompressed batches that are not yet processed, in offset order. */
  #decompressed: { readonly nextOffset: number; readonly size: number }[] = [];

  constructor(options: BatchOpenerOptions) {
    this.#options = options;
  }

  reset(): void {
    for (const { size } of this.#decompressed) this.#options.budget.release(size);
    this.#decompressed = [];
    this.#verifier = undefined;
    this.#prefetched = undefined;
  }

  /** Releases the batches before `offset`, which have been processed. */
  done(offset: number): void {
    while (this.#decompressed.length > 0 && this.#decompressed[0]!.nextOffset <= offset) {
      this.#options.budget.release(this.#decompressed.shift()!.size);
    }
  }

  /** Whether this batch was already validated and its decompression has started. */
  isPrefetched(chunk: BatchBytes, at: number): boolean {
    return this.#prefetched?.chunk === chunk && this.#prefetched.at === at;
  }

  /** Whether this batch is still being decompressed. */
  isPending(chunk: BatchBytes, at: number): boolean {
    const prefetched = this.#prefetched;
    return (
      prefetched?.chunk === chunk &&
      prefetched.at === at &&
      prefetched.cursor === undefined &&
      prefetched.failure === undefined
    );
  }

  /** @throws CorruptBatchError */
  check(bytes: Uint8Array, at: number): void {
    const verifier = this.#verifier?.bytes === bytes ? this.#verifier : new BatchVerifier(bytes);
    const failure = this.#options.checkCrcs
      ? checkStoredBatch(verifier, at)
      : checkBatchHeader(bytes, at, bytes.length, 'log');
    if (failure !== undefined) throw new CorruptBatchError(failure);
    // An idle partition must not keep its last response in memory.
    this.#verifier = at + batchSizeInBytes(bytes, at) < bytes.length ? verifier : undefined;
  }

  /**
   * Opens a batch synchronously. Any bytes that it decompresses are not charged to the budget, so the caller
   * must not keep them.
   */
  openSync(bytes: Uint8Array, at: number): RecordCursor {
    const start = at + RECORD_BATCH_OVERHEAD;
    const end = at + batchSizeInBytes(bytes, at);
    const codec = batchCodecId(bytes, at);
    if (codec === 0) return new RecordCursor(bytes, at, bytes, start, end);
    const records = decompress(codec, bytes.subarray(start, end), this.#options.maxDecompressedSize);
    return new RecordCursor(bytes, at, records, 0, records.length);
  }

  /**
   * Opens a batch. Returns undefined while the batch is being decompressed, and calls `onReadable` when it is
   * ready.
   * @throws if decompression fails
   */
  open(chunk: BatchBytes, at: number): RecordCursor | undefined {
    const prefetched = this.#prefetched;
    if (prefetched === undefined || prefetched.chunk !== chunk || prefetched.at !== at)
      return this.#openOrDefer(chunk, at);
    if (prefetched.cursor === undefined && prefetched.failure === undefined) return undefined;
    this.#prefetched = undefined;
    if (prefetched.failure !== undefined) throw prefetched.failure;
    return prefetched.cursor;
  }

  /**
   * Starts decompressing the batch at byte position `at`, if it is a large compressed batch and the budget
   * has free space.
   */
  prefetch(chunk: BatchBytes, at: number): void {
    const { bytes } = chunk;
    if (at >= bytes.length || batchCodecId(bytes, at) === 0 || this.#options.budget.free === 0) return;
    if (batchIsControl(bytes, at) || batchSizeInBytes(bytes, at) < ASYNC_DECOMPRESSION_BYTES) return;
    try {
      this.check(bytes, at);
    } catch {
      return; // The error is reported when the reader reaches this batch.
    }
    this.#decompress(chunk, at);
  }

  #openOrDefer(chunk: BatchBytes, at: number): RecordCursor | undefined {
    this.#prefetched = undefined;
    const { bytes } = chunk;
    const codec = batchCodecId(bytes, at);
    if (codec === 0) return this.openSync(bytes, at);
    const size = batchSizeInBytes(bytes, at);
    if (size >= ASYNC_DECOMPRESSION_BYTES) {
      this.#decompress(chunk, at);
      return undefined;
    }
    const body = bytes.subarray(at + RECORD_BATCH_OVERHEAD, at + size);
    return this.#createChargedCursor(chunk, at, decompress(codec, body, this.#options.maxDecompressedSize));
  }

  #decompress(chunk: BatchBytes, at: number): void {
    const prefetched: PrefetchedBatch = { chunk, at, cursor: undefined, failure: undefined };
    this.#prefetched = prefetched;
    const { bytes } = chunk;
    const body = bytes.subarray(at + RECORD_BATCH_OVERHEAD, at + batchSizeInBytes(bytes, at));
    decompressAsync(batchCodecId(bytes, at), body, this.#options.maxDecompressedSize).then(
      (records) => {
        if (this.#prefetched !== prefetched) return;
        prefetched.cursor = this.#createChargedCursor(chunk, at, records);
        this.#options.onReadable();
      },
      (error: unknown) => {
        if (this.#prefetched !== prefetched) return;
        prefetched.failure = error;
        this.#options.onReadable();
      },
    );
  }

  #createChargedCursor(chunk: BatchBytes, at: number, records: Uint8Array): RecordCursor {
    this.#options.budget.use(records.length);
    this.#decompressed.push({ nextOffset: batchLastOffset(chunk.bytes, at) + 1, size: records.length });
    return new RecordCursor(chunk.bytes, at, records, 0, records.length);
  }
}

class CorruptBatchError extends Error {
  override readonly name = 'CorruptBatchError';
}
