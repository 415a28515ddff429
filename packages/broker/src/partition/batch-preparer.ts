// Validates the records of produced batches and recompresses them if the topic requires it. One instance
// serves all partitions of the process.
//
//   uncompressed        scanned in place; a large batch yields to the event loop
//   compressed, small   decompressed synchronously, which is faster than using a thread
//   compressed, large   decompressed on the thread pool in chunks, so it is never fully in memory
//   to be recompressed  as above, but decompressed in full
//
// Invariants:
// - A batch is decompressed once, except that a small prefix may be decompressed twice.
// - Memory is bounded. Waiting batches are request frames (`queued.max.request.bytes`). A batch on the thread
//   pool holds a few chunks, or one decompressed copy (at most MAX_DECOMPRESSED_SIZE) and one compressed
//   copy.
// - One connection's backlog does not delay the batches of other connections.
import { CompressionError } from '@moldau/protocol/compression/codec.ts';
import {
  compress,
  compressAsync,
  decompressAsync,
  decompressInPieces,
} from '@moldau/protocol/compression/compression.ts';
import {
  batchCodecId,
  batchMaxTimestamp,
  RECORD_BATCH_OVERHEAD,
  setBatchMaxTimestamp,
} from '@moldau/protocol/records/batch-header.ts';
import { RecordError } from '@moldau/protocol/records/record-error.ts';
import { Decompression, decompressSmall } from '../fairness/decompression.ts';
import type { Turns } from '../fairness/turns.ts';
import type { TopicConfig } from '../settings/topic-config.ts';
import { unreadable, type ProduceProblem } from './produce-problem.ts';
import { ProducedRecords } from './produced-records.ts';
import { recompressionOf, withRecords, type Recompression } from './recompress.ts';

/**
 * An uncompressed batch up to this size is scanned synchronously, which takes 1 ms with tiny records. Equals
 * the default `max.message.bytes`.
 */
const WALKED_AT_ONCE_BYTES = 1_048_588;
/** The number of bytes scanned between chances to yield to the event loop. */
const WALKED_BETWEEN_PAUSES_BYTES = 256 * 1024;
/** The fixed cost of a batch, expressed in scanned bytes. */
const BATCH_BYTES = 1024;

/** The batch to append, or the reason for rejecting it. */
export type PreparedBatch = Uint8Array | ProduceProblem;

export interface ProducedBatch {
  /** The header must have passed `validateProducedBatch`. Its max timestamp is corrected in place. */
  readonly records: Uint8Array;
  /** The arrival time, in milliseconds since the Unix epoch. */
  readonly nowMs: number;
  /** The connection that sent the batch. */
  readonly owner: object;
}

export class BatchPreparer {
  readonly #turns: Turns;
  readonly #decompression: Decompression;
  readonly #walkedAtOnce: number;
  #walkedSincePause = 0;

  /** @param maxSyncBytes pass Infinity to do all work on the event loop, as the simulation requires */
  constructor(turns: Turns, atOnceBytes?: number, decompression = new Decompression(atOnceBytes)) {
    this.#turns = turns;
    this.#decompression = decompression;
    this.#walkedAtOnce = atOnceBytes ?? WALKED_AT_ONCE_BYTES;
  }

  /**
   * Returns synchronously if possible. Throws or rejects only for system errors, never for an invalid batch.
   */
  prepare(batch: ProducedBatch, config: TopicConfig): PreparedBatch | Promise<PreparedBatch> {
    const { records, owner } = batch;
    this.#walkedSincePause += records.length + BATCH_BYTES;
    if (batchCodecId(records, 0) !== 0 || this.#walkedSincePause >= WALKED_BETWEEN_PAUSES_BYTES) {
      const pause = this.#pause(owner);
      if (pause !== undefined) return pause.then(() => this.#prepare(batch, config));
    }
    return this.#prepare(batch, config);
  }

  #pause(owner: object): Promise<void> | undefined {
    this.#walkedSincePause = 0;
    return this.#turns.pause(owner);
  }

  #prepare(batch: ProducedBatch, config: TopicConfig): PreparedBatch | Promise<PreparedBatch> {
    const { records: bytes, nowMs, owner } = batch;
    const to = recompressionOf(bytes, config);
    try {
      const prepared = this.#atOnce(bytes, to, new ProducedRecords(bytes, config, nowMs));
      if (prepared !== undefined) return prepared;
    } catch (error) {
      return problemOf(error);
    }
    return this.#later(bytes, to, new ProducedRecords(bytes, config, nowMs), owner).catch(problemOf);
  }

  /** Returns undefined if the batch is too large to process synchronously. */
  #atOnce(
    batch: Uint8Array,
    to: Recompression | undefined,
    records: ProducedRecords,
  ): PreparedBatch | undefined {
    const codec = batchCodecId(batch, 0);
    if (codec === 0 && to === undefined) {
      if (batch.length > this.#walkedAtOnce) return undefined;
      records.push(batch, RECORD_BATCH_OVERHEAD, batch.length);
      return records.finish() ?? stamped(batch, records);
    }
    const payload = decompressSmall(codec, payloadOf(batch), this.#decompression.atOnceBytes);
    if (payload === undefined) return undefined;
    records.push(payload, 0, payload.length);
    const problem = records.finish();
    if (problem !== undefined) return problem;
    if (to === undefined) return stamped(batch, records);
    return withRecords(batch, to.codec, compress(to.codec, payload, to.level), records.maxTimestamp);
  }

  async #later(
    batch: Uint8Array,
    to: Recompression | undefined,
    records: ProducedRecords,
    owner: object,
  ): Promise<PreparedBatch> {
    const codec = batchCodecId(batch, 0);
    if (codec === 0 && to === undefined) {
      await this.#walk(records, batch, RECORD_BATCH_OVERHEAD, owner);
      return records.finish() ?? stamped(batch, records);
    }
    const { places } = this.#decompression;
    await places.take(owner);
    try {
      if (to === undefined) {
        for await (const piece of decompressInPieces(codec, payloadOf(batch)))
          await this.#walk(records, piece, 0, owner);
        return records.finish() ?? stamped(batch, records);
      }
      const payload = await decompressAsync(codec, payloadOf(batch));
      await this.#walk(records, payload, 0, owner);
      const problem = records.finish();
      if (problem !== undefined) return problem;
      const compressed = await compressAsync(to.codec, payload, to.level);
      return withRecords(batch, to.codec, compressed, records.maxTimestamp);
    } finally {
      places.leave();
    }
  }

  async #walk(records: ProducedRecords, bytes: Uint8Array, from: number, owner: object): Promise<void> {
    for (let at = from; at < bytes.length; at += WALKED_BETWEEN_PAUSES_BYTES) {
      const pause = this.#pause(owner);
      if (pause !== undefined) await pause;
      records.push(bytes, at, Math.min(at + WALKED_BETWEEN_PAUSES_BYTES, bytes.length));
    }
  }
}

function payloadOf(batch: Uint8Array): Uint8Array {
  return batch.subarray(RECORD_BATCH_OVERHEAD);
}

/**
 * Sets the header's max timestamp from the records, whatever the producer wrote. Timestamp searches rely on
 * it.
 */
function stamped(batch: Uint8Array, { maxTimestamp }: ProducedRecords): Uint8Array {
  if (batchMaxTimestamp(batch, 0) !== maxTimestamp)
    setBatchMaxTimestamp(batch, 0, 'CreateTime', maxTimestamp);
  return batch;
}

function problemOf(error: unknown): ProduceProblem {
  if (error instanceof CompressionError || error instanceof RecordError) return unreadable(error);
  throw error;
}
