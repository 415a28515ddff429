// Validates the records of produced batches and recompresses them if the topic requires it. One instance
// serves all partitions of the process.
//
//   uncompressed        scanned in place; the scan of a large batch yields to the event loop
//   compressed, small   decompressed synchronously, which is faster than using a thread
//   compressed, large   decompressed on the thread pool in chunks, so it is never fully in memory
//   to be recompressed  decompressed in full: synchronously if small, on the thread pool if large
//
// Invariants:
// - A batch is decompressed once, except that the start of a large batch can be decompressed twice.
// - Memory is bounded. A waiting batch is still part of its request, which counts towards
//   `queued.max.request.bytes`. A batch on the thread pool holds either a few chunks, or one decompressed
//   copy (at most MAX_DECOMPRESSED_SIZE) and one compressed copy.
// - One connection's backlog does not delay the batches of other connections.
import {
  compress,
  compressAsync,
  CompressionError,
  decompressAsync,
  decompressChunks,
} from '@moldau/protocol/compression';
import {
  batchCodecId,
  batchMaxTimestamp,
  RECORD_BATCH_OVERHEAD,
  RecordError,
  setBatchMaxTimestamp,
} from '@moldau/protocol/records';
import type { TopicConfig } from '../config/topic-config.ts';
import type { CooperativeScheduler } from '../resources/cooperative-scheduler.ts';
import { Decompressor, decompressSmall } from '../resources/decompressor.ts';
import { type BatchValidationError, unreadableRecordsError } from './append-result.ts';
import {
  BatchRecordValidator,
  findRecompression,
  rebuildBatch,
  type Recompression,
} from './log-validator.ts';

/**
 * An uncompressed batch up to this size is scanned synchronously. That takes about 1 ms if the batch consists
 * of tiny records. The value equals the default `max.message.bytes`.
 */
const MAX_SYNC_SCAN_BYTES = 1_048_588;
/** The number of bytes scanned between chances to yield to the event loop. */
const BYTES_PER_YIELD = 256 * 1024;
/** The fixed overhead of preparing one batch, expressed as an equivalent number of scanned bytes. */
const BATCH_COST_BYTES = 1024;

/** The batch to append, or the reason for rejecting it. */
export type PreparedBatch = Uint8Array | BatchValidationError;

export interface ProducedBatch {
  /**
   * The record batch, whose header must have passed `validateProducedBatch`. Its max timestamp is corrected
   * in place.
   */
  readonly records: Uint8Array;
  /** The arrival time, in milliseconds since the Unix epoch. */
  readonly nowMs: number;
  /** The connection that sent the batch. */
  readonly owner: object;
}

export class BatchPreparer {
  readonly #scheduler: CooperativeScheduler;
  readonly #decompression: Decompressor;
  readonly #maxSyncScanBytes: number;
  #bytesSinceYield = 0;

  /**
   * @param maxSyncBytes the size up to which a batch is processed synchronously. Pass Infinity to do all work
   *   on the event loop, as simulation tests require.
   */
  constructor(
    scheduler: CooperativeScheduler,
    maxSyncBytes?: number,
    decompression = new Decompressor(maxSyncBytes),
  ) {
    this.#scheduler = scheduler;
    this.#decompression = decompression;
    this.#maxSyncScanBytes = maxSyncBytes ?? MAX_SYNC_SCAN_BYTES;
  }

  /**
   * Validates the batch and recompresses it if necessary. Returns synchronously if possible. Throws or
   * rejects only for system errors, never for an invalid batch.
   */
  prepare(batch: ProducedBatch, config: TopicConfig): PreparedBatch | Promise<PreparedBatch> {
    const { records, owner } = batch;
    this.#bytesSinceYield += records.length + BATCH_COST_BYTES;
    if (batchCodecId(records, 0) !== 0 || this.#bytesSinceYield >= BYTES_PER_YIELD) {
      const yielded = this.#maybeYield(owner);
      if (yielded !== undefined) return yielded.then(() => this.#prepare(batch, config));
    }
    return this.#prepare(batch, config);
  }

  #maybeYield(owner: object): Promise<void> | undefined {
    this.#bytesSinceYield = 0;
    return this.#scheduler.yieldIfNeeded(owner);
  }

  #prepare(batch: ProducedBatch, config: TopicConfig): PreparedBatch | Promise<PreparedBatch> {
    const { records: bytes, nowMs, owner } = batch;
    const recompression = findRecompression(bytes, config);
    try {
      const prepared = this.#prepareSync(
        bytes,
        recompression,
        new BatchRecordValidator(bytes, config, nowMs),
      );
      if (prepared !== undefined) return prepared;
    } catch (error) {
      return toValidationError(error);
    }
    return this.#prepareAsync(
      bytes,
      recompression,
      new BatchRecordValidator(bytes, config, nowMs),
      owner,
    ).catch(toValidationError);
  }

  /** Prepares the batch synchronously. Returns undefined if it is too large for that. */
  #prepareSync(
    batch: Uint8Array,
    recompression: Recompression | undefined,
    validator: BatchRecordValidator,
  ): PreparedBatch | undefined {
    const codec = batchCodecId(batch, 0);
    if (codec === 0 && recompression === undefined) {
      if (batch.length > this.#maxSyncScanBytes) return undefined;
      validator.push(batch, RECORD_BATCH_OVERHEAD, batch.length);
      return validator.finish() ?? correctMaxTimestamp(batch, validator);
    }
    const payload = decompressSmall(codec, recordBytes(batch), this.#decompression.maxInlineBytes);
    if (payload === undefined) return undefined;
    validator.push(payload, 0, payload.length);
    const error = validator.finish();
    if (error !== undefined) return error;
    if (recompression === undefined) return correctMaxTimestamp(batch, validator);
    return rebuildBatch(
      batch,
      recompression.codec,
      compress(recompression.codec, payload, recompression.level),
      validator.maxTimestamp,
    );
  }

  async #prepareAsync(
    batch: Uint8Array,
    recompression: Recompression | undefined,
    validator: BatchRecordValidator,
    owner: object,
  ): Promise<PreparedBatch> {
    const codec = batchCodecId(batch, 0);
    if (codec === 0 && recompression === undefined) {
      await this.#scan(validator, batch, RECORD_BATCH_OVERHEAD, owner);
      return validator.finish() ?? correctMaxTimestamp(batch, validator);
    }
    const { semaphore } = this.#decompression;
    await semaphore.acquire(owner);
    try {
      if (recompression === undefined) {
        for await (const chunk of decompressChunks(codec, recordBytes(batch)))
          await this.#scan(validator, chunk, 0, owner);
        return validator.finish() ?? correctMaxTimestamp(batch, validator);
      }
      const payload = await decompressAsync(codec, recordBytes(batch));
      await this.#scan(validator, payload, 0, owner);
      const error = validator.finish();
      if (error !== undefined) return error;
      const compressed = await compressAsync(recompression.codec, payload, recompression.level);
      return rebuildBatch(batch, recompression.codec, compressed, validator.maxTimestamp);
    } finally {
      semaphore.release();
    }
  }

  async #scan(
    validator: BatchRecordValidator,
    bytes: Uint8Array,
    from: number,
    owner: object,
  ): Promise<void> {
    for (let at = from; at < bytes.length; at += BYTES_PER_YIELD) {
      const yielded = this.#maybeYield(owner);
      if (yielded !== undefined) await yielded;
      validator.push(bytes, at, Math.min(at + BYTES_PER_YIELD, bytes.length));
    }
  }
}

function recordBytes(batch: Uint8Array): Uint8Array {
  return batch.subarray(RECORD_BATCH_OVERHEAD);
}

/**
 * Corrects the header's max timestamp in place if it differs from the records' largest timestamp. Timestamp
 * searches rely on this header field.
 */
function correctMaxTimestamp(batch: Uint8Array, { maxTimestamp }: BatchRecordValidator): Uint8Array {
  if (batchMaxTimestamp(batch, 0) !== maxTimestamp)
    setBatchMaxTimestamp(batch, 0, 'CreateTime', maxTimestamp);
  return batch;
}

function toValidationError(error: unknown): BatchValidationError {
  if (error instanceof CompressionError || error instanceof RecordError) return unreadableRecordsError(error);
  throw error;
}
