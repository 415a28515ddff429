// Reads the committed records of a state topic from its start, and passes them to the service in order.
//
//   readToEnd(), readTo(), poll() ──> one fetch per leader ──> PartitionCursor ──> apply(batch)
//
// Invariants:
// - Each batch is applied once, in offset order within its partition, however many calls are in progress.
// - A position advances only after its batch was applied.
// - A call fails once a partition that it needs has made no progress for `timeoutMs`. Waiting for an open
//   transaction counts as progress, because the transaction's own timeout ends it.

import type { Cluster } from '../cluster/cluster.ts';
import { clientError } from '../errors/kafka-error.ts';
import { type CursorOptions, PartitionCursor, type StateBatch } from './partition-cursor.ts';
import { type Leader, StateTopic, type StateTopicOptions } from './state-topic.ts';

const DEFAULT_TIMEOUT_MS = 30_000;
/** How long a broker waits for records. A partition that moves to it meanwhile waits for the next fetch. */
const FETCH_WAIT_MS = 500;

export interface StateReaderOptions extends StateTopicOptions, CursorOptions {
  readonly topic: string;
  readonly partitions: readonly number[];
  /**
   * Receives each batch, including markers and aborted batches. `recordsOf()` yields only committed records.
   */
  readonly apply: (batch: StateBatch) => void;
  /** How long a call may make no progress, in ms. Default: 30,000. */
  readonly timeoutMs?: number;
}

/** Every method can throw KafkaError, StaleStateError, or the error of `apply`. */
export class StateReader {
  readonly topic: StateTopic;
  readonly #cluster: Cluster;
  readonly #options: StateReaderOptions;
  readonly #timeoutMs: number;
  readonly #cursors: readonly PartitionCursor[];
  readonly #byPartition: ReadonlyMap<number, PartitionCursor>;
  /** The fetch in flight, by broker id. It covers all partitions that the broker leads, so calls share it. */
  readonly #fetches = new Map<number, Promise<void>>();
  /** The monotonic time of each partition's latest progress. */
  readonly #progressAtMs = new Map<number, number>();

  constructor(cluster: Cluster, options: StateReaderOptions) {
    const { topic, partitions } = options;
    this.topic = new StateTopic(cluster, topic, options);
    this.#cluster = cluster;
    this.#options = options;
    this.#timeoutMs = options.timeoutMs ?? DEFAULT_TIMEOUT_MS;
    this.#cursors = partitions.map(
      (partition) => new PartitionCursor({ topic, partition }, cluster.clock, options),
    );
    this.#byPartition = new Map(this.#cursors.map((cursor) => [cursor.partition, cursor]));
  }

  /** Returns the offset after the last applied batch. */
  position(partition: number): number {
    return this.#cursor(partition).position;
  }

  /**
   * Resolves when every record before the current end has been applied.
   *
   * @param end with `high-watermark`, the call waits for open transactions, which committed records can
   * follow
   */
  async readToEnd(end: 'last-stable' | 'high-watermark'): Promise<void> {
    const deadline = this.#cluster.clock.monotonic() + this.#timeoutMs;
    const ends = await this.topic.retry(deadline, async () => {
      const leaders = await this.topic.findLeaders(this.#options.partitions, deadline);
      return (await Promise.all(leaders.map((leader) => this.#listEnds(leader, end)))).flat();
    });
    await this.#readTo(new Map(ends));
  }

  /** Resolves when every record of the partition before `offset` has been applied. */
  readTo(partition: number, offset: number): Promise<void> {
    return this.#readTo(new Map([[partition, offset]]));
  }

  /** Waits a moment for new records, and applies them. Call it in a loop to follow the topic. */
  poll(): Promise<void> {
    const deadline = this.#cluster.clock.monotonic() + this.#timeoutMs;
    return this.topic.retry(deadline, () => this.#fetch([], deadline));
  }

  async #listEnds(leader: Leader, end: 'last-stable' | 'high-watermark'): Promise<[number, number][]> {
    const checks = leader.partitions.map(({ partition }) => this.#cursor(partition).beforeListingEnd());
    const ends = [...(await this.topic.listOffsets(leader, end, this.#cursors))];
    for (const [index, [, offset]] of ends.entries()) checks[index]!(offset);
    return ends;
  }

  async #readTo(ends: ReadonlyMap<number, number>): Promise<void> {
    const { clock } = this.#cluster;
    const startMs = clock.monotonic();
    const findUnfinished = (): number[] =>
      [...ends.keys()].filter((partition) => this.position(partition) < ends.get(partition)!);
    for (let unfinished = findUnfinished(); unfinished.length > 0; unfinished = findUnfinished()) {
      const progressAtMs = unfinished.map((partition) => this.#progressAtMs.get(partition) ?? startMs);
      const deadline = Math.max(startMs, Math.min(...progressAtMs)) + this.#timeoutMs;
      if (clock.monotonic() >= deadline)
        throw clientError('TIMED_OUT', `no records have arrived for ${this.#timeoutMs} ms`, {
          topic: this.topic.name,
          partition: unfinished[0],
          retriable: true,
        });
      await this.topic.retry(deadline, async () => {
        // A failure of another leader must not delay a call that has its records.
        const required = findUnfinished();
        if (required.length > 0) await this.#fetch(required, deadline);
      });
    }
  }

  /** Fetches from every leader, and settles with the first response. */
  async #fetch(required: readonly number[], deadline: number): Promise<void> {
    const leaders = await this.topic.findLeaders(this.#options.partitions, deadline, required);
    await Promise.race(leaders.map((leader) => this.#fetchFrom(leader)));
  }

  #fetchFrom(leader: Leader): Promise<void> {
    const fetch =
      this.#fetches.get(leader.id) ??
      this.topic
        .fetch(leader, this.#cursors, FETCH_WAIT_MS, (cursor, batches) => this.#apply(cursor, batches))
        .finally(() => this.#fetches.delete(leader.id));
    this.#fetches.set(leader.id, fetch);
    return fetch;
  }

  #apply(cursor: PartitionCursor, batches: readonly StateBatch[]): void {
    for (const batch of batches) {
      this.#options.apply(batch);
      cursor.position = batch.nextOffset;
    }
    if (batches.length > 0 || cursor.isBlocked)
      this.#progressAtMs.set(cursor.partition, this.#cluster.clock.monotonic());
  }

  #cursor(partition: number): PartitionCursor {
    const cursor = this.#byPartition.get(partition);
    if (cursor !== undefined) return cursor;
    const message = 'the partition was added after the reader had started';
    throw clientError('INVALID_STATE', message, { topic: this.topic.name, partition });
  }
}
