// Seals closed batches, which means building the payload to send, and releases their memory. Small batches
// are compressed synchronously, large ones off the event loop.
//
//   records buffer ──compress──> a new payload; the records buffer is released
//                  ──none──────> the payload is a view of the records buffer
//
// Invariants: a batch's memory is released exactly once, and never while a compressor reads it.

import { type CodecName, compress, compressAsync } from '@moldau/protocol/compression';
import { RECORD_BATCH_OVERHEAD } from '@moldau/protocol/records';

import type { BufferPool } from '../batch/buffer-pool.ts';
import type { ProducerBatch } from '../batch/producer-batch.ts';

/** Batches up to this size are compressed synchronously, which is faster than using the thread pool. */
const SYNC_COMPRESSION_BYTES = 16 * 1024;

const NO_BYTES = new Uint8Array(0);

export class BatchSealer {
  readonly #codec: CodecName;
  readonly #level: number | undefined;
  readonly #pool: BufferPool;
  readonly #compressing = new Set<ProducerBatch>();

  constructor(codec: CodecName, level: number | undefined, pool: BufferPool) {
    this.#codec = codec;
    this.#level = level;
    this.#pool = pool;
  }

  /** Sets a closed batch's payload. Returns a promise if compression is asynchronous. */
  seal(batch: ProducerBatch): Promise<void> | undefined {
    const codec = this.#codec;
    if (codec === 'none') {
      batch.payload = batch.records.bytes.subarray(0, batch.records.end);
      return undefined;
    }
    if (batch.records.end <= SYNC_COMPRESSION_BYTES) {
      this.#setCompressed(batch, compress(codec, batch.recordBytes, this.#level));
      return undefined;
    }
    return this.#compressOffThread(batch, codec);
  }

  /**
   * Seals a batch synchronously regardless of its size. Used for the parts of a split batch, which need their
   * sequences immediately.
   */
  sealSync(batch: ProducerBatch): void {
    if (this.#codec === 'none') void this.seal(batch);
    else this.#setCompressed(batch, compress(this.#codec, batch.recordBytes, this.#level));
  }

  /**
   * Returns the batch's memory to the pool. Does nothing while the batch is being compressed, so the caller
   * must call this method again when compression has finished.
   */
  release(batch: ProducerBatch): void {
    if (this.#compressing.has(batch)) return;
    const { bytes } = batch.records;
    if (bytes.length > 0) this.#pool.release(bytes, !batch.bufferPinned);
    else if (batch.payload !== undefined) this.#pool.uncharge(batch.payload.length);
    batch.records.bytes = NO_BYTES;
    batch.payload = NO_BYTES;
  }

  async #compressOffThread(batch: ProducerBatch, codec: CodecName): Promise<void> {
    this.#compressing.add(batch);
    try {
      const output = await compressAsync(codec, batch.recordBytes, this.#level);
      this.#compressing.delete(batch);
      this.#setCompressed(batch, output);
    } finally {
      this.#compressing.delete(batch);
    }
  }

  #setCompressed(batch: ProducerBatch, records: Uint8Array): void {
    const payload = new Uint8Array(RECORD_BATCH_OVERHEAD + records.length);
    payload.set(records, RECORD_BATCH_OVERHEAD);
    batch.payload = payload;
    batch.codec = this.#codec;
    this.#pool.release(batch.records.bytes, true);
    this.#pool.charge(payload.length);
    batch.records.bytes = NO_BYTES;
  }
}
