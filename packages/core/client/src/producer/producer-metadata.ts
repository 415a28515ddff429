// Keeps a producer's topics in sync with the cluster metadata and passes leader changes to their queues.
//
// Invariants:
// - Metadata is requested repeatedly while records wait for a topic or a leader.
// - The first record after an idle period waits for metadata that is at most `metadataMaxAge` old. An older
//   partition count could send its key to the wrong partition.
// - An unused topic is evicted unless it has sequence state. If its sequences restarted at 0 under the same
//   producer id, the broker would treat the new batches as duplicates.

import { SCHEDULE_TOPIC_CONFIGS, scheduleTargetOf, scheduleTopicOf } from '@moldau/protocol/records/schedule';
import type { Timer } from '@moldau/runtime';
import type { Cluster, ClusterImage, TopicInfo } from '../cluster/cluster.ts';
import { ensureTopic } from '../cluster/ensure-topic.ts';
import type { PartitionQueue } from './partition-queue.ts';
import { type ProducerStall, STALL_MS } from './producer-api.ts';
import { ProducerTopic, type WaitingRecord } from './record-accumulator.ts';

/** A topic becomes idle if no record is sent to it between two checks. */
const IDLE_CHECK_MS = 60_000;

export interface TopicEvents {
  leaderChanged(queue: PartitionQueue, leader: number, leaderEpoch: number): void;
  /** Returns whether any batch is waiting for a leader. */
  leaderless(): boolean;
}

export class ProducerMetadata {
  readonly #cluster: Cluster;
  readonly #events: TopicEvents;
  readonly #rack: string | undefined;
  readonly #topics = new Map<string, ProducerTopic>();
  readonly #unsubscribe: () => void;
  #idleTimer: Timer | undefined;
  #retryTimer: Timer | undefined;
  #closed = false;

  constructor(cluster: Cluster, rack: string | undefined, events: TopicEvents) {
    this.#rack = rack;
    this.#cluster = cluster;
    this.#events = events;
    this.#unsubscribe = cluster.onImage(
      (image) => this.#applyImage(image),
      () => this.#usedTopics(),
    );
  }

  get(name: string): ProducerTopic {
    let topic = this.#topics.get(name);
    if (topic === undefined) {
      topic = new ProducerTopic(name, this.#cluster.random);
      this.#topics.set(name, topic);
      this.#update(topic, this.#cluster.image);
      this.#idleTimer ??= this.#cluster.clock.setTimer(IDLE_CHECK_MS, () => this.#checkIdle());
    }
    return topic;
  }

  /** Marks a topic as used. It may have been evicted, so this returns the instance to use from now on. */
  reactivate(topic: ProducerTopic): ProducerTopic {
    const current = this.get(topic.name);
    current.used = true;
    return current;
  }

  /** Describes a topic whose records have waited STALL_MS for metadata or a serde, if there is one. */
  get stall(): ProducerStall | undefined {
    const now = this.#cluster.clock.monotonic();
    for (const { name, waiting } of this.#topics.values()) {
      const oldest = waiting.find(({ finished }) => !finished);
      if (oldest === undefined || now - oldest.createdAt < STALL_MS) continue;
      const cause =
        oldest.record.deferred !== undefined && this.#cluster.image.topics.has(name)
          ? 'the serde has not loaded its schema'
          : 'the topic does not exist, or its metadata is unavailable';
      return { reason: `${name}: ${cause}`, error: undefined };
    }
    return undefined;
  }

  /** Yields the records that are waiting for topic metadata. */
  *waiting(): Generator<WaitingRecord> {
    for (const topic of this.#topics.values()) yield* topic.waiting;
  }

  /**
   * Loads the topic's metadata.
   *
   * @throws KafkaError see `Cluster.topics`
   */
  async load(topic: ProducerTopic, timeout: number, autoCreate: boolean): Promise<void> {
    const found = await this.#cluster.topics([topic.name], { timeout, autoCreate });
    const info = found.get(topic.name);
    if (info !== undefined) this.#apply(topic, info);
    topic.idle = false;
  }

  /** Returns the topic that holds the schedules of `target`, and marks it as used. */
  scheduleTopic(target: string): ProducerTopic {
    return this.reactivate(this.get(scheduleTopicOf(target)));
  }

  /**
   * Loads the metadata of the schedule topic of `target`, and creates that topic if it does not exist.
   *
   * @throws KafkaError
   */
  async loadScheduleTopic(target: string, timeout: number): Promise<void> {
    await ensureTopic(this.#cluster, scheduleTopicOf(target), SCHEDULE_TOPIC_CONFIGS, timeout);
    await this.load(this.scheduleTopic(target), timeout, false);
  }

  /** Whether records can be appended to the schedule topic of `target` without `loadScheduleTopic`. */
  hasScheduleTopic(target: string): boolean {
    const { name, partitions, idle } = this.scheduleTopic(target);
    return partitions > 0 && !idle && this.#cluster.image.topics.has(name);
  }

  /** Refreshes metadata, and keeps refreshing it while any batch waits for a leader. */
  refresh(): void {
    if (this.#closed) return;
    this.#cluster
      .refreshMetadata()
      .then(() => this.#recreateScheduleTopics())
      .then(
        () => this.#retryIfLeaderless(),
        () => this.#retryIfLeaderless(),
      );
  }

  close(): void {
    this.#closed = true;
    this.#unsubscribe();
    this.#idleTimer?.cancel();
    this.#retryTimer?.cancel();
  }

  /** A schedule topic is deleted with its target. A batch for it waits until the target exists again. */
  async #recreateScheduleTopics(): Promise<void> {
    const cluster = this.#cluster;
    for (const { name, queues } of this.#topics.values()) {
      const target = scheduleTargetOf(name);
      if (target === undefined || queues.every(({ idle }) => idle)) continue;
      if (this.#closed || cluster.image.topics.has(name) || !cluster.image.topics.has(target)) continue;
      await ensureTopic(cluster, name, SCHEDULE_TOPIC_CONFIGS, cluster.requestTimeout);
    }
  }

  #retryIfLeaderless(): void {
    if (this.#closed || this.#retryTimer !== undefined || !this.#events.leaderless()) return;
    this.#retryTimer = this.#cluster.clock.setTimer(this.#cluster.retryBackoff.max, () => {
      this.#retryTimer = undefined;
      if (this.#events.leaderless()) this.refresh();
    });
  }

  #applyImage(image: ClusterImage): void {
    for (const topic of this.#topics.values()) this.#update(topic, image);
  }

  #update(topic: ProducerTopic, image: ClusterImage): void {
    const info = image.topics.get(topic.name);
    if (info !== undefined) this.#apply(topic, info);
  }

  #apply(topic: ProducerTopic, info: TopicInfo): void {
    topic.update(info, (queue, leader, epoch) => this.#events.leaderChanged(queue, leader, epoch));
    if (this.#rack !== undefined)
      topic.preferLeaders((id) => this.#cluster.image.brokers.get(id)?.rack === this.#rack);
  }

  #checkIdle(): void {
    this.#idleTimer = undefined;
    const now = this.#cluster.clock.monotonic();
    for (const topic of this.#topics.values()) {
      if (!topic.used && topic.waiting.length === 0 && topic.queues.every((queue) => queue.idle)) {
        topic.idle = true;
        if (!topic.queues.some((queue) => queue.hasSequenceState)) this.#topics.delete(topic.name);
      }
      topic.used = false;
      // A broker forgets a producer after `producer.id.expiration.ms`, and then accepts any sequence.
      for (const queue of topic.queues)
        if (queue.idle && now - queue.acknowledgedAt >= IDLE_CHECK_MS) queue.resetBrokerState();
    }
    if (this.#topics.size > 0)
      this.#idleTimer = this.#cluster.clock.setTimer(IDLE_CHECK_MS, () => this.#checkIdle());
  }

  *#usedTopics(): Generator<string> {
    for (const { name, idle, waiting } of this.#topics.values()) if (!idle || waiting.length > 0) yield name;
  }
}
