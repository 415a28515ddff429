// Validates the records of produced batches and recompresses them if the topic requires it. One instance
// serves all partitions of the process. It decides where and when the work of batch-job.ts runs:
//
//   uncompressed         scanned in place; the scan of a large batch yields to the event loop
//   compressed           decompressed and scanned in chunks, so it is never fully in memory: on a worker
//                        thread if one is available, else on the event loop (a large batch in time slices)
//   to be recompressed   decompressed in full: on a worker thread if one is available, else on the event loop
//                        if small, and on the libuv thread pool if large
//   shown to a visitor   for schema validation; decompressed in full, in the same three places
//
// Invariants:
// - A batch is decompressed once, except that the start of a large batch can be decompressed again.
// - Memory is bounded. A waiting batch is still part of its request, which counts towards
//   `queued.max.request.bytes`. A batch that pauses with a decoder, or with a decompressed copy (at most
//   MAX_DECOMPRESSED_SIZE), holds a permit of the Decompressor.
// - One connection's backlog does not delay the batches of other connections.
import type { CooperativeScheduler } from '@moldau/primitives';
import {
  compressAsync,
  decompressAsync,
  decompressChunks,
  decompressChunksSync,
} from '@moldau/protocol/compression';
import {
  batchCodecId,
  batchMaxTimestamp,
  batchRecordCount,
  RECORD_BATCH_OVERHEAD,
  RecordCursor,
  setBatchMaxTimestamp,
} from '@moldau/protocol/records';
import type { RecordVisitor } from '@moldau/protocol/records/schema-validator';
import {
  siblingProgram,
  startWorkerThread,
  type ThreadEvents,
  type WorkerThread,
} from '@moldau/runtime/node/worker-thread';
import type { TopicConfig } from '../config/topic-config.ts';
import { Decompressor } from '../resources/decompressor.ts';
import type { WorkerPool } from '../resources/worker-pool.ts';
import type { BatchValidationError } from './append-result.ts';
import {
  type BatchJob,
  type BatchOutcome,
  CompressedBatchScan,
  newValidator,
  recordBytes,
  runInMemory,
  toValidationError,
} from './batch-job.ts';
import {
  type BatchRecordValidator,
  findRecompression,
  rebuildBatch,
  toValidationConfig,
} from './log-validator.ts';

/**
 * Records up to this total size are scanned synchronously. That takes about 1 ms if they are tiny. The value
 * equals the default `max.message.bytes`.
 */
const MAX_SYNC_SCAN_BYTES = 1_048_588;
/** The number of bytes scanned between chances to yield to the event loop. */
const BYTES_PER_YIELD = 256 * 1024;
/** The fixed overhead of preparing one batch, expressed as an equivalent number of scanned bytes. */
const BATCH_COST_BYTES = 1024;
/** Sending a job to a worker thread takes the event loop about 40 µs, so cheaper jobs are not sent. */
const MIN_WORKER_COST = 32 * 1024;
/** Recompression takes roughly this many times as long as validation. */
const RECOMPRESSION_COST_FACTOR = 8;
/** A larger batch is not copied to a worker thread, because it would probably exceed its limits. */
const MAX_WORKER_BATCH_BYTES = 8 * 1024 * 1024;
/** A batch with up to this many records is shown to a visitor synchronously. That takes about 1 ms. */
const MAX_SYNC_VISITS = 10_000;
/** After this many headers, the rest of a batch is visited in slices. A visitor can decode each header. */
const MAX_SYNC_HEADERS = 10_000;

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
  /** The `client.id` of the producer, for log lines. */
  readonly clientId?: string | null;
  /** True if the producer is a part of the broker, such as its scheduler. */
  readonly isInternal?: boolean;
  /** For a schedule topic: returns why the producer may not change repeating schedules, or undefined. */
  readonly authorizeRepeats?: (() => string | undefined) | undefined;
}

export interface Preparer {
  prepare(batch: ProducedBatch, config: TopicConfig): PreparedBatch | Promise<PreparedBatch>;
}

/** The result of a job is undefined if the job exceeds the limits of a worker thread. */
export type BatchWorkers = WorkerPool<BatchJob, BatchOutcome | undefined>;

export class BatchPreparer {
  readonly #scheduler: CooperativeScheduler;
  readonly #decompression: Decompressor;
  readonly #workers: Pick<BatchWorkers, 'find'> | undefined;
  readonly #maxSyncScanBytes: number;
  readonly #isOverdue = (): boolean => this.#scheduler.isOverdue;
  #bytesSinceYield = 0;
  #scratch: Uint8Array | undefined;

  /**
   * @param maxSyncBytes the size up to which a batch is processed synchronously. Pass Infinity and no
   *   `workers` to do all work on the event loop, as simulation tests require.
   */
  constructor(
    scheduler: CooperativeScheduler,
    maxSyncBytes?: number,
    decompression = new Decompressor(maxSyncBytes),
    workers?: Pick<BatchWorkers, 'find'>,
  ) {
    this.#scheduler = scheduler;
    this.#decompression = decompression;
    this.#workers = workers;
    this.#maxSyncScanBytes = maxSyncBytes ?? MAX_SYNC_SCAN_BYTES;
  }

  /**
   * Validates the batch and recompresses it if necessary. Returns synchronously if possible. Throws or
   * rejects only for system errors, never for an invalid batch.
   *
   * @param visit receives each record of a well-formed batch. With a visitor, the batch is not recompressed.
   */
  prepare(
    { records, nowMs, owner }: ProducedBatch,
    config: TopicConfig,
    visit?: RecordVisitor,
  ): PreparedBatch | Promise<PreparedBatch> {
    const recompression = visit === undefined ? findRecompression(records, config) : undefined;
    const job = { records, config, nowMs, recompression };
    this.#bytesSinceYield += records.length + BATCH_COST_BYTES;
    const mayYield = !isScannedInPlace(job) || this.#isYieldDue(records);
    const yielded = mayYield ? this.#maybeYield(owner) : undefined;
    return yielded === undefined
      ? this.#prepare(job, owner, visit)
      : yielded.then(() => this.#prepare(job, owner, visit));
  }

  /**
   * A batch that yields waits behind every busy connection, and the count of bytes may stem from earlier
   * event loop iterations. A tiny batch therefore yields only if the current slice is overdue.
   */
  #isYieldDue(records: Uint8Array): boolean {
    if (this.#bytesSinceYield < BYTES_PER_YIELD) return false;
    this.#bytesSinceYield = 0;
    this.#scheduler.startSlice();
    return records.length > BATCH_COST_BYTES || this.#scheduler.isOverdue;
  }

  #maybeYield(owner: object): Promise<void> | undefined {
    this.#bytesSinceYield = 0;
    return this.#scheduler.yieldIfNeeded(owner);
  }

  #prepare(job: BatchJob, owner: object, visit?: RecordVisitor): PreparedBatch | Promise<PreparedBatch> {
    try {
      let outcome: BatchOutcome | Promise<BatchOutcome>;
      if (visit !== undefined) outcome = this.#inspect(job, owner, visit);
      else if (isScannedInPlace(job)) outcome = this.#scanInPlace(job, owner);
      else outcome = this.#runOnWorker(job, owner) ?? this.#runHere(job, owner);
      if (!(outcome instanceof Promise)) return toPrepared(job, outcome);
      return outcome.then((settled) => toPrepared(job, settled), toValidationError);
    } catch (error) {
      return toValidationError(error);
    }
  }

  #scanInPlace(job: BatchJob, owner: object): BatchOutcome | Promise<BatchOutcome> {
    const { records } = job;
    const validator = newValidator(job);
    if (records.length > this.#maxSyncScanBytes)
      return this.#scan(validator, records, RECORD_BATCH_OVERHEAD, owner).then(() => finish(validator));
    validator.push(records, RECORD_BATCH_OVERHEAD, records.length);
    return finish(validator);
  }

  #inspect(job: BatchJob, owner: object, visit: RecordVisitor): BatchOutcome | Promise<BatchOutcome> {
    const compressed = { codec: batchCodecId(job.records, 0), bytes: recordBytes(job) };
    if (compressed.codec === 0) return this.#scanAndVisit(job, compressed.bytes, owner, visit);
    const inspectLarge = (): Promise<BatchOutcome> =>
      this.#decompression.withDecompressed(compressed, owner, (payload) =>
        this.#scanAndVisit(job, payload, owner, visit),
      );
    if (batchRecordCount(job.records, 0) > MAX_SYNC_VISITS) return inspectLarge();
    // A worker thread returns the decompressed records if it is asked to recompress them without a codec.
    const posted =
      job.records.length < MIN_WORKER_COST
        ? undefined
        : this.#post({ ...job, recompression: { codec: 'none', level: undefined } });
    if (posted === undefined) {
      const payload = this.#decompressToScratch(compressed.codec, compressed.bytes);
      return payload === undefined ? inspectLarge() : this.#scanAndVisit(job, payload, owner, visit);
    }
    return posted.then((outcome) => {
      if (outcome === undefined) return inspectLarge();
      if (typeof outcome === 'number' || !('recompressed' in outcome)) return outcome;
      const plain = outcome.recompressed;
      const maxTimestamp = batchMaxTimestamp(plain, 0);
      const visiting = this.#visit(plain, plain.subarray(RECORD_BATCH_OVERHEAD), owner, visit);
      return visiting?.then(() => maxTimestamp) ?? maxTimestamp;
    });
  }

  /**
   * Returns the decompressed bytes, which are valid until the next call. They are small enough to be scanned
   * synchronously. Returns undefined if they are larger, or take too long.
   */
  #decompressToScratch(codec: number, bytes: Uint8Array): Uint8Array | undefined {
    const limit = Math.min(this.#maxSyncScanBytes, MAX_SYNC_SCAN_BYTES);
    const chunks = bytes.length > limit ? undefined : decompressChunksSync(codec, bytes);
    if (chunks === undefined) return undefined;
    const scratch = (this.#scratch ??= new Uint8Array(limit));
    let size = 0;
    for (const chunk of chunks) {
      if (size + chunk.length > limit || this.#isOverdue()) return undefined;
      scratch.set(chunk, size);
      size += chunk.length;
    }
    return scratch.subarray(0, size);
  }

  /** @param payload the decompressed records */
  #scanAndVisit(
    job: BatchJob,
    payload: Uint8Array,
    owner: object,
    visit: RecordVisitor,
  ): BatchOutcome | Promise<BatchOutcome> {
    const validator = newValidator(job);
    if (payload.length > this.#maxSyncScanBytes || batchRecordCount(job.records, 0) > MAX_SYNC_VISITS) {
      const cursor = new RecordCursor(job.records, 0, payload, 0, payload.length);
      return this.#scan(validator, payload, 0, owner).then(
        () =>
          validator.finish() ?? this.#visitInSlices(cursor, owner, visit).then(() => validator.maxTimestamp),
      );
    }
    validator.push(payload, 0, payload.length);
    const error = validator.finish();
    if (error !== undefined) return error;
    const visiting = this.#visit(job.records, payload, owner, visit);
    return visiting?.then(() => validator.maxTimestamp) ?? validator.maxTimestamp;
  }

  /** Returns undefined if it has visited all records synchronously. */
  #visit(
    batch: Uint8Array,
    payload: Uint8Array,
    owner: object,
    visit: RecordVisitor,
  ): Promise<void> | undefined {
    const cursor = new RecordCursor(batch, 0, payload, 0, payload.length);
    for (let visited = 1, headers = 0; cursor.next(); visited++) {
      visit(cursor);
      headers += cursor.headerCount;
      if (headers <= MAX_SYNC_HEADERS) continue;
      // The payload can be the scratch buffer, which the next batch overwrites.
      const rest = new RecordCursor(batch, 0, new Uint8Array(payload), 0, payload.length);
      for (let skipped = 0; skipped < visited; skipped++) rest.next();
      return this.#visitInSlices(rest, owner, visit);
    }
    return undefined;
  }

  async #visitInSlices(cursor: RecordCursor, owner: object, visit: RecordVisitor): Promise<void> {
    // A visit, and each header that it decodes, costs about as much as scanning this many bytes.
    const visitCostBytes = 256;
    while (cursor.next()) {
      visit(cursor);
      this.#bytesSinceYield += cursor.sizeInBytes + (1 + cursor.headerCount) * visitCostBytes;
      if (this.#bytesSinceYield >= BYTES_PER_YIELD) await this.#maybeYield(owner);
    }
  }

  /** Returns undefined if the job does not suit a worker thread, or if no thread is available. */
  #runOnWorker(job: BatchJob, owner: object): Promise<BatchOutcome> | undefined {
    return this.#post(job)?.then((outcome) => outcome ?? this.#runLarge(job, undefined, owner));
  }

  #post(job: BatchJob): Promise<BatchOutcome | undefined> | undefined {
    const { records, recompression } = job;
    const cost = records.length * (recompression === undefined ? 1 : RECOMPRESSION_COST_FACTOR);
    if (cost < MIN_WORKER_COST || records.length > MAX_WORKER_BATCH_BYTES) return undefined;
    const run = this.#workers?.find(cost);
    if (run === undefined) return undefined;
    // The batch is a view of its request, which must stay on this thread.
    const copy = new Uint8Array(records);
    return run({ ...job, records: copy, config: toValidationConfig(job.config) }, [copy.buffer]);
  }

  #runHere(job: BatchJob, owner: object): BatchOutcome | Promise<BatchOutcome> {
    const scan = job.records.length > this.#maxSyncScanBytes ? undefined : CompressedBatchScan.start(job);
    const outcome =
      scan === undefined
        ? runInMemory(job, this.#decompression.maxInlineBytes)
        : scan.advance(this.#maxSyncScanBytes, this.#isOverdue);
    return outcome ?? this.#runLarge(job, scan, owner);
  }

  /** @param paused the scan of the batch, if it has begun */
  async #runLarge(
    job: BatchJob,
    paused: CompressedBatchScan | undefined,
    owner: object,
  ): Promise<BatchOutcome> {
    const { semaphore } = this.#decompression;
    const acquired = semaphore.acquire(owner);
    if (acquired !== undefined) {
      // A decoder can hold a large window, so a batch that waits for a permit starts over.
      paused?.close();
      paused = undefined;
      await acquired;
    }
    try {
      await this.#maybeYield(owner);
      const scan = paused ?? CompressedBatchScan.start(job);
      if (scan === undefined) return await this.#runOnThreadPool(job, owner);
      for (;;) {
        const outcome = scan.advance(0, () => true);
        if (outcome !== undefined) return outcome;
        await this.#maybeYield(owner);
      }
    } finally {
      semaphore.release();
    }
  }

  async #runOnThreadPool(job: BatchJob, owner: object): Promise<BatchOutcome> {
    const { records, recompression } = job;
    const codec = batchCodecId(records, 0);
    const validator = newValidator(job);
    if (recompression === undefined) {
      for await (const chunk of decompressChunks(codec, recordBytes(job)))
        await this.#scan(validator, chunk, 0, owner);
      return finish(validator);
    }
    const payload = await decompressAsync(codec, recordBytes(job));
    await this.#scan(validator, payload, 0, owner);
    const error = validator.finish();
    if (error !== undefined) return error;
    const compressed = await compressAsync(recompression.codec, payload, recompression.level);
    return { recompressed: rebuildBatch(records, recompression.codec, compressed, validator.maxTimestamp) };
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

/** Starts a thread for `BatchWorkers`. */
export function startBatchWorker(events: ThreadEvents<BatchOutcome | undefined>): WorkerThread<BatchJob> {
  // Jobs allocate little on the heap. V8's default would let each thread grow by tens of MB.
  return startWorkerThread(siblingProgram(import.meta.url, 'batch-worker'), events, {
    maxYoungGenerationSizeMb: 2,
  });
}

function isScannedInPlace({ records, recompression }: BatchJob): boolean {
  return recompression === undefined && batchCodecId(records, 0) === 0;
}

/** @throws RecordError if records are missing */
function finish(validator: BatchRecordValidator): BatchOutcome {
  return validator.finish() ?? validator.maxTimestamp;
}

/**
 * Returns the batch to append, or the error. Corrects the header's max timestamp in place if it differs from
 * the records' largest timestamp, because timestamp searches rely on this header field.
 */
function toPrepared({ records }: BatchJob, outcome: BatchOutcome): PreparedBatch {
  if (typeof outcome !== 'number') return 'recompressed' in outcome ? outcome.recompressed : outcome;
  if (batchMaxTimestamp(records, 0) !== outcome) setBatchMaxTimestamp(records, 0, 'CreateTime', outcome);
  return records;
}
