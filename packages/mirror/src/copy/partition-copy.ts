// Decides what to fetch for one partition, checks the source's batches, and appends them to the copy. It
// sends no request and waits for nothing.
//
//   unloaded --load--> verifying --the last batch is the source's--> copying
//      ^                 ^   |                                        |  |
//      |                 |   +--------- OFFSET_OUT_OF_RANGE ----------+  |
//      |                 |                      v                        |
//      |                 +----- in range --- locating                    |
//      |                 +----- an error, or a new source leader --------+
//      +----------------------- a failed write to the copy --------------+
//
// Any step can stop the partition. `verifying` fetches the last copied batch again. While `copying`, the
// source checks the leader epoch of that batch in each fetch (KIP-595). If compaction has changed that batch,
// the step `comparing` follows `verifying`, and a LogComparer decides.
//
// Invariants:
// - The copy is a prefix of the source's log, apart from what either has compacted or deleted.
// - A stopped partition gets no more batches, and its log start offset no longer follows the source's.
import { ErrorCode, errorName } from '@moldau/protocol';
import type { PartitionData } from '@moldau/protocol/messages/fetch';
import { type MirroredLog, MirrorError, type PartitionStop } from '@moldau/protocol/mirror';
import {
  batchBaseOffset,
  batchEnd,
  batchIsControl,
  batchCodecId,
  batchLastOffset,
  batchRecordCount,
  checkBatch,
  concatRecords,
} from '@moldau/protocol/records';
import { batchIdentity, type BatchIdentity, compareBatches } from '../compare/batch-identity.ts';
import type { Comparison } from '../compare/log-comparer.ts';
import { LagTracker } from './lag-tracker.ts';

/** Stream processors delete the records of these topics as soon as they have processed them. */
const REPARTITION_TOPIC = /[.-]repartition$/;
/** Offsets count as compacted after this many responses without records, although there are later offsets. */
const MAX_EMPTY_RESPONSES = 3;
const RECOPY = 'To copy the topic again, delete it on this cluster.';

export interface PartitionCopyOptions {
  readonly topic: string;
  readonly partition: number;
  readonly log: MirroredLog;
  /** The source's end offset when the mirror began. Earlier records may expire before they are copied. */
  readonly initialEnd: number;
  readonly completeAsOfMs: number;
  /** The timestamp of the last batch that the log had when the mirror began, if it had any. */
  readonly attachedTimestamp?: number | undefined;
}

export class PartitionCopy {
  readonly topic: string;
  readonly partition: number;
  readonly log: MirroredLog;
  readonly lag: LagTracker;
  step: 'unloaded' | 'verifying' | 'comparing' | 'copying' | 'locating' = 'unloaded';
  stop: PartitionStop | undefined;
  /** The source's high watermark, or -1 if it is unknown. */
  sourceEnd = -1;
  /** The source's log start offset, as of the latest verified response. */
  sourceStart = 0;
  /** When the latest successful fetch was sent, in ms since the Unix epoch. */
  contactMs: number | undefined;
  /** False until the source has responded since the last `restart`. */
  hasResponse = false;
  readonly #initialEnd: number;
  readonly #attachedTimestamp: number | undefined;
  /** The end offset that the log has, unless a write has failed. */
  #end = 0;
  #lastBatch: BatchIdentity | undefined;
  /** False if the source has rejected the epoch of `#lastBatch`, although it has the offset. */
  #sendsEpoch = true;
  /** The source's log start offset, as of the latest step `locating`. */
  #locatedStart = 0;
  /** The source's log start offset, if records before it are to be skipped. */
  #skipTo: number | undefined;
  /** When the oldest record of the copy was fetched, if this object has fetched it. */
  #firstFetchMs = 0;
  #empty = { count: 0, sourceEnd: 0 };

  constructor({
    topic,
    partition,
    log,
    initialEnd,
    completeAsOfMs,
    attachedTimestamp,
  }: PartitionCopyOptions) {
    this.topic = topic;
    this.partition = partition;
    this.log = log;
    this.#initialEnd = initialEnd;
    this.#attachedTimestamp = attachedTimestamp;
    // A failover must report these records even if the source never responds to this process.
    if (log.endOffset < initialEnd) this.sourceEnd = initialEnd;
    this.lag = new LagTracker(completeAsOfMs);
  }

  /** Continues at the end of the log, whose appends must all be durable. */
  load(lastBatch: Uint8Array | undefined): void {
    this.#end = this.log.endOffset;
    const identity = lastBatch && batchIdentity(lastBatch);
    this.#lastBatch = identity?.lastOffset === this.#end - 1 ? identity : undefined;
    this.#skipTo = undefined;
    this.step = 'verifying';
    this.restart();
  }

  /** Verifies the copy again. Call it after an error or a leader change, which can both hide a truncation. */
  restart(): void {
    this.hasResponse = false;
    this.#empty.count = 0;
    if (this.step === 'unloaded') return;
    this.step = this.#end > Math.max(this.log.startOffset, this.#locatedStart) ? 'verifying' : 'copying';
  }

  /** Returns the position for the next fetch, or undefined if the partition must not be fetched now. */
  nextFetch(): { readonly offset: number; readonly lastFetchedEpoch: number } | undefined {
    if (this.log.endOffset !== this.#end) this.step = 'unloaded';
    if (this.stop !== undefined || (this.step !== 'verifying' && this.step !== 'copying')) return undefined;
    const lastFetchedEpoch = this.#sendsEpoch ? (this.#lastBatch?.leaderEpoch ?? -1) : -1;
    return { offset: this.#skipTo ?? this.#end - Number(this.step === 'verifying'), lastFetchedEpoch };
  }

  /**
   * Handles the response to the position that `nextFetch` has returned.
   *
   * @param data undefined if the response omits the partition, which means that nothing has changed
   * @param isIdle true if the response has no records for any partition, so that no size limit has applied
   * @throws MirrorError if the fetch must be retried after `restart`
   */
  onFetched(data: PartitionData | undefined, sentMs: number, nowMs: number, isIdle: boolean): void {
    if (this.nextFetch() === undefined || (data === undefined && !this.hasResponse)) return;
    if (data !== undefined && !this.#acceptHeader(data)) return;
    const bytes = data && concatRecords(data.records);
    if (this.step === 'verifying' && this.#lastBatch === undefined) this.step = 'comparing';
    else if (bytes !== undefined && bytes.length > 0) this.#copyBatches(bytes, sentMs, nowMs);
    else this.#onNoRecords(isIdle, nowMs);
    if (this.stop !== undefined || this.step !== 'copying' || this.#skipTo !== undefined) return;
    if (data !== undefined) this.sourceStart = data.logStartOffset;
    this.contactMs = sentMs;
    this.lag.record(this.#end, this.sourceEnd, sentMs);
  }

  /**
   * Handles the source's offsets in the step `locating`. Unlike a fetch, they are never outdated (KIP-207).
   */
  onLocated(start: number, end: number): void {
    this.sourceEnd = end;
    this.#locatedStart = start;
    if (end < this.#end)
      return this.#diverge(`The source ends at offset ${end}, but the copy ends at offset ${this.#end}.`);
    if (start > this.#end) {
      if (start > this.#initialEnd && !REPARTITION_TOPIC.test(this.topic)) {
        const message = `The source deleted the offsets ${this.#end} to ${start - 1} before they were copied.`;
        this.stop = { reason: 'expired', message: `${message} ${RECOPY}` };
        return;
      }
      this.#skipTo = start;
    }
    if (start >= this.#end) this.#lastBatch = undefined;
    else this.#sendsEpoch = false;
    this.restart();
  }

  /** Ends the step `comparing`. */
  onCompared({ isEndRemoved, hasAllTombstones, difference }: Comparison, nowMs: number): void {
    if (isEndRemoved && hasAllTombstones !== true && !this.#acceptCompaction(nowMs)) return;
    if (difference === undefined) this.step = 'copying';
    else if (difference.kind !== 'limit') this.#diverge(describeDifference(difference));
    else this.stop = { reason: 'expired', message: `${describeDifference(difference)} ${RECOPY}` };
  }

  /**
   * Returns true if the source can have removed a tombstone or a transaction marker that the copy lacks. It
   * removes them `delete.retention.ms` after their append at the earliest.
   */
  mayLackTombstones(nowMs: number): boolean {
    // The records of a topic that was writable can be much older than the mirror.
    const sinceMs =
      (this.#end < this.#initialEnd ? this.#attachedTimestamp : undefined) ??
      Math.max(this.lag.completeAsOfMs, this.#firstFetchMs);
    const isEmpty = this.log.endOffset === this.log.startOffset;
    return !isEmpty && nowMs - sinceMs > (this.log.tombstoneRetentionMs ?? Infinity);
  }

  /** Returns false if the response has no usable records. */
  #acceptHeader({ errorCode, divergingEpoch, highWatermark }: PartitionData): boolean {
    if (errorCode !== ErrorCode.NONE && errorCode !== ErrorCode.OFFSET_OUT_OF_RANGE)
      throw new MirrorError(errorCode, `The source rejects the fetch with ${errorName(errorCode)}.`);
    if (errorCode === ErrorCode.NONE && divergingEpoch.endOffset >= 0) {
      this.#diverge(
        `The source no longer has the last copied batch. Its leader epoch ${divergingEpoch.epoch} ends at ` +
          `offset ${divergingEpoch.endOffset}, and the copy has the epoch ${this.#lastBatch?.leaderEpoch} ` +
          `up to offset ${this.#end}.`,
      );
      return false;
    }
    if (errorCode !== ErrorCode.NONE || highWatermark < this.#end) {
      this.step = 'locating';
      return false;
    }
    this.sourceEnd = highWatermark;
    this.hasResponse = true;
    return true;
  }

  #copyBatches(bytes: Uint8Array, sentMs: number, nowMs: number): void {
    this.#empty.count = 0;
    if (this.log.endOffset === this.log.startOffset || this.#skipTo !== undefined)
      this.#firstFetchMs = sentMs;
    let last: Uint8Array | undefined;
    try {
      for (let at = 0; this.stop === undefined && this.step !== 'comparing';) {
        const end = batchEnd(bytes, at);
        // A response can end with a part of a batch.
        if (end < 0) break;
        const batch = bytes.subarray(at, end);
        at = end;
        this.#check(batch);
        if (this.#copyBatch(batch, nowMs)) last = batch;
      }
    } finally {
      if (last !== undefined) {
        const identity = batchIdentity(last);
        this.#lastBatch = identity?.lastOffset === this.#end - 1 ? identity : undefined;
        this.#sendsEpoch = true;
      }
    }
  }

  #check(batch: Uint8Array): void {
    const failure =
      checkBatch(batch, 0, batch.length, 'log') ??
      // The CRC does not cover the base offset.
      (batchBaseOffset(batch, 0) < 0 || batchLastOffset(batch, 0) >= this.sourceEnd
        ? 'offset-range'
        : undefined) ??
      (batchIsControl(batch, 0) && batchCodecId(batch, 0) !== 0 ? 'compressed-marker' : undefined);
    if (failure === undefined) return;
    const problem =
      failure === 'old-magic'
        ? 'has the message format of Kafka 0.10, which Moldau does not store'
        : `is invalid (${failure})`;
    throw new MirrorError(ErrorCode.CORRUPT_MESSAGE, `The source's batch at offset ${this.#end} ${problem}.`);
  }

  /** Returns true if the end of the copy has moved. */
  #copyBatch(batch: Uint8Array, nowMs: number): boolean {
    const [baseOffset, nextOffset] = [batchBaseOffset(batch, 0), batchLastOffset(batch, 0) + 1];
    if (this.#skipTo !== undefined) this.#skip(Math.min(baseOffset, this.#skipTo));
    const overlapping = baseOffset < this.#end ? batchIdentity(batch) : undefined;
    if (this.step === 'verifying') {
      const outcome = overlapping === undefined ? 'unknown' : compareBatches(overlapping, this.#lastBatch!);
      if (outcome !== 'different') {
        this.step = outcome === 'same' ? 'copying' : 'comparing';
        return false;
      }
    }
    if (overlapping !== undefined) {
      this.#diverge(describeDifference({ kind: 'batch', offset: baseOffset }));
      return false;
    }
    if (nextOffset <= this.#end) return false;
    if (batchRecordCount(batch, 0) < nextOffset - this.#end && !this.#acceptCompaction(nowMs)) return false;
    // A filler of the source can begin before the end of the copy.
    if (baseOffset < this.#end) this.log.extendTo(nextOffset);
    else this.log.append(batch);
    this.#end = nextOffset;
    return true;
  }

  #onNoRecords(isIdle: boolean, nowMs: number): void {
    if (this.#skipTo === this.sourceEnd) return this.#skip(this.#skipTo);
    const expectsRecords = this.step === 'verifying' || this.sourceEnd > this.#end;
    // Kafka before 3.9 can compact the last batches of a log away. Without compaction, a response can be
    // empty because the broker is reading from remote storage.
    if (!expectsRecords || !isIdle || this.log.tombstoneRetentionMs === undefined) return;
    if (this.#empty.count++ === 0) this.#empty.sourceEnd = this.sourceEnd;
    if (this.#empty.count < MAX_EMPTY_RESPONSES) return;
    this.#empty.count = 0;
    if (this.step === 'verifying') {
      this.step = 'comparing';
      return;
    }
    if (this.#skipTo !== undefined) this.#skip(this.#skipTo);
    if (this.#empty.sourceEnd > this.#end && !this.#acceptCompaction(nowMs)) return;
    this.log.extendTo(this.#empty.sourceEnd);
    this.#end = this.log.endOffset;
    this.#lastBatch = undefined;
  }

  #skip(offset: number): void {
    this.log.skipTo(offset);
    this.#end = this.log.endOffset;
    this.#skipTo = undefined;
  }

  /** Stops the partition unless compaction can only have removed records that later ones replace. */
  #acceptCompaction(nowMs: number): boolean {
    if (!this.mayLackTombstones(nowMs)) return true;
    const retentionMs = this.log.tombstoneRetentionMs;
    const message =
      `The copy has lagged by more than the topic's delete.retention.ms of ${retentionMs}, and the source has ` +
      `compacted records since. Tombstones or transaction markers may be missing.`;
    this.stop = { reason: 'expired', message: `${message} ${RECOPY}` };
    return false;
  }

  #diverge(reason: string): void {
    this.stop = { reason: 'diverged', message: `${reason} The source was truncated or replaced. ${RECOPY}` };
  }
}

const describeDifference = ({ kind, offset }: NonNullable<Comparison['difference']>): string =>
  ({
    batch: `The source's batch at offset ${offset} differs from the copy.`,
    own: `The source lacks the copy's record at offset ${offset}, and no later record replaces it.`,
    source: `The copy lacks the source's record at offset ${offset}, and no later record replaces it.`,
    limit: `The source has compacted the offsets from ${offset} on, which have too many keys to verify the copy.`,
  })[kind];
