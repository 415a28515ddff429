// Opens, configures and removes this process's partitions according to the metadata image.
//
// With the local storage engine, every partition is open, regardless of which broker in this process leads
// it. With the cluster storage engine, only partitions led by this process are open for writing. They are
// closed and reopened for each leader epoch, because another process may have written to them in between.
// The local engine reopens a partition only after it has recovered from inaccessible files.
// Work is serialized per topic and always uses the latest image, so intermediate images are skipped.
//
// Invariants:
// - A partition is visible only after its log is open and recovered.
// - A deleted topic's disk space is freed.
// - A partition never has more than one open log.
// - PostgreSQL is not polled while no follower partition is open.
import { KeyedMutex } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import { type BrokerConfig, withDynamicConfigs } from '../config/broker-config.ts';
import { createTopicConfigLookup, getTopicConfig, type TopicConfig } from '../config/topic-config.ts';
import type { MetadataImage, PartitionImage, TopicImage } from '../metadata-image/image.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import type { Logger } from '../instrumentation/logger.ts';
import { TopicTraffic } from '../instrumentation/metrics/topic-traffic.ts';
import {
  type FollowedLogs,
  LogError,
  type LogStore,
  type PartitionId,
  partitionIdKey,
  type PartitionLog,
  type SharedLogStore,
} from '../storage/partition-log.ts';
import type { Preparer } from './batch-preparer.ts';
import { Partition } from './partition.ts';
import type { ProducerMemory } from './producer-state-manager.ts';

/**
 * How often follower partitions are polled for new records. While polling succeeds, a follower lags behind
 * the leader by about this long.
 */
const CATCH_UP_INTERVAL_MS = 20;
/**
 * A follower partition is closed after this long without a fetch. Active consumers fetch at least every
 * `fetch.max.wait.ms`, which is 500 ms by default.
 */
const IDLE_TIMEOUT_MS = 10_000;

/**
 * Delay before retrying a topic whose partitions failed to open, close or be removed. Only the cluster engine
 * retries.
 */
const RETRY_MS = 500;

/** Differs from every leader epoch, so that the partition is opened again. */
const OUTDATED_EPOCH = -2;

export interface PartitionManagerOptions {
  readonly metadata: MetadataStore;
  readonly logs: LogStore;
  /**
   * The same store as `logs`, typed as a SharedLogStore, and the IDs of this process's brokers. Set only with
   * the cluster storage engine.
   */
  readonly shared?: { readonly logs: SharedLogStore; readonly brokerIds: ReadonlySet<number> } | undefined;
  readonly config: BrokerConfig;
  readonly clock: Clock;
  readonly createPreparer: (id: PartitionId, traffic: TopicTraffic) => Preparer;
  readonly producerMemory: ProducerMemory;
  readonly logger: Logger;
}

/** A partition that has been opened. It may have been closed since. */
interface OpenPartition {
  readonly partition: Partition;
  /** The leader epoch in which the partition was opened. */
  readonly leaderEpoch: number;
}

/** The partitions of one topic in this process. */
interface Topic {
  readonly id: string;
  readonly name: string;
  /** The opened partitions, by partition index. An element is undefined if that partition is not open. */
  readonly opened: (OpenPartition | undefined)[];
  readonly traffic: TopicTraffic;
}

export class PartitionManager {
  readonly #options: PartitionManagerOptions;
  readonly #byId = new Map<string, Topic>();
  readonly #byName = new Map<string, Topic>();
  /** The deleted topics whose logs are not all removed yet, by name. */
  readonly #deleted = new Map<string, Topic>();
  /** Serializes the work on each topic, by topic name. */
  readonly #topicMutex = new KeyedMutex<string>();
  readonly #followers: FollowerPartitions | undefined;
  #unsubscribe: () => void = () => {};
  #expiryTimer: Timer | undefined;
  #closed = false;
  readonly #retryTimers = new Map<string, Timer>();
  /** Called when a recovered partition is about to be opened again. `whenIdle` waits for the new one. */
  onReopening: (id: PartitionId) => void = () => {};

  constructor(options: PartitionManagerOptions) {
    this.#options = options;
    const { metadata, shared, config, clock, logger } = options;
    this.#followers =
      shared &&
      new FollowerPartitions({
        logs: shared.logs.followed,
        clock,
        logger,
        getConfig: (topic) => getTopicConfig(metadata.image, config, topic),
      });
  }

  /**
   * Removes stored logs whose topic is not in the image, subscribes to metadata changes, and opens the
   * partitions that this process serves. With the cluster engine, a partition that cannot be read does not
   * block startup. Opening it is retried in the background.
   */
  async start(): Promise<void> {
    const { metadata, logs, shared } = this.#options;
    const image = metadata.image;
    for (const id of await logs.listPartitions()) {
      if (image.topicNamesById.get(id.topicId) !== id.topic) await logs.remove(id);
    }
    this.#unsubscribe = metadata.subscribe((next, previous, topics) =>
      this.#onMetadataChange(next, previous, topics),
    );
    logs.onRecovered?.((id) => this.#onRecovered(id));
    const reconcile = (name: string): Promise<void> =>
      this.#topicMutex
        .run(name, () => this.#reconcile(name))
        .catch((error: unknown) => {
          if (shared === undefined || !isUnreadable(error)) throw error;
          this.#onFailure(name, error);
        });
    await Promise.all([...image.topics.keys()].map(reconcile));
    this.#scheduleExpiry();
  }

  /**
   * Returns the partition if it is open in this process. A closed partition lacks the records of later
   * leaders, so it is not returned even if the leadership has come back.
   */
  get(topicId: string, index: number): Partition | undefined {
    const partition = this.#byId.get(topicId)?.opened[index]?.partition;
    return partition?.closed === false ? partition : undefined;
  }

  /** Returns the topic's counters, or undefined if this process has not seen the topic yet. */
  traffic(topicId: string): TopicTraffic | undefined {
    return this.#byId.get(topicId)?.traffic;
  }

  /** The estimated memory used by the producer state of all partitions, in bytes. */
  get producerBytes(): number {
    return this.#options.producerMemory.bytes;
  }

  /** Whether partitions led by other processes can be read here. */
  get supportsFollowerFetch(): boolean {
    return this.#followers !== undefined;
  }

  /** Returns a read-only view of a partition that another process leads. See FollowerPartitions. */
  getFollower(topic: TopicImage, index: number): Partition | undefined {
    return this.#followers?.get(topic, index, this.traffic(topic.id));
  }

  *all(): IterableIterator<Partition> {
    for (const { opened } of this.#byId.values()) {
      for (const entry of opened) if (entry !== undefined) yield entry.partition;
    }
  }

  /** Lists the partitions that this process leads but has not opened yet, as `topic-index`. */
  unopened(): string[] {
    const { topics } = this.#options.metadata.image;
    return [...new Set([...this.#topicMutex.keys(), ...this.#retryTimers.keys()])].flatMap((name) => {
      const { id = '', partitions = [] } = topics.get(name) ?? {};
      const opened = this.#byId.get(id)?.opened;
      return partitions.flatMap((partition, index) => {
        const leaderEpoch = this.#localEpoch(partition);
        const isOpen = leaderEpoch === opened?.[index]?.leaderEpoch;
        return leaderEpoch === undefined || isOpen ? [] : [`${name}-${index}`];
      });
    });
  }

  /** Resolves when the queued work for one topic, or for all topics, has succeeded or failed. */
  whenIdle(topic?: string): Promise<void> {
    return this.#topicMutex.idle(topic);
  }

  /** Closes all partitions and wakes their waiters. The log store closes the logs. */
  close(): void {
    this.#closed = true;
    this.#unsubscribe();
    this.#expiryTimer?.cancel();
    this.#followers?.close();
    for (const timer of this.#retryTimers.values()) timer.cancel();
    for (const partition of this.all()) partition.close();
  }

  #onRecovered(id: PartitionId): void {
    const opened = this.#byId.get(id.topicId)?.opened;
    const entry = opened?.[id.partition];
    if (this.#closed || opened === undefined || entry === undefined) return;
    opened[id.partition] = { ...entry, leaderEpoch: OUTDATED_EPOCH };
    this.#scheduleReconcile(id.topic);
    this.onReopening(id);
  }

  #onMetadataChange(image: MetadataImage, previous: MetadataImage, changed: ReadonlySet<string>): void {
    for (const name of changed) {
      const topic = image.topics.get(name);
      const before = previous.topics.get(name);
      if (topic === before) continue;
      this.#closeMoved(topic, before);
      this.#scheduleReconcile(name);
    }
    // Broker configs supply defaults for every topic.
    const affectsAllTopics = image.brokerConfigs !== previous.brokerConfigs;
    const getConfig = createTopicConfigLookup(image, this.#options.config);
    for (const name of affectsAllTopics ? image.topics.keys() : changed) {
      if (affectsAllTopics || image.topicConfigs.get(name) !== previous.topicConfigs.get(name))
        this.#configure(image, name, getConfig);
    }
  }

  /**
   * Closes the partitions whose leadership has moved. Also wakes the waiting fetches of the topic's other
   * partitions, so that they recheck the leader instead of timing out.
   */
  #closeMoved(topic: TopicImage | undefined, before: TopicImage | undefined): void {
    const opened = before === undefined ? undefined : this.#byId.get(before.id)?.opened;
    for (const [index, entry] of (opened ?? []).entries()) {
      if (entry === undefined || topic?.id !== before?.id) continue;
      if (this.#localEpoch(topic?.partitions[index]) === entry.leaderEpoch) entry.partition.wake();
      else entry.partition.close();
    }
  }

  /**
   * Returns the leader epoch in which this process must have the partition open, or undefined if the
   * partition must not be open here. With the local engine, the epoch is always 0.
   */
  #localEpoch(partition: PartitionImage | undefined): number | undefined {
    const { shared } = this.#options;
    if (partition === undefined) return undefined;
    // The local engine has a single process, so a log never needs reopening for a new epoch.
    if (shared === undefined) return 0;
    return shared.brokerIds.has(partition.leader) ? partition.leaderEpoch : undefined;
  }

  #scheduleReconcile(name: string): void {
    this.#topicMutex
      .run(name, () => this.#reconcile(name))
      .catch((error: unknown) => this.#onFailure(name, error));
  }

  #onFailure(name: string, error: unknown): void {
    const { logger, clock, shared } = this.#options;
    logger.error(
      { event: 'partition.reconcile_failed', topic: name, err: error },
      'failed to apply a topic change to the partition logs',
    );
    // A local log that is not removed would keep the write-ahead log from being reused.
    const isRetried = shared !== undefined || this.#deleted.has(name);
    if (!isRetried || this.#closed || this.#retryTimers.has(name)) return;
    const retry = (): void => {
      this.#retryTimers.delete(name);
      this.#scheduleReconcile(name);
    };
    this.#retryTimers.set(name, clock.setTimer(RETRY_MS, retry));
  }

  /** Opens, closes and removes the topic's partitions to match the current image. */
  async #reconcile(name: string): Promise<void> {
    const image = this.#options.metadata.image;
    const topic = image.topics.get(name);
    const before = this.#deleted.get(name) ?? this.#byName.get(name);
    if (before !== undefined && before.id !== topic?.id) await this.#remove(before);
    if (topic === undefined) return;
    const local = this.#byName.get(name) ?? { id: topic.id, name, opened: [], traffic: new TopicTraffic() };
    this.#byName.set(name, local);
    this.#byId.set(topic.id, local);
    const outdated = topic.partitions.flatMap((partition, index) => {
      const leaderEpoch = this.#localEpoch(partition);
      return leaderEpoch === local.opened[index]?.leaderEpoch ? [] : [{ index, leaderEpoch }];
    });
    if (outdated.length === 0) return;
    const config = getTopicConfig(image, this.#options.config, name);
    const results = await Promise.allSettled(
      outdated.map(({ index, leaderEpoch }) => this.#reopen(local, index, leaderEpoch, config)),
    );
    // Apply config changes that arrived while the logs were being opened.
    const { metadata, config: brokerConfig } = this.#options;
    if (metadata.image !== image)
      this.#configure(metadata.image, name, createTopicConfigLookup(metadata.image, brokerConfig));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  async #reopen(
    topic: Topic,
    index: number,
    leaderEpoch: number | undefined,
    config: TopicConfig,
  ): Promise<void> {
    const { logs, metadata, shared, clock, createPreparer, producerMemory } = this.#options;
    const id: PartitionId = { topic: topic.name, topicId: topic.id, partition: index };
    const before = topic.opened[index]?.partition;
    if (before !== undefined) {
      before.close();
      await shared?.logs.release(id);
      releaseProducers(before);
      topic.opened[index] = undefined;
    }
    if (leaderEpoch === undefined) return;
    const preparer = createPreparer(id, topic.traffic);
    const partition = new Partition(id, config, clock, preparer, producerMemory, topic.traffic);
    try {
      partition.attach(await logs.open(id, config.log, partition, leaderEpoch));
    } catch (error) {
      releaseProducers(partition);
      // Another process has become the leader. A later metadata image will report that change.
      if (error instanceof LogError && error.code === 'FENCED') return;
      throw error;
    }
    topic.opened[index] = { partition, leaderEpoch };
    // The leadership can have moved while the log was being opened.
    const current = metadata.image.topics.get(topic.name)?.partitions[index];
    if (this.#localEpoch(current) !== leaderEpoch) partition.close();
  }

  async #remove(topic: Topic): Promise<void> {
    this.#byId.delete(topic.id);
    this.#byName.delete(topic.name);
    this.#deleted.set(topic.name, topic);
    for (const [index, entry] of topic.opened.entries()) {
      entry?.partition.close();
      await this.#options.logs.remove({ topic: topic.name, topicId: topic.id, partition: index });
      if (entry !== undefined) releaseProducers(entry.partition);
      topic.opened[index] = undefined;
    }
    this.#deleted.delete(topic.name);
  }

  #configure(image: MetadataImage, name: string, getConfig: (topic: string) => TopicConfig): void {
    const topic = this.#byName.get(name);
    if (topic === undefined || topic.id !== image.topics.get(name)?.id) return;
    const config = getConfig(name);
    for (const entry of topic.opened) entry?.partition.configure(config);
  }

  #scheduleExpiry(): void {
    const { clock, config, metadata } = this.#options;
    this.#expiryTimer = clock.setTimer(config.producerIdExpirationCheckIntervalMs, () => {
      const { producerIdExpirationMs } = withDynamicConfigs(config, metadata.image.brokerConfigs.get(''));
      for (const partition of this.all()) partition.expireProducers(producerIdExpirationMs);
      this.#scheduleExpiry();
    });
  }
}

export interface FollowerPartitionsOptions {
  readonly logs: FollowedLogs;
  readonly clock: Clock;
  readonly logger: Logger;
  getConfig(topic: string): TopicConfig;
}

interface FollowerEntry {
  readonly partition: Partition;
  /** The partition's log, or undefined while it is being opened. */
  log: PartitionLog | undefined;
  lastUsedMs: number;
}

/**
 * Holds read-only views of partitions that other processes lead, for clients that fetch from the nearest
 * broker (KIP-392). A partition is opened on the first fetch and then polled for new records. It is closed
 * when it has been idle for a while or can no longer catch up.
 */
export class FollowerPartitions {
  readonly #options: FollowerPartitionsOptions;
  readonly #followed = new Map<string, FollowerEntry>();
  #timer: Timer | undefined;
  #closed = false;

  constructor(options: FollowerPartitionsOptions) {
    this.#options = options;
  }

  /**
   * Returns the follower partition, and starts opening it on first use. Returns undefined while the partition
   * is not open, in which case the client retries its fetch. If opening fails, the next call retries.
   */
  get({ id: topicId, name }: TopicImage, index: number, traffic?: TopicTraffic): Partition | undefined {
    const key = partitionIdKey({ topicId, partition: index });
    const nowMs = this.#options.clock.monotonic();
    const existing = this.#followed.get(key);
    if (existing !== undefined) {
      existing.lastUsedMs = nowMs;
      return existing.log === undefined ? undefined : existing.partition;
    }
    if (this.#closed) return undefined;
    const id = { topic: name, topicId, partition: index };
    const config = this.#options.getConfig(name);
    const partition = new Partition(id, config, this.#options.clock, undefined, undefined, traffic);
    const followed: FollowerEntry = { partition, log: undefined, lastUsedMs: nowMs };
    this.#followed.set(key, followed);
    void this.#open(key, followed);
    return undefined;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    for (const key of this.#followed.keys()) this.#evict(key);
  }

  async #open(key: string, followed: FollowerEntry): Promise<void> {
    const { logs, logger } = this.#options;
    const { partition } = followed;
    try {
      const log = await logs.open(partition.id, partition);
      if (log === undefined) {
        this.#followed.delete(key);
        return;
      }
      partition.attach(log);
      followed.log = log;
      if (this.#closed) this.#evict(key);
      else this.#timer ??= this.#scheduleCatchUp();
    } catch (error) {
      this.#followed.delete(key);
      const { topic, partition: index } = partition.id;
      logger.warn(
        { event: 'partition.follower_open_failed', topic, partition: index, err: error },
        'failed to open a partition for follower fetching',
      );
    }
  }

  #scheduleCatchUp(): Timer {
    return this.#options.clock.setTimer(CATCH_UP_INTERVAL_MS, () => void this.#catchUp());
  }

  async #catchUp(): Promise<void> {
    const idleCutoffMs = this.#options.clock.monotonic() - IDLE_TIMEOUT_MS;
    for (const [key, { lastUsedMs }] of this.#followed) if (lastUsedMs < idleCutoffMs) this.#evict(key);
    const logs = [...this.#followed.values()].flatMap(({ log }) => (log === undefined ? [] : [log]));
    if (logs.length > 0) {
      // If the database is unavailable, keep serving the records that are already known.
      const stale = new Set(await this.#options.logs.catchUp(logs).catch(() => []));
      for (const [key, { log }] of this.#followed) if (log !== undefined && stale.has(log)) this.#evict(key);
    }
    this.#timer = this.#closed || this.#followed.size === 0 ? undefined : this.#scheduleCatchUp();
  }

  #evict(key: string): void {
    const followed = this.#followed.get(key);
    if (followed?.log === undefined) return;
    this.#followed.delete(key);
    followed.partition.close();
    this.#options.logs.close(followed.log);
  }
}

const isUnreadable = (error: unknown): boolean =>
  error instanceof LogError && (error.code === 'IO' || error.code === 'CORRUPT');

/** Clears the partition's producer state, so that it no longer counts against the ProducerMemory limit. */
function releaseProducers({ producers, verifications }: Partition): void {
  producers.clear();
  verifications.release();
}
