// Periodically refreshes the metadata of the subscribed topics and resolves patterns to topic names.
//
// After a topic is deleted, it polls after 250 ms, 500 ms, 1 s and so on up to the normal interval, because
// the topic may be recreated immediately.
//
// Invariants: a recreated topic is recognized as such for the consumer's lifetime, regardless of which member
// owned its partitions.

import { isZeroUuid, uuidEquals } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';

import type { Cluster, ClusterImage } from '../cluster/cluster.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import { noTopic, nothingMatches } from './missing-topics.ts';
import type { Subscription } from './subscription.ts';

/** Poll interval while an explicitly listed topic is missing. */
const MISSING_INTERVAL = 5_000;
/** Delay of the first poll after a topic is deleted. It doubles with each poll. */
const GONE_INTERVAL = 250;
/** Maximum number of remembered topics that are no longer in the subscription. */
const MOST_GONE = 1_000;

export interface TopicWatchOptions {
  readonly cluster: Cluster;
  readonly subscription: Subscription;
  /** Poll interval, in ms. */
  readonly interval: number;
  /** Called when the set of topics to consume changes. */
  readonly resolved: (topics: readonly string[]) => void;
}

export class TopicWatch {
  readonly #options: TopicWatchOptions;
  readonly #closing = new AbortController();
  /** Undefined while a poll is in progress. */
  #timer: Timer | undefined;
  #topics: readonly string[] | undefined;
  #looks = 0;
  /** Maximum delay of the next poll after a topic deletion, in ms. */
  #soon = Infinity;
  /** The id that each topic had when it was first seen. */
  readonly #ids = new Map<string, Uint8Array>();
  readonly #gone = new Set<string>();
  #unlisten: () => void = () => {};
  /** The last lookup error or missing-topic error, if any. */
  trouble: KafkaError | undefined;

  constructor(options: TopicWatchOptions) {
    this.#options = options;
  }

  /**
   * Reports listed topics synchronously. A member that joined without them would cause a second rebalance.
   */
  start(): void {
    const { cluster, subscription } = this.#options;
    if (subscription.patterns.length === 0) this.#tell(subscription.names.toSorted());
    this.#unlisten = cluster.onImage((image) => this.#compare(image));
    void this.#look();
  }

  /** Returns whether the topic's id differs from the first one that this consumer saw. */
  madeAnew(topic: string): boolean {
    const first = this.#ids.get(topic);
    const now = this.#options.cluster.image.topics.get(topic)?.id;
    return first !== undefined && now !== undefined && !isZeroUuid(now) && !uuidEquals(first, now);
  }

  close(): void {
    this.#closing.abort();
    this.#unlisten();
    this.#timer?.cancel();
  }

  async #look(): Promise<void> {
    const { cluster, subscription, interval } = this.#options;
    const { signal } = this.#closing;
    this.#timer = undefined;
    let wait = interval;
    try {
      // Cached metadata may be minutes old and miss new partitions or a recreated topic.
      if (this.#looks++ > 0) await cluster.refreshMetadata('periodic topic refresh');
      const withPatterns = subscription.patterns.length > 0;
      const existing = withPatterns ? await cluster.allTopics({ signal }) : [];
      const topics = subscription.resolve(existing);
      // Requesting the topics also keeps them from being evicted from the cache.
      let missing: string | undefined;
      if (topics.length > 0) {
        const found = await cluster.topics(topics, { signal, allowMissing: true });
        missing = topics.find((topic) => !found.has(topic));
      }
      if (missing !== undefined) wait = Math.min(interval, MISSING_INTERVAL);
      this.trouble =
        missing !== undefined ? noTopic(missing) : topics.length === 0 ? nothingMatches() : undefined;
      if (!signal.aborted) this.#tell(topics);
    } catch (error) {
      const trouble = error as KafkaError;
      this.trouble = trouble;
      // Retry quickly only on transient errors. Repeated authentication failures could lock the user out.
      if (trouble.retriable || trouble.code === 'TIMED_OUT')
        wait = Math.min(interval, cluster.retryBackoff.max);
    }
    this.#lookAfter(wait);
  }

  #lookAfter(ms: number): void {
    if (this.#closing.signal.aborted) return;
    this.#timer?.cancel();
    this.#timer = this.#options.cluster.clock.setTimer(Math.min(ms, this.#soon), () => void this.#look());
    this.#soon = this.#soon < ms ? this.#soon * 2 : Infinity;
  }

  /** Detects deleted topics and records the ids of existing ones. */
  #compare({ topics }: ClusterImage): void {
    for (const name of this.#topics ?? []) {
      const id = topics.get(name)?.id;
      if (id !== undefined) {
        this.#gone.delete(name);
        if (!this.#ids.has(name) && !isZeroUuid(id)) this.#ids.set(name, id);
      } else if (this.#ids.has(name) && !this.#gone.has(name)) {
        this.#gone.add(name);
        this.#soon = GONE_INTERVAL;
      }
    }
    // A poll in progress schedules the next one itself.
    if (this.#soon === GONE_INTERVAL && this.#timer !== undefined) this.#lookAfter(Infinity);
  }

  #tell(topics: readonly string[]): void {
    if (sameTopics(topics, this.#topics)) return;
    this.#topics = topics;
    // The topics may already be cached for another consumer, in which case no new image is published.
    this.#compare(this.#options.cluster.image);
    this.#forget(topics);
    this.#options.resolved(topics);
  }

  /** Bounds the id map, because a pattern can match an unlimited number of topics over time. */
  #forget(except: readonly string[]): void {
    if (this.#ids.size <= except.length + MOST_GONE) return;
    const kept = new Set(except);
    for (const name of this.#ids.keys()) {
      if (this.#ids.size <= except.length + MOST_GONE) return;
      if (kept.has(name)) continue;
      this.#ids.delete(name);
      this.#gone.delete(name);
    }
  }
}

function sameTopics(a: readonly string[], b: readonly string[] | undefined): boolean {
  return b !== undefined && a.length === b.length && a.every((topic, index) => topic === b[index]);
}
