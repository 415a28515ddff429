// Reads the committed records of a schedule topic in order. It sends Fetch requests itself, because it needs
// two things that the consumer hides: the exact position after transaction markers, and records that it can
// skip without allocating them.
//
// Invariants:
// - `position` is never beyond the first record of an open transaction.
// - Every committed record before `position` was visited once, unless compaction had removed it.

import { type Kafka, KafkaError } from '@moldau/client';
import { freeResponse } from '@moldau/client/cluster';
import { AbortedTransactions, acquireConnectionKey, withAbort } from '@moldau/client/service';
import { backoff, InternalLimit, invariant, sleep } from '@moldau/primitives';
import { codecName, type CodecName } from '@moldau/protocol/compression';
import { ErrorCode, errorMessage, errorName, isTopicRecreated, uuidToString } from '@moldau/protocol';
import {
  fetchRequest,
  type FetchResponse,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  type PartitionData,
} from '@moldau/protocol/messages/fetch';
import {
  batchCodecId,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchPositions,
  batchProducerId,
  checkBatch,
  concatRecords,
  openBatch,
  openBatchAsync,
  type RecordCursor,
} from '@moldau/protocol/records';
import { SCHEDULE_TOMBSTONE_RETENTION_MS } from '@moldau/protocol/records/schedule';
import { FetchLimits } from './fetch-limits.ts';
import { ReloadError } from './reload-error.ts';

const FETCH = { request: fetchRequest, response: fetchResponse };
const READ_COMMITTED = 1;
/** Visiting this many bytes of records blocks the event loop for a few milliseconds. */
const FETCH_BYTES = new InternalLimit('scheduler.fetch-bytes', 1024 * 1024, [1, 400]);
/** The reader pauses within a batch after this much work, because it shares the broker's event loop. */
const BYTES_PER_PAUSE = new InternalLimit('scheduler.bytes-per-pause', 1024 * 1024, [1, 700]);
/** The work for a record and for a header, as a number of bytes that take as long. */
const RECORD_COST_BYTES = 192;
const HEADER_COST_BYTES = 32;
/** After this time without a response, the reader looks for a new leader. */
const ATTEMPT_TIMEOUT_MS = 10_000;
const MAX_ATTEMPTS = 10;
const RETRY_BACKOFF = { initial: 20, max: 1000 };
/** A reader that has not reached the end for this long could miss a tombstone. */
const MAX_BEHIND_MS = SCHEDULE_TOMBSTONE_RETENTION_MS / 2;

const BY_COMPRESSION_RATIO: readonly (CodecName | undefined)[] = ['none', 'snappy', 'lz4', 'gzip', 'zstd'];

/** Receives a record that has a key. Its bytes are valid only during the call. */
export type ScheduleVisitor = (record: RecordCursor) => void;

interface Leader {
  readonly leader: number;
  readonly leaderEpoch: number;
}

export class ScheduleLog {
  readonly topic: string;
  /** The next offset to read. */
  position: number;
  /** The high watermark in the latest response, or undefined before the first. */
  highWatermark: number | undefined;
  /** The last stable offset in the latest response. */
  lastStableOffset = 0;
  /** The strongest codec of the batches that were visited. */
  codec: CodecName = 'none';
  readonly #cluster: Kafka['cluster'];
  readonly #topicId: Uint8Array;
  readonly #signal: AbortSignal;
  readonly #limits: FetchLimits;
  #woken = new AbortController();
  #reachedEndAt: { readonly wallMs: number; readonly monotonicMs: number };

  private constructor(kafka: Kafka, topic: string, topicId: Uint8Array, start: number, signal: AbortSignal) {
    this.topic = topic;
    this.position = start;
    this.#cluster = kafka.cluster;
    this.#topicId = topicId;
    this.#signal = signal;
    this.#limits = FetchLimits.of(kafka);
    this.#reachedEndAt = this.#now();
  }

  /**
   * Opens a reader at the start of the topic.
   *
   * @throws KafkaError
   */
  static async open(kafka: Kafka, topic: string, signal: AbortSignal): Promise<ScheduleLog> {
    const { id } = (await kafka.cluster.topics([topic], { signal })).get(topic)!;
    const { offset } = await kafka.admin.offsets.list({ topic, partition: 0, at: 'earliest' }, { signal });
    return new ScheduleLog(kafka, topic, id, offset, signal);
  }

  /** Whether an open transaction hid records in the latest response. */
  get isBlocked(): boolean {
    const { position, lastStableOffset, highWatermark } = this;
    return highWatermark !== undefined && position >= lastStableOffset && position < highWatermark;
  }

  /** Says why the reader cannot continue. */
  describeBlock(): string {
    return (
      `The topic ${this.topic} cannot be read beyond offset ${this.position}, ` +
      'because a producer has an open transaction there.'
    );
  }

  get topicId(): string {
    return uuidToString(this.#topicId);
  }

  /**
   * Fetches once, and visits the records. Returns the number of fetched bytes.
   *
   * @param waitMs how long the broker waits for records
   * @param endOffset returns the offset at which to stop. It can increase during the call.
   * @throws KafkaError after several attempts, or ReloadError
   */
  async read(visit: ScheduleVisitor, waitMs: number, endOffset = (): number => Infinity): Promise<number> {
    const data = await this.#fetchWithRetries(waitMs);
    const now = this.#now();
    const { wallMs, monotonicMs } = this.#reachedEndAt;
    // The monotonic clock stops while a machine is suspended.
    if (Math.max(now.wallMs - wallMs, now.monotonicMs - monotonicMs) > MAX_BEHIND_MS)
      throw new ReloadError(
        'READER_TOO_SLOW',
        `The reader of ${this.topic} could have missed a cancellation.`,
      );
    this.highWatermark = data.highWatermark;
    this.lastStableOffset = data.lastStableOffset;
    const bytes = concatRecords(data.records);
    const size = bytes.length;
    const start = this.position;
    await this.#visitBatches(bytes, data, visit, endOffset);
    invariant(this.position >= start, 'the position has moved back, so records would be visited twice');
    // A scan would otherwise keep tens of megabytes of responses until the next garbage collection.
    if (size > 0) freeResponse(bytes);
    if (this.position >= data.lastStableOffset) this.#reachedEndAt = now;
    return size;
  }

  /** Makes a read that shares the periodic check with other readers fetch now. */
  wake(): void {
    this.#woken.abort();
  }

  #now(): { wallMs: number; monotonicMs: number } {
    const { clock } = this.#cluster;
    return { wallMs: clock.now(), monotonicMs: clock.monotonic() };
  }

  async #visitBatches(
    bytes: Uint8Array,
    data: PartitionData,
    visit: ScheduleVisitor,
    endOffset: () => number,
  ): Promise<void> {
    const aborted = new AbortedTransactions(data.abortedTransactions ?? []);
    for (const at of batchPositions(bytes)) {
      if (this.position >= endOffset()) return;
      const failure = checkBatch(bytes, at, bytes.length, 'log');
      if (failure !== undefined)
        throw this.#error(ErrorCode.CORRUPT_MESSAGE, `a batch is corrupt: ${failure}`);
      const producerId = batchProducerId(bytes, at);
      const lastOffset = batchLastOffset(bytes, at);
      const stopOffset = (): number => Math.min(lastOffset + 1, endOffset());
      if (batchIsControl(bytes, at)) {
        aborted.onControlBatch(producerId, lastOffset, openBatch(bytes, at));
        this.#advanceTo(stopOffset());
      } else if (batchIsTransactional(bytes, at) && aborted.isAborted(producerId, lastOffset)) {
        this.#advanceTo(stopOffset());
      } else {
        await this.#visitBatch(bytes, at, visit, stopOffset);
      }
      // The rest of this batch is read by the next call.
      if (this.position <= lastOffset) return;
    }
  }

  async #visitBatch(
    bytes: Uint8Array,
    at: number,
    visit: ScheduleVisitor,
    stopOffset: () => number,
  ): Promise<void> {
    const codec = codecName(batchCodecId(bytes, at));
    if (codec === 'none') return await this.#visitRecords(openBatch(bytes, at), visit, stopOffset());
    if (BY_COMPRESSION_RATIO.indexOf(codec) > BY_COMPRESSION_RATIO.indexOf(this.codec)) this.codec = codec!;
    await this.#limits.inLane('decompress', this.topic, async () => {
      this.#signal.throwIfAborted();
      const records = await openBatchAsync(bytes, at);
      await this.#visitRecords(records, visit, stopOffset());
    });
  }

  async #visitRecords(record: RecordCursor, visit: ScheduleVisitor, stopOffset: number): Promise<void> {
    const bytesPerPause = BYTES_PER_PAUSE.value;
    let costBytes = 0;
    while (record.next() && record.offset < stopOffset) {
      if (!record.hasKey || record.offset < this.position) continue;
      visit(record);
      // The other loops run during a pause, and a later record can be malformed.
      this.position = record.offset + 1;
      costBytes += record.sizeInBytes + RECORD_COST_BYTES + record.headerCount * HEADER_COST_BYTES;
      if (costBytes < bytesPerPause) continue;
      costBytes = 0;
      // A timer would add a millisecond to each pause, and thus seconds to a restart.
      await new Promise<void>((resolve) => this.#cluster.clock.defer(resolve));
      this.#signal.throwIfAborted();
    }
    this.#advanceTo(stopOffset);
  }

  /** A response can begin with offsets that were already read. */
  #advanceTo(offset: number): void {
    this.position = Math.max(this.position, offset);
  }

  async #fetchWithRetries(waitMs: number): Promise<PartitionData> {
    const { clock, random } = this.#cluster;
    for (let failures = 1; ; failures++) {
      try {
        return await this.#fetch(waitMs);
      } catch (error) {
        this.#cluster.refreshMetadata().catch(() => {});
        const isTransient =
          error instanceof KafkaError && (error.retriable || error.code === 'CONNECTION_FAILED');
        if (!isTransient || failures === MAX_ATTEMPTS) throw error;
      }
      await sleep(clock, backoff(RETRY_BACKOFF, failures, random), this.#signal);
    }
  }

  async #fetch(waitMs: number): Promise<PartitionData> {
    const leader = await this.#findLeader();
    const { responses, errorCode: requestError } = await this.#sendWithinLimits(leader, waitMs);
    const data = responses[0]?.partitions[0];
    const errorCode = requestError || (data?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR);
    if (errorCode === ErrorCode.OFFSET_OUT_OF_RANGE)
      throw new ReloadError(
        'OFFSET_REMOVED',
        `The topic ${this.topic} no longer has the offset ${this.position}.`,
      );
    if (errorCode !== ErrorCode.NONE) throw this.#error(errorCode);
    return data!;
  }

  async #findLeader(): Promise<Leader> {
    const { topic } = this;
    const options = { signal: this.#signal, timeout: ATTEMPT_TIMEOUT_MS, allowMissing: true };
    const info = (await this.#cluster.topics([topic], options)).get(topic);
    if (info === undefined || isTopicRecreated(this.#topicId, info.id))
      throw new ReloadError('TOPIC_DELETED', `The topic ${topic} was deleted.`);
    const partition = info.partitions[0];
    if (partition === undefined || partition.leader < 0) throw this.#error(ErrorCode.LEADER_NOT_AVAILABLE);
    return partition;
  }

  /** Chooses one of the ways in the header of fetch-limits.ts. */
  async #sendWithinLimits(leader: Leader, waitMs: number): Promise<FetchResponse> {
    const sendInLane = (maxWaitMs: number): Promise<FetchResponse> =>
      this.#limits.inLane(`fetch from ${leader.leader}`, this.topic, () => this.#send(leader, maxWaitMs));
    const hasBacklog = this.highWatermark === undefined || this.position < this.lastStableOffset;
    if (hasBacklog) return await sendInLane(waitMs);
    const longPoll = this.#limits.tryLongPoll(() => this.#send(leader, waitMs));
    if (longPoll !== undefined) return await longPoll;
    const interrupted = AbortSignal.any([this.#signal, this.#woken.signal]);
    await this.#limits.watch(this.topic, this.position, waitMs, interrupted);
    this.#woken = new AbortController();
    return await sendInLane(0);
  }

  async #send({ leader, leaderEpoch }: Leader, maxWaitMs: number): Promise<FetchResponse> {
    const partition = newFetchPartition({
      fetchOffset: this.position,
      currentLeaderEpoch: leaderEpoch,
      partitionMaxBytes: FETCH_BYTES.value,
    });
    const topics = [{ topic: this.topic, topicId: this.#topicId, partitions: [partition] }];
    const request = newFetchRequest({ minBytes: 1, maxWaitMs, isolationLevel: READ_COMMITTED, topics });
    this.#signal.throwIfAborted();
    // After an abort, the connection stays leased until its response, which would delay the next reader.
    const lease = acquireConnectionKey(this.#cluster, 'fetch');
    const response = this.#cluster
      .request(leader, FETCH, request, {
        timeout: ATTEMPT_TIMEOUT_MS,
        brokerWaitMs: maxWaitMs,
        connectionKey: lease.key,
        disconnectOnTimeout: true,
      })
      .finally(() => lease.release());
    return (await withAbort(response, this.#signal, 'fetch')).message;
  }

  #error(errorCode: number, message = errorMessage(errorCode)): KafkaError {
    return new KafkaError(errorName(errorCode), { errorCode, message, topic: this.topic });
  }
}
