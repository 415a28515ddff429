// Reads the records of one topic for one HTTP request.
//
// Invariants:
// - The consumer has no group. Reading never joins a group, commits an offset or creates a topic.
// - The consumer fetches ahead by at most BUFFER_BYTES, so a caller that stops iterating stops the fetching.
// - close(), or the end of the HTTP request, releases the consumer and the place in the ReadLimiter.
import { type Consumer, type ConsumerRecord, type Kafka, KafkaError } from '@moldau/client';
import type { TopicDescription } from '@moldau/client/admin';
import type { RecordBytes } from '@moldau/client/record-lines';
import type { Clock } from '@moldau/runtime';
import { ApiError } from '../api-error.ts';
import type { ApiEnv } from '../endpoint.ts';
import type { ReadLimiter } from './read-limiter.ts';
import type { Isolation } from './record-contract.ts';

const BUFFER_BYTES = 2 * 1024 * 1024;
const FETCH = { maxBytes: 1024 * 1024, maxBytesPerPartition: 256 * 1024 };
/** How long a fetch waits at the end of a partition, and how often an idle reader checks its positions. */
const WAIT_MS = { scan: 20, follow: 500 } as const;
const POLL_RECORDS = 500;
/** A slice ends after this much work or this many bytes. */
const SLICE_MS = 5;
const SLICE_BYTES = 1024 * 1024;
/** How long a scan waits for records that must exist, in ms. */
const STALL_TIMEOUT_MS = 30_000;

export type ReadKind = keyof typeof WAIT_MS;

export interface OffsetRange {
  readonly partition: number;
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
}

/** The result for consecutive records of one partition. */
export interface Slice<Item> {
  readonly partition: number;
  readonly items: readonly Item[];
  /** All offsets of the range before this one have been examined. */
  readonly nextOffset: number;
  readonly records: number;
  readonly bytes: number;
}

/** Returns the item for a record, or undefined to leave the record out. */
export type Select<Item> = (record: RecordBytes) => Item | undefined | Promise<Item | undefined>;

type RawRecord = ConsumerRecord<string, Uint8Array | null, Uint8Array | null>;
type Context = Pick<ApiEnv['Variables'], 'kafka' | 'call' | 'clock'>;

interface ReaderOptions {
  readonly topic: string;
  readonly isolation: Isolation;
  readonly kind: ReadKind;
  readonly limiter: ReadLimiter;
}

export class TopicReader implements Disposable {
  readonly topic: string;
  readonly clock: Clock;
  /** Aborted when the reader is closed. */
  readonly signal: AbortSignal;
  partitionCount = 0;
  /** The partitions without a leader. */
  offlinePartitions: readonly number[] = [];
  readonly #kafka: Kafka;
  readonly #call: Context['call'];
  readonly #options: ReaderOptions;
  readonly #closed = new AbortController();
  #consumer: Consumer<RawRecord> | undefined;

  /** @throws ApiError or KafkaError if the user may not read the topic, or too many reads are in progress */
  static async open(context: ApiEnv['Variables'], options: ReaderOptions): Promise<TopicReader> {
    const reader = new TopicReader(context, options);
    await reader.refresh();
    // A user has one client for each token.
    if (!reader.signal.aborted)
      options.limiter.admit(options.kind, context.user || context.kafka, reader.signal);
    return reader;
  }

  private constructor({ kafka, call, clock }: Context, options: ReaderOptions) {
    this.topic = options.topic;
    this.clock = clock;
    this.signal = this.#closed.signal;
    this.#kafka = kafka;
    this.#call = { timeout: call.timeout, signal: this.signal };
    this.#options = options;
    if (call.signal.aborted) this.close();
    call.signal.addEventListener('abort', () => this.close(), { signal: this.signal });
  }

  /** Updates the partitions. Throws if the topic was deleted or the user may no longer read it. */
  async refresh(): Promise<void> {
    const context = { kafka: this.#kafka, call: this.#call, clock: this.clock };
    const partitions = await describeTopic(context, this.topic, 'read');
    this.partitionCount = partitions.length;
    this.offlinePartitions = partitions.filter(({ leader }) => leader < 0).map(({ partition }) => partition);
  }

  /** Returns the current offsets of each partition, from the position `from` of the API to the end. */
  async ranges(partitions: readonly number[], from = 'earliest'): Promise<OffsetRange[]> {
    const { topic, isolation } = this.#options;
    for (const partition of partitions) requirePartition(topic, partition, this.partitionCount);
    const offline = new Set(this.offlinePartitions);
    const unreadable = partitions.find((partition) => offline.has(partition));
    if (unreadable !== undefined)
      throw new ApiError(
        503,
        'LEADER_NOT_AVAILABLE',
        `Partition ${unreadable} of topic ${topic} has no leader. Select other partitions, or start its brokers.`,
      );
    const list = async (at: 'earliest' | 'latest' | { time: number }): Promise<number[]> => {
      const specs = partitions.map((partition) => ({ topic, partition, at }));
      const found = await this.#kafka.admin.offsets.list(specs, { ...this.#call, isolation });
      if (found.errors.length > 0) throw found.errors[0]!;
      return found.values.map(({ offset }) => offset);
    };
    const [kind, number] = from.split(':');
    const [starts, ends, times] = await Promise.all([
      list('earliest'),
      list('latest'),
      kind === 'time' ? list({ time: Number(number) }) : undefined,
    ]);
    return partitions.map((partition, index) => {
      const end = ends[index]!;
      const wanted = times?.[index] ?? (kind === 'latest' ? end : Number(number ?? 0));
      return { partition, start: wanted < 0 ? end : Math.min(Math.max(wanted, starts[index]!), end), end };
    });
  }

  /**
   * Yields the slices of the ranges, in offset order within each partition. A range may end at Infinity. Only
   * one iteration can be in progress.
   *
   * @returns undefined between slices whenever no record has arrived for a moment
   */
  async *read<Item>(
    ranges: readonly OffsetRange[],
    select: Select<Item>,
  ): AsyncGenerator<Slice<Item> | undefined> {
    const { topic, kind } = this.#options;
    const ends = new Map(ranges.filter(({ start, end }) => start < end).map((it) => [it.partition, it.end]));
    if (ends.size === 0) return;
    const consumer = this.#assign(ranges.filter(({ partition }) => ends.has(partition)));
    const finish = (partition: number): void => {
      ends.delete(partition);
      consumer.assign([...ends.keys()].map((other) => ({ topic, partition: other })));
    };
    let progressAt = this.clock.monotonic();
    while (ends.size > 0) {
      const fetched = await this.#poll(consumer);
      if (fetched === undefined) {
        // A range can end with transaction markers or compacted offsets, for which no record arrives.
        for (const [partition, end] of ends)
          if ((consumer.position({ topic, partition }) ?? -1) >= end) {
            finish(partition);
            yield { partition, items: [], nextOffset: end, records: 0, bytes: 0 };
          }
        if (kind === 'scan' && ends.size > 0 && this.clock.monotonic() - progressAt > STALL_TIMEOUT_MS) {
          const { status } = consumer;
          const reason = status.state === 'stalled' ? status.reason : 'no records arrived';
          throw new ApiError(503, 'TIMED_OUT', `Reading topic ${topic} timed out: ${reason}.`);
        }
        yield undefined;
        continue;
      }
      const { partition } = fetched.partition;
      const end = ends.get(partition)!;
      const records = fetched.records.filter(({ offset }) => offset < end);
      yield* this.#slices(partition, records, Math.min(fetched.nextOffset, end), select);
      consumer.source.done(fetched.partition, fetched.nextOffset);
      if (fetched.nextOffset >= end) finish(partition);
      progressAt = this.clock.monotonic();
    }
  }

  /** Returns the record at an offset, or undefined if it was deleted or is not visible. */
  async readOne({ partition, start, end }: OffsetRange, offset: number): Promise<RecordBytes | undefined> {
    if (offset < start || offset >= end) return undefined;
    for await (const slice of this.read([{ partition, start: offset, end: offset + 1 }], (record) => record))
      if (slice?.items[0] !== undefined) return slice.items[0];
    return undefined;
  }

  close(): void {
    this.#closed.abort();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #assign(ranges: readonly OffsetRange[]): Consumer<RawRecord> {
    this.#requireOpen();
    const { topic, isolation, kind } = this.#options;
    const assign = ranges.map(({ partition, start }) => ({ topic, partition, offset: start }));
    this.#consumer?.assign(assign);
    this.#consumer ??= this.#kafka.consumer({
      assign,
      isolation,
      // Retention can delete an offset between the lookup and the fetch.
      from: 'earliest',
      fetch: { ...FETCH, maxWait: WAIT_MS[kind] },
      bufferBytes: BUFFER_BYTES,
      signal: this.signal,
    });
    this.#consumer.start();
    return this.#consumer;
  }

  async #poll({ source }: Consumer<RawRecord>) {
    this.#requireOpen();
    const timeout = new AbortController();
    const timer = this.clock.setTimer(WAIT_MS[this.#options.kind], () => timeout.abort());
    try {
      const fetched = await source.poll(POLL_RECORDS, timeout.signal);
      if (fetched === undefined) throw closedError();
      return fetched;
    } catch (error) {
      if (error instanceof KafkaError && error.code === 'ABORTED' && timeout.signal.aborted) return undefined;
      throw error;
    } finally {
      timer.cancel();
    }
  }

  async *#slices<Item>(
    partition: number,
    records: readonly RawRecord[],
    lastNextOffset: number,
    select: Select<Item>,
  ): AsyncGenerator<Slice<Item>> {
    const { clock, topic } = this;
    let next = 0;
    do {
      const first = next;
      const items: Item[] = [];
      let [bytes, cpuMs] = [0, 0];
      while (next < records.length && bytes < SLICE_BYTES && cpuMs < SLICE_MS) {
        const startedAt = clock.monotonic();
        const { offset, timestamp, key, value, headers } = records[next++]!;
        const record = { topic, partition, offset, timestamp, key, value, headers: [...headers] };
        const selected = select(record);
        bytes += sizeOf(record);
        cpuMs += clock.monotonic() - startedAt;
        const item = selected instanceof Promise ? await selected : selected;
        if (item !== undefined) items.push(item);
      }
      await this.#options.limiter.pace(clock, { bytes, records: next - first, cpuMs }, this.signal);
      this.#requireOpen();
      yield {
        partition,
        items,
        nextOffset: records[next]?.offset ?? lastNextOffset,
        records: next - first,
        bytes,
      };
    } while (next < records.length);
  }

  #requireOpen(): void {
    if (this.signal.aborted) throw closedError();
  }
}

const closedError = (): ApiError => new ApiError(503, 'CLOSED', 'The read was canceled. Repeat the request.');

/**
 * Returns the topic's partitions. The check of the ACL lets a stream fail with status 403 before it
 * starts. The broker still authorizes every request.
 */
export async function describeTopic(
  { kafka, call }: Context,
  topic: string,
  operation: 'read' | 'write',
): Promise<TopicDescription['partitions']> {
  const described = await kafka.admin.topics.describe(topic, { ...call, authorizedOperations: true });
  if (described.authorizedOperations?.includes(operation) === false)
    throw new ApiError(403, 'TOPIC_AUTHORIZATION_FAILED', `You may not ${operation} topic ${topic}.`);
  return described.partitions;
}

export function requirePartition(topic: string, partition: number, partitionCount: number): void {
  if (partition >= partitionCount)
    throw new ApiError(
      404,
      'UNKNOWN_TOPIC_OR_PARTITION',
      `Topic ${topic} has no partition ${partition}. Its last partition is ${partitionCount - 1}.`,
    );
}

export function sizeOf({ key, value, headers }: Pick<RecordBytes, 'key' | 'value' | 'headers'>): number {
  let size = (key?.length ?? 0) + (value?.length ?? 0);
  for (const [name, bytes] of headers) size += 2 + name.length + (bytes?.length ?? 0);
  return size;
}
