// Reads the committed records of a schedule topic in order. It uses the parts of `StateReader` directly,
// because it stops and pauses within batches, and shares a few connections among all schedule topics.
//
// Invariants:
// - `position` is never beyond the first record of an open transaction.
// - Every committed record before `position` was visited once, unless compaction had removed it.

import type { Kafka } from '@moldau/client';
import { freeResponse } from '@moldau/client/cluster';
import {
  type Leader,
  PartitionCursor,
  StaleStateError,
  type StateBatch,
  StateTopic,
} from '@moldau/client/service';
import { InternalLimit, invariant } from '@moldau/primitives';
import { codecName, type CodecName } from '@moldau/protocol/compression';
import { uuidToString } from '@moldau/protocol';
import { batchCodecId, openBatch, openBatchAsync, type RecordCursor } from '@moldau/protocol/records';
import { SCHEDULE_TOMBSTONE_RETENTION_MS } from '@moldau/protocol/records/schedule';
import { FetchLimits } from './fetch-limits.ts';
import { ReloadError } from './reload-error.ts';

/** The reader pauses within a batch after this much work, because it shares the broker's event loop. */
const BYTES_PER_PAUSE = new InternalLimit('scheduler.bytes-per-pause', 1024 * 1024, [1, 700]);
/** The work for a record and for a header, as a number of bytes that take as long. */
const RECORD_COST_BYTES = 192;
const HEADER_COST_BYTES = 32;
/** For how long a read retries transient failures. */
const RETRY_MS = 15_000;
/** A reader that has not reached the end for this long could miss a tombstone. */
const MAX_LAG_MS = SCHEDULE_TOMBSTONE_RETENTION_MS / 2;

const BY_COMPRESSION_RATIO: readonly (CodecName | undefined)[] = ['none', 'snappy', 'lz4', 'gzip', 'zstd'];

/** Receives a record that has a key. Its bytes are valid only during the call. */
export type ScheduleVisitor = (record: RecordCursor) => void;

export class ScheduleLog extends PartitionCursor {
  readonly topicId: string;
  /** The strongest codec of the batches that were visited. */
  codec: CodecName = 'none';
  readonly #clock: Kafka['cluster']['clock'];
  readonly #stateTopic: StateTopic;
  readonly #signal: AbortSignal;
  readonly #limits: FetchLimits;
  #woken = new AbortController();

  private constructor(kafka: Kafka, topic: string, id: Uint8Array, start: number, signal: AbortSignal) {
    super({ topic, partition: 0 }, kafka.cluster.clock, { startOffset: start, maxLagMs: MAX_LAG_MS });
    this.topicId = uuidToString(id);
    this.#clock = kafka.cluster.clock;
    this.#stateTopic = new StateTopic(kafka.cluster, topic, { id, signal });
    this.#signal = signal;
    this.#limits = FetchLimits.of(kafka);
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

  /** Says why the reader cannot continue. */
  describeBlock(): string {
    return (
      `The topic ${this.topic} cannot be read beyond offset ${this.position}, ` +
      'because a producer has an open transaction there.'
    );
  }

  /**
   * Fetches once, and visits the records. Returns the number of fetched bytes.
   *
   * @param waitMs how long the broker waits for records
   * @param endOffset returns the offset at which to stop. It can increase during the call.
   * @throws KafkaError after several attempts, or ReloadError
   */
  async read(visit: ScheduleVisitor, waitMs: number, endOffset = (): number => Infinity): Promise<number> {
    const batches = await this.#fetch(waitMs);
    const start = this.position;
    for (const batch of batches) {
      if (this.position >= endOffset()) break;
      const stopOffset = (): number => Math.min(batch.nextOffset, endOffset());
      if (batch.kind === 'records') await this.#visitBatch(batch, visit, stopOffset);
      else this.#advanceTo(stopOffset());
      // The rest of this batch is read by the next call.
      if (this.position < batch.nextOffset) break;
    }
    invariant(this.position >= start, 'the position has moved back, so records would be visited twice');
    const response = batches[0]?.bytes;
    if (response === undefined) return 0;
    const { length } = response;
    // A scan would otherwise keep tens of megabytes of responses until the next garbage collection.
    freeResponse(response);
    return length;
  }

  /** Makes a read that shares the periodic check with other readers fetch now. */
  wake(): void {
    this.#woken.abort();
  }

  async #visitBatch(
    { bytes, at }: StateBatch,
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
      await new Promise<void>((resolve) => this.#clock.defer(resolve));
      this.#signal.throwIfAborted();
    }
    this.#advanceTo(stopOffset);
  }

  /** A response can begin with offsets that were already read. */
  #advanceTo(offset: number): void {
    this.position = Math.max(this.position, offset);
  }

  async #fetch(waitMs: number): Promise<readonly StateBatch[]> {
    const topic = this.#stateTopic;
    try {
      return await topic.retry(this.#clock.monotonic() + waitMs + RETRY_MS, async () => {
        // The wait for a lane must not shorten the timeout of the request.
        const [leader] = await topic.findLeaders([0], Infinity);
        const batches = await this.#sendWithinLimits(leader!, waitMs);
        // The missing offsets can be in a later response.
        this.checkLag();
        return batches;
      });
    } catch (error) {
      throw error instanceof StaleStateError ? new ReloadError(error.code, error.message) : error;
    }
  }

  /** Chooses one of the ways in the header of fetch-limits.ts. */
  async #sendWithinLimits(leader: Leader, waitMs: number): Promise<readonly StateBatch[]> {
    const sendInLane = (maxWaitMs: number): Promise<readonly StateBatch[]> =>
      this.#limits.inLane(`fetch from ${leader.id}`, this.topic, () => this.#send(leader, maxWaitMs));
    const hasBacklog = this.highWatermark === undefined || this.position < this.lastStableOffset;
    if (hasBacklog) return await sendInLane(waitMs);
    const longPoll = this.#limits.tryLongPoll(() => this.#send(leader, waitMs));
    if (longPoll !== undefined) return await longPoll;
    const interrupted = AbortSignal.any([this.#signal, this.#woken.signal]);
    await this.#limits.watch(this, waitMs, interrupted);
    this.#woken = new AbortController();
    return await sendInLane(0);
  }

  async #send(leader: Leader, maxWaitMs: number): Promise<readonly StateBatch[]> {
    let fetched: readonly StateBatch[] = [];
    await this.#stateTopic.fetch(leader, [this], maxWaitMs, (_, batches) => void (fetched = batches));
    return fetched;
  }
}
