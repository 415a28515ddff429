// The part of a client that the scheduler uses, for one target and its schedule topic in memory. It lets a
// unit test choose each response. The scenarios in test/simulation run the real client and brokers.

import { type Kafka, KafkaError, Results } from '@moldau/client';
import { Mutex, sleep } from '@moldau/primitives';
import { ErrorCode, uuidToString } from '@moldau/protocol';
import type { CodecName } from '@moldau/protocol/compression';
import { type FetchRequest, newPartitionData } from '@moldau/protocol/messages/fetch';
import {
  batchBaseOffset,
  batchNextOffset,
  buildBatch,
  buildEndTransactionBatch,
  type RecordHeader,
  setBatchBaseOffset,
} from '@moldau/protocol/records';
import {
  encodeSchedule,
  SCHEDULE_TOPIC_CONFIGS,
  type ScheduleRecord,
  scheduleTopicOf,
} from '@moldau/protocol/records/schedule';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { RetryLimiter } from '../src/delivery/retry-limiter.ts';
import { ScheduleTask, type TaskContext } from '../src/delivery/schedule-task.ts';

export const TARGET = 'mails';
export const TOPIC = scheduleTopicOf(TARGET);

interface LogRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers?: readonly RecordHeader[];
}

interface SentRecord {
  readonly key: Uint8Array | string | null;
  readonly value: Uint8Array | null;
  readonly headers?: readonly (readonly [string, Uint8Array | string | null])[];
  readonly partition?: number;
  readonly timestamp?: number;
}

interface OffsetQuery {
  readonly topic: string;
  readonly partition: number;
  readonly at: unknown;
}

export class MemoryCluster {
  readonly simulation = SimulatedScheduler.fromSeed(1);
  readonly clock = this.simulation.clock;
  readonly signal = new AbortController().signal;
  readonly kafka = this.#createClient();
  // The schedule topic.
  batches: Uint8Array[] = [];
  startOffset = 0;
  endOffset = 0;
  topicId: Uint8Array | undefined = new Uint8Array(16).fill(1);
  topicPartitions = 1;
  configs = { ...SCHEDULE_TOPIC_CONFIGS };
  /** The error codes of the next fetches. */
  readonly fetchErrors: number[] = [];
  readonly fetches: { readonly request: FetchRequest; readonly options: object }[] = [];
  /** The first offset that is less than a minute old. */
  firstRecentOffset = -1;
  checkpoint: { readonly offset: number; readonly metadata: string } | undefined;
  checkpointWrites = 0;
  // The target.
  partitions: number | undefined = 1;
  readonly unavailable = new Set<number>();
  availabilityChecks = 0;
  /** The records of each committed transaction that has any. */
  readonly deliveries: SentRecord[][] = [];
  readonly producers: { transactionalId: string; compression: string; isClosed: boolean }[] = [];
  readonly logged: Record<string, unknown>[] = [];
  /** How far the broker's clock is behind. */
  brokerLagMs = 0;
  /** Called before a transaction writes a record. It can throw, or write records of its own. */
  onSend: (topic: string, record: SentRecord) => void = () => {};
  readonly #open = new Map<number, number>();
  readonly #aborted: { producerId: number; firstOffset: number; lastOffset: number }[] = [];
  #appended = new AbortController();
  #producerIds = 0;

  /** The values that the target has received, as text. */
  get delivered(): string[] {
    return this.deliveries.flat().map(({ value }) => Buffer.from(value ?? []).toString());
  }

  /** Returns a record that is due in `delayMs`. Its default value is its id. */
  toRecord(id: string, delayMs: number, fields: Partial<ScheduleRecord> = {}): LogRecord {
    const due = { atMs: this.clock.now() + delayMs };
    const schedule = { due, key: null, value: Buffer.from(id), headers: [], ...fields };
    return { key: Buffer.from(id), ...encodeSchedule(schedule) };
  }

  schedule(id: string, delayMs: number, fields?: Partial<ScheduleRecord>): void {
    this.append([this.toRecord(id, delayMs, fields)]);
  }

  cancel(id: string): void {
    this.append([{ key: Buffer.from(id), value: null }]);
  }

  /** Appends one batch. With a `producerId`, it is part of a transaction. */
  append(
    records: readonly LogRecord[],
    { producerId, codec = 'none' }: { producerId?: number; codec?: CodecName } = {},
  ): void {
    const timestamp = this.clock.now();
    const transaction = producerId !== undefined && {
      producerId,
      producerEpoch: 0,
      baseSequence: 0,
      transactional: true,
    };
    if (producerId !== undefined && !this.#open.has(producerId)) this.#open.set(producerId, this.endOffset);
    this.#store(
      buildBatch({ ...transaction, codec, records: records.map((each) => ({ ...each, timestamp })) }),
    );
  }

  endTransaction(producerId: number, type: 'commit' | 'abort'): void {
    const firstOffset = this.#open.get(producerId);
    if (firstOffset === undefined) return;
    this.#open.delete(producerId);
    if (type === 'abort') this.#aborted.push({ producerId, firstOffset, lastOffset: this.endOffset });
    this.#store(
      buildEndTransactionBatch({ producerId, producerEpoch: 0, coordinatorEpoch: 0, type, timestamp: 0 }),
    );
  }

  startTask(context: Partial<TaskContext> = {}): ScheduleTask {
    const log = (fields: object): void => void this.logged.push({ ...fields });
    return new ScheduleTask(TARGET, {
      kafka: this.kafka,
      clock: this.clock,
      logger: { info: log, warn: log, error: log },
      largeDeliveries: new Mutex(),
      cronEvaluations: new Mutex(),
      retries: new RetryLimiter(this.clock),
      refreshMetadata: async () => {},
      maxBytes: () => 1_000_000,
      onUsage: () => {},
      onDelivered: () => {},
      ...context,
    });
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.simulation.run(work);
  }

  runFor(ms: number): Promise<void> {
    return this.simulation.runFor(ms);
  }

  get #stableOffset(): number {
    return Math.min(this.endOffset, ...this.#open.values());
  }

  #store(batch: Uint8Array): void {
    setBatchBaseOffset(batch, 0, this.endOffset);
    this.batches.push(batch);
    this.endOffset = batchNextOffset(batch, 0);
    this.#appended.abort();
    this.#appended = new AbortController();
  }

  async #fetch(request: FetchRequest, options: object) {
    this.fetches.push({ request, options });
    const { fetchOffset, partitionMaxBytes } = request.topics[0]!.partitions[0]!;
    const isInRange = fetchOffset >= this.startOffset && fetchOffset <= this.endOffset;
    const errorCode =
      this.fetchErrors.shift() ?? (isInRange ? ErrorCode.NONE : ErrorCode.OFFSET_OUT_OF_RANGE);
    const deadlineMs = this.clock.monotonic() + request.maxWaitMs;
    while (
      errorCode === ErrorCode.NONE &&
      fetchOffset >= this.#stableOffset &&
      this.clock.monotonic() < deadlineMs
    )
      await sleep(this.clock, deadlineMs - this.clock.monotonic(), this.#appended.signal);
    await sleep(this.clock, 1);
    const lastStableOffset = this.#stableOffset;
    let bytes = 0;
    const batches = this.batches
      .filter(
        (batch) => batchNextOffset(batch, 0) > fetchOffset && batchBaseOffset(batch, 0) < lastStableOffset,
      )
      .filter(({ length }, index) => (bytes += length) <= partitionMaxBytes || index === 0);
    const data = newPartitionData({
      errorCode,
      highWatermark: this.endOffset,
      lastStableOffset,
      abortedTransactions: this.#aborted.filter(({ lastOffset }) => lastOffset >= fetchOffset),
      records: Buffer.concat(batches),
    });
    return { message: { errorCode: ErrorCode.NONE, responses: [{ partitions: [data] }] } };
  }

  #listOffset(item: OffsetQuery) {
    if (item.topic === TARGET && this.unavailable.has(item.partition))
      return { item, error: new KafkaError('LEADER_NOT_AVAILABLE', {}) };
    if (item.at === 'earliest') return { item, value: { offset: this.startOffset } };
    return { item, value: { offset: item.at === 'latest' ? this.#stableOffset : this.firstRecentOffset } };
  }

  #createProducer({ transactionalId = '', compression = 'none' }) {
    const state = { transactionalId, compression, isClosed: false };
    this.producers.push(state);
    const toBytes = (data: Uint8Array | string | null) => (data === null ? null : Buffer.from(data));
    const write = (record: SentRecord, options = {}): void => {
      const headers = (record.headers ?? []).map(([key, value]) => ({ key, value: toBytes(value) }));
      this.append([{ key: toBytes(record.key), value: record.value, headers }], options);
    };
    const transaction = async (body: (tx: object) => unknown): Promise<unknown> => {
      const producerId = 1000 + this.#producerIds++;
      const pending: SentRecord[] = [];
      const send = async (topic: string, record: SentRecord) => {
        this.onSend(topic, record);
        if (topic === TOPIC) write(record, { producerId });
        else pending.push(record);
        return { topic, offset: this.endOffset - 1, timestamp: this.clock.now() - this.brokerLagMs };
      };
      await sleep(this.clock, 1);
      let result;
      try {
        result = await body({ send });
      } catch (error) {
        this.endTransaction(producerId, 'abort');
        throw error;
      }
      this.endTransaction(producerId, 'commit');
      if (pending.length > 0) this.deliveries.push(pending);
      return result;
    };
    const close = async (): Promise<void> => void (state.isClosed = true);
    const send = async (_: string, record: SentRecord): Promise<void> => write(record);
    return { transaction, send, close, [Symbol.asyncDispose]: close };
  }

  #createClient(): Kafka {
    const toPartitions = (length: number) =>
      Array.from({ length }, (_, partition) => ({ partition, leader: 0, leaderEpoch: 0 }));
    const cluster = {
      clock: this.clock,
      random: this.simulation.random,
      closed: this.signal,
      image: { topics: new Map() },
      refreshMetadata: async () => {},
      onImage: () => () => {},
      request: (_leader: number, _api: unknown, request: FetchRequest, options: object) =>
        this.#fetch(request, options),
      topics: async () => {
        const topics = new Map<string, object>();
        if (this.topicId !== undefined) topics.set(TOPIC, { id: this.topicId, partitions: toPartitions(1) });
        if (this.partitions !== undefined) topics.set(TARGET, { partitions: toPartitions(this.partitions) });
        return topics;
      },
    };
    const list = async (queries: OffsetQuery | OffsetQuery[]) => {
      if (!Array.isArray(queries)) return this.#listOffset(queries).value;
      if (queries[0]?.topic === TARGET) this.availabilityChecks++;
      return queries.map((query) => this.#listOffset(query));
    };
    const admin = {
      offsets: { list },
      topics: {
        describe: async () => ({ partitions: toPartitions(this.topicPartitions) }),
        list: async () => [{ name: TARGET }, { name: TOPIC, id: uuidToString(this.topicId!) }],
      },
      configs: {
        describe: async () => new Map(Object.entries(this.configs).map(([name, value]) => [name, { value }])),
      },
      groups: {
        committed: async () => (this.checkpoint === undefined ? [] : [{ topic: TOPIC, ...this.checkpoint }]),
        alterOffsets: async (_: string, [checkpoint]: MemoryCluster['checkpoint'][]) => {
          this.checkpoint = checkpoint;
          this.checkpointWrites++;
          return new Results([]);
        },
      },
    };
    return {
      cluster,
      admin,
      producer: (options: object) => this.#createProducer(options),
    } as unknown as Kafka;
  }
}
