// Keeps every partition of the global tables' topics in local stores.
//
//   looking-up --the ends are known--> loading --all ends are reached--> ready
//        ^                                                                 |
//        +-------- an offset reset, an added partition, or outdated -------+
//
// Invariants:
// - No task runs until the tables have the records that existed at the start.
// - A table is rebuilt if it may have missed a deletion: its position is gone, or it was out of date for so
//   long that compaction could have removed a tombstone.

import { type ConsumerRecord, hours, nullable, seconds, type TopicPartition } from '@moldau/client';
import { InternalLimit, invariant } from '@moldau/primitives';
import { applyGlobalRecord } from '../state/changelog.ts';
import type { Store } from '../state/store.ts';
import { quoteFailure, StreamsError } from '../streams-error.ts';
import { codeOf, describeTopics, type Environment, listEnds, retry } from './environment.ts';
import { Feed } from './feed.ts';
import { requireTopics } from './internal-topics.ts';

type Phase =
  | { readonly state: 'looking-up' }
  /** `ends` has the partitions that have not reached the offset at which they ended in the lookup. */
  | { readonly state: 'loading'; readonly ends: readonly (TopicPartition & { readonly end: number })[] }
  | { readonly state: 'ready' }
  /** A record has stopped the application. */
  | { readonly state: 'failed' };

/** Half the default of `delete.retention.ms`. */
const MAX_OUTDATED_MS = hours(12);
/** How often to look for new partitions, and to note that the tables are up to date. */
const CHECK_INTERVAL_MS = seconds(30);
const BATCHES_PER_TURN = new InternalLimit('streams.global-batches', 4, [1]);

export class GlobalTables {
  /** By topic. */
  readonly stores = new Map<string, Store>();
  feed: Feed<ConsumerRecord> | undefined;
  readonly #env: Environment;
  readonly #signal: AbortSignal;
  /** The number of partitions of each topic, as of the last lookup. */
  #counts = new Map<string, number>();
  #phase: Phase = { state: 'ready' };
  #checkAtMs = 0;

  constructor(env: Environment, signal: AbortSignal) {
    this.#env = env;
    this.#signal = signal;
    for (const { source, stores } of env.topology.globals)
      this.stores.set(source!.topic, env.state.open(stores![0]!.name, 0));
    if (this.stores.size > 0) this.#open();
  }

  get isReady(): boolean {
    return this.#phase.state === 'ready';
  }

  /** The topics that are still being loaded, as far as they are known. */
  get loading(): string[] {
    const phase = this.#phase;
    if (phase.state === 'ready') return [];
    if (phase.state === 'loading') return [...new Set(phase.ends.map(({ topic }) => topic))];
    return [...this.stores.keys()];
  }

  /** Applies some records. Returns whether there were any. */
  turn(): boolean {
    const { feed } = this;
    if (feed === undefined) return false;
    const { clock } = this.#env;
    if (this.isReady && [...this.stores.values()].some((store) => this.#isOutdated(store))) {
      this.#open();
      return true;
    }
    const hasWorked = feed.pull(BATCHES_PER_TURN.value);
    // The pull can have started a rebuild.
    if (feed !== this.feed) return true;
    const phase = this.#phase;
    if (phase.state === 'loading') {
      const ends = phase.ends.filter((place) => (feed.consumer.position(place) ?? 0) < place.end);
      this.#phase = ends.length === 0 ? { state: 'ready' } : { state: 'loading', ends };
      if (ends.length === 0) this.#check({ isCaughtUp: true });
    } else {
      invariant(phase.state === 'ready', 'global tables are read before their ends are known');
      if (clock.monotonic() >= this.#checkAtMs)
        this.#check({ isCaughtUp: feed.consumer.status.state === 'running' });
    }
    return hasWorked;
  }

  close(): void {
    void this.feed?.consumer.close().catch(() => {});
    this.feed = undefined;
  }

  #open(): void {
    const env = this.#env;
    this.close();
    this.#phase = { state: 'looking-up' };
    const names = [...this.stores.keys()];
    const lookUp = async () => {
      const topics = await describeTopics(env.kafka, names, this.#signal);
      requireTopics(topics, names);
      const places = [...topics].flatMap(([topic, { partitions: length }]) =>
        Array.from({ length }, (_, partition) => ({ topic, partition })),
      );
      return { topics, places, ends: await listEnds(env.kafka, places, this.#signal) };
    };
    retry(env, this.#signal, lookUp)
      .then(({ topics, places, ends }) => {
        for (const [topic, store] of this.stores) {
          const topicId = topics.get(topic)!.id;
          if (store.position.topicId === topicId && !this.#isOutdated(store)) continue;
          store.clear();
          store.position = { topicId, offsets: {}, caughtUpAt: env.clock.now() };
        }
        this.#counts = new Map([...topics].map(([topic, { partitions }]) => [topic, partitions]));
        this.feed = this.#createFeed(places);
        this.#phase = {
          state: 'loading',
          ends: places.map((place, index) => ({ ...place, end: ends[index]! })),
        };
        env.wake();
      })
      .catch((error: unknown) => this.#signal.aborted || env.fail(error));
  }

  #isOutdated({ position }: Store): boolean {
    return this.#env.clock.now() - (position.caughtUpAt ?? -Infinity) > MAX_OUTDATED_MS;
  }

  /** Notes when the tables were up to date, and looks for added partitions. */
  #check({ isCaughtUp }: { readonly isCaughtUp: boolean }): void {
    const { clock, kafka } = this.#env;
    this.#checkAtMs = clock.monotonic() + CHECK_INTERVAL_MS;
    if (isCaughtUp)
      for (const store of this.stores.values())
        store.position = { ...store.position, caughtUpAt: clock.now() };
    const { topics } = kafka.cluster.image;
    if ([...this.#counts].some(([topic, count]) => (topics.get(topic)?.partitions.length ?? 0) > count))
      this.#open();
  }

  #createFeed(places: readonly TopicPartition[]): Feed<ConsumerRecord> {
    const { kafka, topology, counters } = this.#env;
    const assign = places.map(({ topic: name, partition }) => {
      const { key, value } = topology.globals.find(({ source }) => source!.topic === name)!.source!;
      const offset = this.stores.get(name)!.position.offsets[partition];
      return {
        topic: { name, key: nullable(key), value: nullable(value) },
        partition,
        ...(offset && { offset }),
      };
    });
    const consumer = kafka.consumer({
      assign,
      from: 'earliest',
      onDeserializationError: (error) => this.#onFailure(error.record, error.cause),
      onOffsetReset: ({ topic }) => {
        this.stores.get(topic)!.position = { topicId: undefined, offsets: {} };
        if (this.feed?.consumer === consumer) this.#open();
      },
    });
    for (const place of places) {
      const { offsets, histories } = this.stores.get(place.topic)!.position;
      const history = histories?.[place.partition];
      if (history !== undefined)
        consumer.source.seekToStored(place, { ...history, offset: offsets[place.partition]! });
    }
    return new Feed(consumer, ({ partition: place, records, nextOffset }) => {
      const store = this.stores.get(place.topic)!;
      const { values } = topology.globals.find(({ source }) => source!.topic === place.topic)!.stores![0]!;
      for (const record of records)
        try {
          applyGlobalRecord(store, values, record);
        } catch (error) {
          if (codeOf(error) === 'STATE_FAILED') throw error;
          if (this.#onFailure(record, error) === 'stop') return;
        }
      store.position = {
        ...store.position,
        offsets: { ...store.position.offsets, [place.partition]: nextOffset },
        histories: { ...store.position.histories, [place.partition]: place.history },
      };
      counters.restored += records.length;
      consumer.source.done(place, nextOffset);
    });
  }

  /** There is no dead letter, because every instance would send one. */
  #onFailure(record: TopicPartition & { readonly offset: number }, cause: unknown): 'stop' | 'skip' {
    const env = this.#env;
    const place = `offset ${record.offset} of ${record.topic}-${record.partition}`;
    const error = new StreamsError(
      'RECORD_FAILED',
      `cannot decode the record at ${place}: ${quoteFailure(cause)}`,
      cause,
    );
    if (env.config.onFailure === 'stop') {
      this.close();
      this.#phase = { state: 'failed' };
      env.fail(error);
      return 'stop';
    }
    env.counters.failed++;
    env.logger.warn({ event: 'streams.record_failed', outcome: 'skipped', err: error }, 'record failed');
    return 'skip';
  }
}
