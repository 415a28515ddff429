// Bounds what the readers of one client use together, however many topics have schedules.
//
//   a reader with a backlog     fetches in one of a few lanes per broker
//   a reader at the end         has its own long poll, or shares one periodic ListOffsets with the others
//   the readers of quiet topics share one long poll per broker, which replaces that ListOffsets
//
// Invariant: a client has at most MAX_LONG_POLLS + LANES + 1 fetch connections to a broker, and holds at
// most LANES decompressed batches.

import { type Kafka, murmur2 } from '@moldau/client';
import { waitForRecords } from '@moldau/client/service';
import { InternalLimit, invariant, KeyedMutex, sleep } from '@moldau/primitives';

const MAX_LONG_POLLS = new InternalLimit('scheduler.long-polls', 16, [0, 1]);
const LANES = new InternalLimit('scheduler.lanes', 4, [1]);
const WATCH_INTERVAL_MS = 250;
const WATCH_TIMEOUT_MS = 2000;
const SHARED_POLL_MS = 15_000;

interface Watch {
  readonly topic: string;
  readonly position: number;
  /** Aborted when the topic no longer ends at `position`. */
  readonly found: AbortController;
}

const limitsByClient = new WeakMap<Kafka, FetchLimits>();

export class FetchLimits {
  readonly #kafka: Kafka;
  readonly #lanes = new KeyedMutex<string>();
  readonly #watches = new Set<Watch>();
  /** By broker, the position of each topic in its shared long poll. */
  readonly #sharedPolls = new Map<number, ReadonlyMap<string, number>>();
  #longPolls = 0;
  #isWatching = false;

  private constructor(kafka: Kafka) {
    this.#kafka = kafka;
  }

  static of(kafka: Kafka): FetchLimits {
    const limits = limitsByClient.get(kafka) ?? new FetchLimits(kafka);
    limitsByClient.set(kafka, limits);
    return limits;
  }

  /** Runs `work` after the earlier work of the same kind in the topic's lane. */
  inLane<T>(kind: string, topic: string, work: () => Promise<T>): Promise<T> {
    const lane = (murmur2(Buffer.from(topic)) >>> 0) % LANES.value;
    return this.#lanes.run(`${kind} ${lane}`, work);
  }

  /** Returns undefined, without calling `fetch`, if too many long polls are in flight. */
  tryLongPoll<T>(fetch: () => Promise<T>): Promise<T> | undefined {
    if (this.#longPolls >= MAX_LONG_POLLS.value) return undefined;
    this.#longPolls++;
    return fetch().finally(() => {
      invariant(this.#longPolls > 0, 'more long polls have ended than have begun');
      this.#longPolls--;
    });
  }

  /** Resolves when the topic may have committed records at `position`, after `waitMs`, or on an abort. */
  async watch(topic: string, position: number, waitMs: number, signal: AbortSignal): Promise<void> {
    const watch = { topic, position, found: new AbortController() };
    this.#watches.add(watch);
    if (!this.#isWatching) void this.#runWatches();
    await sleep(this.#kafka.cluster.clock, waitMs, AbortSignal.any([signal, watch.found.signal]));
    this.#watches.delete(watch);
  }

  async #runWatches(): Promise<void> {
    const { clock, closed } = this.#kafka.cluster;
    this.#isWatching = true;
    while (this.#watches.size > 0 && !closed.aborted) {
      const unpolled = [...this.#watches].filter((watch) => !this.#isPolled(watch));
      if (unpolled.length > 0) await this.#check(unpolled);
      await sleep(clock, WATCH_INTERVAL_MS, closed);
    }
    this.#isWatching = false;
  }

  async #check(watches: readonly Watch[]): Promise<void> {
    const ends = await this.#readEnds(new Set(watches.map(({ topic }) => topic)));
    // After an error, the reader's own fetch reports the cause.
    for (const { topic, position, found } of watches) if (ends.get(topic) !== position) found.abort();
    // With busy topics, each poll would end at once.
    if (watches.some(({ found }) => found.signal.aborted)) return;
    for (const [leader, led] of Map.groupBy(watches, ({ topic }) => this.#findLeader(topic))) {
      if (leader === undefined || this.#sharedPolls.has(leader)) continue;
      const positions = new Map(led.map(({ topic, position }) => [topic, position]));
      this.#sharedPolls.set(leader, positions);
      // However the poll ends, the next check covers its topics again.
      const end = (): void => void this.#sharedPolls.delete(leader);
      void waitForRecords(this.#kafka.cluster, leader, positions, SHARED_POLL_MS).then(end, end);
    }
  }

  #isPolled({ topic, position }: Watch): boolean {
    const leader = this.#findLeader(topic);
    return leader !== undefined && this.#sharedPolls.get(leader)?.get(topic) === position;
  }

  #findLeader(topic: string): number | undefined {
    return this.#kafka.cluster.image.topics.get(topic)?.partitions[0]?.leader;
  }

  /** Returns the last stable offset of each topic for which the request succeeds. */
  async #readEnds(topics: ReadonlySet<string>): Promise<Map<string, number | undefined>> {
    const queries = Array.from(topics, (topic) => ({ topic, partition: 0, at: 'latest' as const }));
    const results = await this.#kafka.admin.offsets
      .list(queries, { isolation: 'read_committed', timeout: WATCH_TIMEOUT_MS })
      .catch(() => []);
    return new Map(Array.from(results, ({ item, value }) => [item.topic, value?.offset]));
  }
}
