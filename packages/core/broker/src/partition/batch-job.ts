// The CPU-heavy part of preparing a produced batch: decompression, record validation and recompression. The
// code is synchronous and uses no broker state, so it runs the same on the event loop and on a worker thread.
//
// Invariants:
// - A job and its outcome are plain data, which can be sent to another thread.
// - A job never modifies its batch.
import { compress, CompressionError, decompressChunksSync } from '@moldau/protocol/compression';
import { batchCodecId, RECORD_BATCH_OVERHEAD, RecordError } from '@moldau/protocol/records';
import { decompressSmall } from '../resources/decompressor.ts';
import { type BatchValidationError, unreadableRecordsError } from './append-result.ts';
import {
  BatchRecordValidator,
  rebuildBatch,
  type Recompression,
  type ValidationConfig,
} from './log-validator.ts';

export interface BatchJob {
  /** The record batch. Its header must have passed `validateProducedBatch`. */
  readonly records: Uint8Array;
  readonly config: ValidationConfig;
  readonly recompression: Recompression | undefined;
  /** The arrival time, in milliseconds since the Unix epoch. */
  readonly nowMs: number;
}

/** The largest record timestamp of a valid batch, the recompressed batch, or the reason for a rejection. */
export type BatchOutcome = number | { readonly recompressed: Uint8Array } | BatchValidationError;

/** Validates a compressed batch chunk by chunk. The caller can pause between calls of `advance`. */
export class CompressedBatchScan {
  readonly #validator: BatchRecordValidator;
  readonly #chunks: Generator<Uint8Array, void, void>;

  private constructor(validator: BatchRecordValidator, chunks: Generator<Uint8Array, void, void>) {
    this.#validator = validator;
    this.#chunks = chunks;
  }

  /**
   * Returns undefined if the batch needs recompression, or cannot be decompressed in synchronous steps.
   * @throws CompressionError
   */
  static start(job: BatchJob): CompressedBatchScan | undefined {
    if (job.recompression !== undefined) return undefined;
    const chunks = decompressChunksSync(batchCodecId(job.records, 0), recordBytes(job));
    return chunks && new CompressedBatchScan(newValidator(job), chunks);
  }

  /**
   * Continues the scan. Returns undefined if it pauses, which it does after more than `maxBytes` of records
   * or once `shouldPause` returns true. The caller must then call `advance` again, or `close`.
   * @throws CompressionError or RecordError
   */
  advance(maxBytes: number, shouldPause: () => boolean): BatchOutcome | undefined {
    try {
      for (let size = 0, next = this.#chunks.next(); next.done !== true; next = this.#chunks.next()) {
        this.#validator.push(next.value, 0, next.value.length);
        size += next.value.length;
        if (size > maxBytes || shouldPause()) return undefined;
      }
    } catch (error) {
      this.close();
      throw error;
    }
    return this.#validator.finish() ?? this.#validator.maxTimestamp;
  }

  /** Frees the decoder. */
  close(): void {
    this.#chunks.return();
  }
}

/**
 * Runs the job with the batch fully decompressed in memory. Returns undefined if the batch exceeds `maxBytes`
 * before or after decompression.
 * @throws CompressionError or RecordError
 */
export function runInMemory(job: BatchJob, maxBytes: number): BatchOutcome | undefined {
  const { records, recompression } = job;
  const payload = decompressSmall(batchCodecId(records, 0), recordBytes(job), maxBytes);
  if (payload === undefined) return undefined;
  const validator = newValidator(job);
  validator.push(payload, 0, payload.length);
  const error = validator.finish();
  if (error !== undefined) return error;
  if (recompression === undefined) return validator.maxTimestamp;
  const compressed = compress(recompression.codec, payload, recompression.level);
  return { recompressed: rebuildBatch(records, recompression.codec, compressed, validator.maxTimestamp) };
}

// A worker thread runs its jobs one after another. These limits keep a decompression bomb from delaying the
// jobs after it. They also limit the thread's memory.
const MAX_WORKER_SCAN_BYTES = 16 * 1024 * 1024;
const MAX_WORKER_SCAN_MS = 50;
const MAX_WORKER_IN_MEMORY_BYTES = 2 * 1024 * 1024;

/**
 * Runs the job within the limits for a worker thread. Returns undefined if the job exceeds them.
 * @param monotonicMs reads a monotonic clock
 */
export function runOnWorker(job: BatchJob, monotonicMs: () => number): BatchOutcome | undefined {
  const deadlineMs = monotonicMs() + MAX_WORKER_SCAN_MS;
  try {
    const scan = CompressedBatchScan.start(job);
    if (scan === undefined) return runInMemory(job, MAX_WORKER_IN_MEMORY_BYTES);
    const outcome = scan.advance(MAX_WORKER_SCAN_BYTES, () => monotonicMs() > deadlineMs);
    scan.close();
    return outcome;
  } catch (error) {
    return toValidationError(error);
  }
}

export function newValidator({ records, config, nowMs }: BatchJob): BatchRecordValidator {
  return new BatchRecordValidator(records, config, nowMs);
}

/** Returns the part of the batch after its header. */
export function recordBytes({ records }: BatchJob): Uint8Array {
  return records.subarray(RECORD_BATCH_OVERHEAD);
}

/** Converts an error that an invalid batch caused. Rethrows any other error. */
export function toValidationError(error: unknown): BatchValidationError {
  if (error instanceof CompressionError || error instanceof RecordError) return unreadableRecordsError(error);
  throw error;
}
