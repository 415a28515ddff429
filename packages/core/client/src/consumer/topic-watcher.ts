// Periodically refreshes the metadata of the subscribed topics and resolves patterns to topic names.
//
// After a topic is deleted, the watcher polls after 250 ms, 500 ms, 1 s and so on up to the normal interval,
// because the topic may be recreated immediately.
//
// Invariants: the consumer detects the recreation of a subscribed topic, even if another member owned the
// topic's partitions at the time.

import { isTopicRecreated, isZeroUuid } from '@moldau/protocol';
import type { Timer } from '@moldau/runtime';
import type { Cluster, ClusterImage, TopicInfo } from '../cluster/cluster.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import type { StartPoint } from './assigned-partition.ts';
import { missingTopicError, noMatchingTopicError, type Subscription } from './subscription.ts';

/** Poll interval while an explicitly listed topic is missing. */
const MISSING_TOPIC_POLL_MS = 5_000;
/** Delay of the first poll after a topic is deleted. It doubles with each poll. */
const DELETED_TOPIC_POLL_MS = 250;
/** With `watchNewTopics`, the topics are listed at this interval, or less often in a large cluster. */
const LIST_INTERVAL_MS = 3_000;
const LIST_MS_PER_TOPIC = 30;
const LIST_MS_PER_PARTITION = 10;
/** Topics are often created in a series, which should cause one rebalance. */
const NEW_TOPIC_DELAY_MS = 250;
/** Maximum number of remembered topics that are no longer in the subscription. */
const MAX_UNSUBSCRIBED_TOPICS = 1_000;

export interface TopicWatcherOptions {
  readonly cluster: Cluster;
  readonly subscription: Subscription;
  /** Poll interval, in ms. */
  readonly interval: number;
  /** Called when the set of topics to consume changes. */
  readonly onResolved: (topics: readonly string[]) => void;
}

/** The ids that a topic's name has had. */
interface TopicIds {
  readonly first: Uint8Array;
  readonly latest: Uint8Array;
  /** The partition count when `latest` was first seen. */
  readonly partitions: number;
}

export class TopicWatcher {
  readonly #options: TopicWatcherOptions;
  readonly #closing = new AbortController();
  /** The timer for the next poll. Undefined while a poll is in progress. */
  #timer: Timer | undefined;
  #topics: readonly string[] | undefined;
  #pollCount = 0;
  #watchesNewTopics = false;
  #listTimer: Timer | undefined;
  #cachedTopicCount = 0;
  /** Maximum delay of the next poll after a topic deletion, in ms. */
  #fastPollMs = Infinity;
  readonly #ids = new Map<string, TopicIds>();
  /** The partition count of each topic at the first lookup, and the wall-clock time before that lookup. */
  #initial: { readonly counts: ReadonlyMap<string, number>; readonly since: StartPoint } | undefined;
  readonly #deleted = new Set<string>();
  #removeMetadataListener: () => void = () => {};
  /** The last lookup error or missing-topic error, if any. */
  lastError: KafkaError | undefined;

  constructor(options: TopicWatcherOptions) {
    this.#options = options;
  }

  /**
   * Starts polling. If the subscription has no patterns, `onResolved` is called synchronously. This keeps the
   * member from joining the group with no topics and then causing a second rebalance.
   */
  start(): void {
    const { cluster, subscription } = this.#options;
    if (subscription.patterns.length === 0) this.#publish(subscription.names.toSorted());
    this.#removeMetadataListener = cluster.onImage(
      (image) => {
        this.#detectDeletions(image);
        this.#detectNewTopics(image);
      },
      () => this.#topics ?? [],
    );
    void this.#poll();
  }

  /** The topics to consume, with the patterns resolved. */
  get topics(): readonly string[] {
    return this.#topics ?? [];
  }

  /**
   * Returns where to start in a partition that has no committed offset. If the partition is newer than this
   * consumer, `latest` would skip the records that were produced before the consumer noticed the partition.
   */
  chooseStart({ topic, partition }: TopicPartition, from: StartPoint | 'error'): StartPoint | 'error' {
    if (topic === this.#options.subscription.retryTopic) return 'earliest';
    if (from !== 'error' && this.#wasRecreated(topic)) return 'earliest';
    if (from !== 'latest' || this.#initial === undefined) return from;
    const count = this.#initial.counts.get(topic);
    if (count !== undefined) return partition < count ? from : 'earliest';
    // The topic may be old, and visible only now because of a new ACL.
    const matchesPattern = this.#options.subscription.patterns.length > 0;
    return matchesPattern ? this.#initial.since : from;
  }

  /** Returns whether the partition came with a recreation of its topic, and was not added afterwards. */
  isRecreated({ topic, partition }: TopicPartition): boolean {
    return this.#wasRecreated(topic) && partition < this.#ids.get(topic)!.partitions;
  }

  /** Returns whether the topic's id differs from the first one that this consumer saw. */
  #wasRecreated(topic: string): boolean {
    return isTopicRecreated(this.#ids.get(topic)?.first, this.#options.cluster.image.topics.get(topic)?.id);
  }

  /** Also looks for new topics that match a pattern between the polls. */
  watchNewTopics(): void {
    this.#watchesNewTopics = this.#options.subscription.patterns.length > 0;
  }

  close(): void {
    this.#listTimer?.cancel();
    this.#closing.abort();
    this.#removeMetadataListener();
    this.#timer?.cancel();
  }

  async #poll(): Promise<void> {
    const { cluster, subscription, interval } = this.#options;
    const { signal } = this.#closing;
    this.#timer = undefined;
    const since = { time: cluster.clock.now() };
    let delayMs = interval;
    try {
      // Cached metadata may be minutes old, so it might not show new partitions or a recreated topic.
      if (this.#pollCount++ > 0) await cluster.refreshMetadata();
      const hasPatterns = subscription.patterns.length > 0;
      const existing = hasPatterns ? await cluster.allTopics({ signal }) : [];
      this.#scheduleList(toListInterval(existing));
      const topics = subscription.resolve(existing);
      let missing: string | undefined;
      if (topics.length > 0) {
        const found = await cluster.topics(topics, { signal, allowMissing: true });
        missing = topics.find((topic) => !found.has(topic));
        const counts = topics.map((topic) => [topic, found.get(topic)?.partitions.length ?? 0] as const);
        this.#initial ??= { counts: new Map(counts), since };
      }
      this.#initial ??= { counts: new Map(), since };
      if (missing !== undefined) delayMs = Math.min(interval, MISSING_TOPIC_POLL_MS);
      this.lastError =
        missing !== undefined
          ? missingTopicError(missing)
          : hasPatterns && topics.length === 0
            ? noMatchingTopicError()
            : undefined;
      if (!signal.aborted) this.#publish(topics);
    } catch (error) {
      const lastError = error as KafkaError;
      this.lastError = lastError;
      // Retry quickly only on transient errors. Repeated authentication failures could lock the user out.
      if (lastError.retriable || lastError.code === 'TIMED_OUT')
        delayMs = Math.min(interval, cluster.retryBackoff.max);
    }
    this.#schedulePoll(delayMs);
  }

  #schedulePoll(ms: number): void {
    if (this.#closing.signal.aborted) return;
    this.#timer?.cancel();
    this.#timer = this.#options.cluster.clock.setTimer(
      Math.min(ms, this.#fastPollMs),
      () => void this.#poll(),
    );
    this.#fastPollMs = this.#fastPollMs < ms ? this.#fastPollMs * 2 : Infinity;
  }

  #scheduleList(ms: number): void {
    const { cluster, interval } = this.#options;
    if (!this.#watchesNewTopics || this.#closing.signal.aborted || ms >= interval) return;
    this.#listTimer?.cancel();
    // After a failure, the next poll reports the error or resumes the listing.
    this.#listTimer = cluster.clock.setTimer(ms, () => void this.#list().catch(() => {}));
  }

  async #list(): Promise<void> {
    const existing = await this.#options.cluster.allTopics({ signal: this.#closing.signal });
    this.#scheduleList(toListInterval(existing));
    if (this.#timer !== undefined && this.#hasNewTopic(existing)) this.#schedulePoll(0);
  }

  /** A producer of the same client reveals a new topic without a request. */
  #detectNewTopics({ topics }: ClusterImage): void {
    const hasGrown = topics.size > this.#cachedTopicCount;
    this.#cachedTopicCount = topics.size;
    if (this.#watchesNewTopics && hasGrown && this.#hasNewTopic([...topics.values()]))
      this.#scheduleList(NEW_TOPIC_DELAY_MS);
  }

  #hasNewTopic(existing: readonly TopicInfo[]): boolean {
    const known = new Set(this.#topics);
    return this.#options.subscription.resolve(existing).some((topic) => !known.has(topic));
  }

  /** Detects deleted topics and records the ids of existing topics. */
  #detectDeletions({ topics }: ClusterImage): void {
    for (const name of this.#topics ?? []) {
      const topic = topics.get(name);
      if (topic !== undefined) {
        this.#deleted.delete(name);
        const { id, partitions } = topic;
        const known = this.#ids.get(name);
        if (known === undefined ? !isZeroUuid(id) : isTopicRecreated(known.latest, id))
          this.#ids.set(name, { first: known?.first ?? id, latest: id, partitions: partitions.length });
      } else if (this.#ids.has(name) && !this.#deleted.has(name)) {
        this.#deleted.add(name);
        this.#fastPollMs = DELETED_TOPIC_POLL_MS;
      }
    }
    // A poll in progress schedules the next one itself.
    if (this.#fastPollMs === DELETED_TOPIC_POLL_MS && this.#timer !== undefined) this.#schedulePoll(Infinity);
  }

  #publish(topics: readonly string[]): void {
    if (sameTopics(topics, this.#topics)) return;
    this.#topics = topics;
    // The topics may already be cached for another consumer, in which case no metadata update will follow.
    this.#detectDeletions(this.#options.cluster.image);
    this.#evict(topics);
    this.#options.onResolved(topics);
  }

  /** Limits the size of `#ids`, because a pattern can match an unlimited number of topics over time. */
  #evict(except: readonly string[]): void {
    if (this.#ids.size <= except.length + MAX_UNSUBSCRIBED_TOPICS) return;
    const retained = new Set(except);
    for (const name of this.#ids.keys()) {
      if (this.#ids.size <= except.length + MAX_UNSUBSCRIBED_TOPICS) return;
      if (retained.has(name)) continue;
      this.#ids.delete(name);
      this.#deleted.delete(name);
    }
  }
}

function toListInterval(topics: readonly TopicInfo[]): number {
  const partitions = topics.reduce((sum, topic) => sum + topic.partitions.length, 0);
  return Math.max(LIST_INTERVAL_MS, topics.length * LIST_MS_PER_TOPIC, partitions * LIST_MS_PER_PARTITION);
}

function sameTopics(a: readonly string[], b: readonly string[] | undefined): boolean {
  return b !== undefined && a.length === b.length && a.every((topic, index) => topic === b[index]);
}
