// Bounds what the readers of one client use together, however many topics have schedules.
//
//   a reader with a backlog     fetches in one of a few lanes per broker
//   a reader at the end         has its own long poll, or shares one periodic ListOffsets with the others
//   the readers of quiet topics share one long poll per broker, which replaces that ListOffsets
//
// Invariant: a client has at most MAX_LONG_POLLS + LANES + 1 fetch connections to a broker, and holds at
// most LANES decompressed batches.

import { type Kafka, murmur2 } from '@moldau/client';
import { type PartitionCursor, SharedPoll } from '@moldau/client/service';
import { InternalLimit, invariant, KeyedMutex, sleep } from '@moldau/primitives';

const MAX_LONG_POLLS = new InternalLimit('scheduler.long-polls', 16, [0, 1]);
const LANES = new InternalLimit('scheduler.lanes', 4, [1]);
const WATCH_INTERVAL_MS = 250;
const WATCH_TIMEOUT_MS = 2000;
/** Applies after no topic has responded. Each timeout makes all readers fetch, which keeps a broker slow. */
const LONG_WATCH_TIMEOUT_MS = 10_000;
const SHARED_POLL_MS = 15_000;
/** A reader in a shared poll still fetches this often, so that the client keeps its topic's metadata. */
const QUIET_WAIT_MS = 240_000;

interface Watch {
  readonly topic: string;
  readonly position: number;
  readonly highWatermark: number;
  /** Aborted when the topic no longer ends at `position`. */
  readonly found: AbortController;
  /** Aborted when a shared poll has lost the topic, whose log can then have changed unnoticed. */
  readonly lost: AbortController;
}

const limitsByClient = new WeakMap<Kafka, FetchLimits>();

export class FetchLimits {
  readonly #kafka: Kafka;
  readonly #lanes = new KeyedMutex<string>();
  readonly #unpolled = new Set<Watch>();
  readonly #polled = new Map<Watch, { readonly leader: number; readonly remove: () => void }>();
  /** By broker id. */
  readonly #sharedPolls = new Map<number, SharedPoll>();
  #longPolls = 0;
  #watchTimeoutMs = WATCH_TIMEOUT_MS;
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

  /**
   * Resolves when the topic may have changed at the cursor's position, after `waitMs`, or on an abort. A wait
   * that is longer than a shared poll lasts up to QUIET_WAIT_MS while such polls cover the topic.
   */
  async watch(cursor: PartitionCursor, waitMs: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#kafka.cluster;
    const { topic, position, highWatermark = position } = cursor;
    const watch = {
      topic,
      position,
      highWatermark,
      found: new AbortController(),
      lost: new AbortController(),
    };
    this.#unpolled.add(watch);
    if (!this.#isWatching) void this.#runWatches();
    await sleep(clock, waitMs, signal, watch.found.signal);
    if (waitMs > SHARED_POLL_MS && this.#polled.has(watch))
      await sleep(clock, QUIET_WAIT_MS - waitMs, signal, watch.found.signal, watch.lost.signal);
    this.#leavePoll(watch);
    this.#unpolled.delete(watch);
  }

  async #runWatches(): Promise<void> {
    const { cluster } = this.#kafka;
    let { image } = cluster;
    this.#isWatching = true;
    while (this.#unpolled.size + this.#polled.size > 0 && !cluster.closed.aborted) {
      if (image !== cluster.image) {
        image = cluster.image;
        for (const [watch, { leader }] of this.#polled)
          if (image.topics.get(watch.topic)?.partitions[0]?.leader !== leader) this.#onLost(watch);
      }
      if (this.#unpolled.size > 0) await this.#check([...this.#unpolled]);
      for (const poll of this.#sharedPolls.values()) void poll.poll(SHARED_POLL_MS);
      await sleep(cluster.clock, WATCH_INTERVAL_MS, cluster.closed);
    }
    this.#isWatching = false;
  }

  async #check(watches: readonly Watch[]): Promise<void> {
    const ends = await this.#readEnds(new Set(watches.map(({ topic }) => topic)));
    const hasResponse = ends.values().some((end) => end !== undefined);
    this.#watchTimeoutMs = hasResponse ? WATCH_TIMEOUT_MS : LONG_WATCH_TIMEOUT_MS;
    for (const watch of watches) {
      // After an error, the reader's own fetch reports the cause.
      if (ends.get(watch.topic) !== watch.position) watch.found.abort();
      else if (this.#unpolled.has(watch)) this.#tryJoinPoll(watch);
    }
  }

  #tryJoinPoll(watch: Watch): void {
    const { cluster } = this.#kafka;
    const topic = cluster.image.topics.get(watch.topic);
    const { leader = -1, leaderEpoch = -1 } = topic?.partitions[0] ?? {};
    if (topic === undefined || leader < 0) return;
    const poll = this.#sharedPolls.get(leader) ?? new SharedPoll(cluster, leader);
    this.#sharedPolls.set(leader, poll);
    const remove = poll.tryAdd({
      topic: watch.topic,
      topicId: topic.id,
      partition: 0,
      leaderEpoch,
      offset: watch.position,
      highWatermark: watch.highWatermark,
      maxBytes: 1,
      onEnd: (reason) => (reason === 'changed' ? watch.found.abort() : this.#onLost(watch)),
    });
    if (remove === undefined) return;
    this.#unpolled.delete(watch);
    this.#polled.set(watch, { leader, remove });
  }

  #leavePoll(watch: Watch): void {
    this.#polled.get(watch)?.remove();
    this.#polled.delete(watch);
  }

  #onLost(watch: Watch): void {
    this.#leavePoll(watch);
    this.#unpolled.add(watch);
    watch.lost.abort();
  }

  /** Returns the last stable offset of each topic for which the request succeeds. */
  async #readEnds(topics: ReadonlySet<string>): Promise<Map<string, number | undefined>> {
    const queries = Array.from(topics, (topic) => ({ topic, partition: 0, at: 'latest' as const }));
    const results = await this.#kafka.admin.offsets
      .list(queries, { isolation: 'read_committed', timeout: this.#watchTimeoutMs })
      .catch(() => []);
    return new Map(Array.from(results, ({ item, value }) => [item.topic, value?.offset]));
  }
}
