// Opens, configures and removes this process's partitions according to the metadata image.
//
// With the local storage engine, every partition is open, regardless of which broker in this process leads
// it. With the cluster storage engine, only partitions led by this process are open for writing. They are
// closed and reopened for each leader epoch, because another process may have written to them in between.
// The local engine reopens a partition only after a recovery from inaccessible files, or a repair.
// Its startup defers the partitions that can be opened without I/O. Each is opened on its first use, or else
// in the background. Work is serialized per topic and always uses the latest image, so intermediate images
// are skipped.
//
// Invariants:
// - A partition is visible only after its log is open and recovered.
// - A deleted topic's logs are closed before another topic with its name is opened.
// - A purged topic's disk space is freed.
// - A partition never has more than one open log.
import { CooperativeScheduler, forEachConcurrent, KeyedMutex } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import { type BrokerConfig, withDynamicConfigs } from '../config/broker-config.ts';
import { createTopicConfigLookup, getTopicConfig, type TopicConfig } from '../config/topic-config.ts';
import type { MetadataImage, PartitionImage, TopicImage } from '../metadata-image/image.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import type { SinkFacts } from '../instrumentation/health/sink-problems.ts';
import type { Logger } from '../instrumentation/logger.ts';
import { TopicTraffic } from '../instrumentation/metrics/topic-traffic.ts';
import { LogError, type LogStore, type PartitionId, type SharedLogStore } from '../storage/partition-log.ts';
import type { Preparer } from './batch-preparer.ts';
import { FollowerPartitions } from './follower-partitions.ts';
import { Partition } from './partition.ts';
import type { ProducerMemory } from './producer-state-manager.ts';
import { type DeletedTopicImage, findDeletedTopic, undeletionStep } from '../metadata-image/deleted-topic.ts';

/**
 * Delay before retrying a topic whose partitions failed to open, close or be removed. Only the cluster engine
 * retries.
 */
const RETRY_MS = 500;

/** The local engine opens this many topics at a time at startup, which bounds their memory and open files. */
const LOCAL_STARTUP_TOPICS = 8;

const RETAINED_AT_ONCE = 1000;

/** The delay between startup and opening the deferred partitions in the background. */
const DEFERRED_DELAY_MS = 1000;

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

/** What a default retention waits for. Neither method rejects. */
export interface RetentionHolds {
  /** See `LogObserver.limitExpiry`. */
  limitExpiry(id: PartitionId, expiredEnd: number): Promise<number>;
  /** Resolves to undefined if no sink was ever listed. */
  describe(maxWaitMs: number): Promise<SinkFacts | undefined>;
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
  /** Why the cluster engine keeps partitions closed that this process leads, by partition index. */
  readonly offline: Map<number, LogError>;
  readonly traffic: TopicTraffic;
  /** The partitions that startup has not opened, and their config. */
  deferred: { readonly indexes: Set<number>; config: TopicConfig } | undefined;
}

export class PartitionManager {
  readonly #options: PartitionManagerOptions;
  readonly #byId = new Map<string, Topic>();
  readonly #byName = new Map<string, Topic>();
  /** The deleted topics whose logs are not all removed or retained yet, by name. */
  readonly #deleted = new Map<string, Topic>();
  /** The purged topics whose logs are not all removed yet, by name. */
  readonly #purged = new Map<string, DeletedTopicImage[]>();
  /** Serializes the work on each topic, by topic name. */
  readonly #topicMutex = new KeyedMutex<string>();
  /** Serializes the use and the removal of a deleted topic's logs, by topic ID. */
  readonly #deletedMutex = new KeyedMutex<string>();
  readonly #scheduler: CooperativeScheduler;
  readonly #followers: FollowerPartitions | undefined;
  #unsubscribe: () => void = () => {};
  #expiryTimer: Timer | undefined;
  #deferredTimer: Timer | undefined;
  #closed = false;
  readonly #retryTimers = new Map<string, Timer>();
  /** Called when a recovered partition is about to be opened again. `whenIdle` waits for the new one. */
  onReopening: (id: PartitionId) => void = () => {};
  /** Set it before `start`. */
  holds: RetentionHolds | undefined;

  constructor(options: PartitionManagerOptions) {
    this.#options = options;
    const { metadata, shared, config, clock, logger } = options;
    this.#scheduler = new CooperativeScheduler(clock);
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
      if (image.topicNamesById.get(id.topicId) === id.topic) continue;
      if (findDeletedTopic(image, id.topic, id.topicId) === undefined) await logs.remove(id);
      else if (!id.isDeleted) await this.#resumeDeletion(id);
    }
    this.#unsubscribe = metadata.subscribe((next, previous, topics) =>
      this.#onMetadataChange(next, previous, topics),
    );
    logs.onRecovered?.((id) => this.#onRecovered(id));
    const interrupted = new Set(this.#deleted.keys());
    // On a full disk, this fails until the topic is purged, which must not prevent the startup.
    for (const name of interrupted) this.#scheduleReconcile(name);
    await this.whenIdle();
    const getConfig = createTopicConfigLookup(image, this.#options.config);
    const reconcile = (name: string): Promise<void> =>
      this.#topicMutex
        .run(name, () => {
          this.#defer(image.topics.get(name)!, getConfig);
          return this.#reconcile(name);
        })
        .catch((error: unknown) => {
          if (shared === undefined || !isUnreadable(error)) throw error;
          this.#onFailure(name, error);
        });
    // The cluster engine opens concurrent logs with one query.
    await forEachConcurrent(
      image.topics.keys().filter((name) => !interrupted.has(name)),
      shared ? image.topics.size : LOCAL_STARTUP_TOPICS,
      reconcile,
    );
    this.#scheduleExpiry();
    if (this.#byId.values().some(({ deferred }) => deferred !== undefined))
      this.#deferredTimer = this.#options.clock.setTimer(
        DEFERRED_DELAY_MS,
        () => void this.#openAllDeferred(),
      );
  }

  /**
   * Returns the partition if it is open in this process. A closed partition lacks the records of later
   * leaders, so it is not returned even if the leadership has come back.
   */
  get(topicId: string, index: number): Partition | undefined {
    const partition = this.getUndeleting(topicId, index);
    const step = partition && undeletionStep(this.#options.metadata.image, partition.id.topic);
    return step === 'merging' || step === 'regrouping' ? undefined : partition;
  }

  /** Like `get`, but also returns a partition that an undeletion has made unavailable. */
  getUndeleting(topicId: string, index: number): Partition | undefined {
    const topic = this.#byId.get(topicId);
    if (topic?.deferred !== undefined) this.#openDeferred(topic, index);
    const partition = topic?.opened[index]?.partition;
    return partition?.closed === false ? partition : undefined;
  }

  /** Opens partitions of a deleted topic while `use` runs. Neither retention nor compaction applies. */
  withDeleted<Result>(
    { name, id: topicId, leaderEpochs }: DeletedTopicImage,
    indexes: readonly number[],
    use: (partitions: readonly Partition[]) => Promise<Result>,
  ): Promise<Result> {
    return this.#deletedMutex.run(topicId, async () => {
      const opened: Partition[] = [];
      try {
        for (const partition of indexes) {
          const id: PartitionId = { topic: name, topicId, partition, isDeleted: true };
          opened.push(await this.#openDeleted(id, leaderEpochs[partition]!));
          const { offlineError } = opened.at(-1)!.log;
          if (offlineError !== undefined) throw offlineError;
        }
        return await use(opened);
      } finally {
        await forEachConcurrent(opened, opened.length, ({ id }) => this.#options.logs.retain(id));
      }
    });
  }

  /** Returns why the partition is offline, if it is. Unlike `get`, it does not open a deferred partition. */
  offlineError(topicId: string, index: number): LogError | undefined {
    const topic = this.#byId.get(topicId);
    const partition = topic?.opened[index]?.partition;
    return partition?.closed === false ? partition.log.offlineError : topic?.offline.get(index);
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

  /** Yields the partitions that have been opened, which excludes the deferred ones. */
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
      const { opened, deferred, offline } = this.#byId.get(id) ?? {};
      return partitions.flatMap((partition, index) => {
        const leaderEpoch = this.#localEpoch(partition);
        const isOpen = leaderEpoch === opened?.[index]?.leaderEpoch || deferred?.indexes.has(index);
        return leaderEpoch === undefined || isOpen || offline?.has(index) ? [] : [`${name}-${index}`];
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
    this.#deferredTimer?.cancel();
    this.#followers?.close();
    for (const timer of this.#retryTimers.values()) timer.cancel();
    for (const partition of this.all()) partition.close();
  }

  #defer({ id: topicId, name, partitions }: TopicImage, getConfig: (topic: string) => TopicConfig): void {
    const { logs } = this.#options;
    if (logs.canOpenNow === undefined || this.#byName.has(name)) return;
    const indexes = new Set(
      partitions.keys().filter((partition) => logs.canOpenNow!({ topic: name, topicId, partition })),
    );
    const topic = this.#addTopic(topicId, name);
    // A deletion of the topic removes the log of every element.
    topic.opened.length = partitions.length;
    if (indexes.size > 0) topic.deferred = { indexes, config: getConfig(name) };
  }

  #openDeferred(topic: Topic, index: number): void {
    const { indexes, config } = topic.deferred!;
    if (this.#closed || !indexes.delete(index)) return;
    if (indexes.size === 0) topic.deferred = undefined;
    const partition = this.#createPartition(topic, index, config);
    const log = this.#options.logs.openNow!(partition.id, config.log, partition);
    if (log === undefined) return this.#scheduleReconcile(topic.name);
    partition.attach(log);
    topic.opened[index] = { partition, leaderEpoch: 0 };
  }

  /** Retention, compaction and checkpoints need open logs. */
  async #openAllDeferred(): Promise<void> {
    for (const topic of this.#byId.values())
      await this.#scheduler.forEach(topic, topic.deferred?.indexes ?? [], (index) =>
        this.get(topic.id, index),
      );
  }

  async #openDeleted(id: PartitionId, leaderEpoch: number): Promise<Partition> {
    const { logs, metadata, clock } = this.#options;
    const config = getTopicConfig(metadata.image, this.#options.config, id.topic);
    const partition = new Partition(id, config, clock);
    const logConfig = { ...config.log, deletes: false, compacts: false };
    partition.attach(await logs.open(id, logConfig, partition, leaderEpoch));
    return partition;
  }

  /** The log is opened, because its last batches can be only in the write-ahead log. */
  async #resumeDeletion(id: PartitionId): Promise<void> {
    const topic = this.#deleted.get(id.topic) ?? this.#addTopic(id.topicId, id.topic);
    this.#deleted.set(id.topic, topic);
    topic.opened[id.partition] = { partition: await this.#openDeleted(id, 0), leaderEpoch: 0 };
  }

  #addTopic(id: string, name: string): Topic {
    const topic = {
      id,
      name,
      opened: [],
      offline: new Map(),
      traffic: new TopicTraffic(),
      deferred: undefined,
    };
    this.#byName.set(name, topic);
    this.#byId.set(id, topic);
    return topic;
  }

  #createPartition({ id: topicId, name, traffic }: Topic, index: number, config: TopicConfig): Partition {
    const { clock, createPreparer, producerMemory } = this.#options;
    const id: PartitionId = { topic: name, topicId, partition: index };
    const preparer = createPreparer(id, traffic);
    const partition = new Partition(id, config, clock, preparer, producerMemory, traffic);
    partition.holds = this.holds;
    return partition;
  }

  #onRecovered(id: PartitionId): void {
    const opened = this.#byId.get(id.topicId)?.opened;
    const entry = opened?.[id.partition];
    if (this.#closed || opened === undefined) return;
    if (entry !== undefined) opened[id.partition] = { ...entry, leaderEpoch: OUTDATED_EPOCH };
    this.#scheduleReconcile(id.topic);
    this.onReopening(id);
  }

  #onMetadataChange(image: MetadataImage, previous: MetadataImage, changed: ReadonlySet<string>): void {
    for (const name of changed) {
      const topic = image.topics.get(name);
      const before = previous.topics.get(name);
      const purged = previous.deletedTopics.get(name)?.filter((each) => !isStored(image, each)) ?? [];
      if (purged.length > 0) this.#purged.set(name, [...(this.#purged.get(name) ?? []), ...purged]);
      else if (topic === before) continue;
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
    const isRetried =
      shared !== undefined ||
      this.#deleted.has(name) ||
      this.#purged.has(name) ||
      undeletionStep(this.#options.metadata.image, name) === 'merging';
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
    if (before !== undefined && (before.id !== topic?.id || this.#deleted.has(name)))
      await this.#remove(before);
    while (this.#purged.has(name)) await this.#purge(this.#purged.get(name)![0]!);
    if (topic === undefined) return;
    const local = this.#byName.get(name) ?? this.#addTopic(topic.id, name);
    const outdated = topic.partitions.flatMap((partition, index) => {
      const leaderEpoch = this.#localEpoch(partition);
      if (leaderEpoch === undefined) local.offline.delete(index);
      const isCurrent =
        leaderEpoch === local.opened[index]?.leaderEpoch || local.deferred?.indexes.has(index);
      return isCurrent ? [] : [{ index, leaderEpoch }];
    });
    if (outdated.length === 0) return;
    const config = getTopicConfig(image, this.#options.config, name);
    const errors: unknown[] = [];
    const reopening: Promise<unknown>[] = [];
    await this.#scheduler.forEach(local, outdated, ({ index, leaderEpoch }) => {
      if (!this.#closed)
        reopening.push(
          this.#reopen(local, index, leaderEpoch, config).catch((error: unknown) => errors.push(error)),
        );
    });
    await Promise.all(reopening);
    // Apply config changes that arrived while the logs were being opened.
    const { metadata, config: brokerConfig } = this.#options;
    if (metadata.image !== image)
      this.#configure(metadata.image, name, createTopicConfigLookup(metadata.image, brokerConfig));
    if (errors.length > 0) throw errors[0];
  }

  async #reopen(
    topic: Topic,
    index: number,
    leaderEpoch: number | undefined,
    config: TopicConfig,
  ): Promise<void> {
    const { logs, metadata, shared, logger } = this.#options;
    const before = topic.opened[index]?.partition;
    if (before !== undefined) {
      before.close();
      await shared?.logs.release(before.id);
      before.releaseProducers();
      topic.opened[index] = undefined;
    }
    if (leaderEpoch === undefined) return;
    const partition = this.#createPartition(topic, index, config);
    const { id } = partition;
    try {
      partition.attach(
        logs.openNow?.(id, config.log, partition) ??
          (await logs.open(id, config.log, partition, leaderEpoch)),
      );
    } catch (error) {
      partition.releaseProducers();
      // Another process has become the leader. A later metadata image will report that change.
      if (error instanceof LogError && error.code === 'FENCED') return;
      if (shared === undefined || !(error instanceof LogError) || error.code !== 'OFFLINE') throw error;
      if (!topic.offline.has(index))
        logger.warn(
          { event: 'partition.in_doubt', topic: topic.name, partition: index, err: error },
          'partition is offline until the promoted PostgreSQL server proves complete',
        );
      topic.offline.set(index, error);
      return;
    }
    topic.offline.delete(index);
    topic.opened[index] = { partition, leaderEpoch };
    // The leadership can have moved while the log was being opened.
    const current = metadata.image.topics.get(topic.name)?.partitions[index];
    if (this.#localEpoch(current) !== leaderEpoch) partition.close();
  }

  async #remove(topic: Topic): Promise<void> {
    const { logs, metadata } = this.#options;
    const isRetained = isStored(metadata.image, topic);
    if (isRetained) for (const index of topic.deferred?.indexes ?? []) this.#openDeferred(topic, index);
    this.#byId.delete(topic.id);
    this.#byName.delete(topic.name);
    this.#deleted.set(topic.name, topic);
    for (const entry of topic.opened) entry?.partition.close();
    // Retained logs are closed together, so that they share their checkpoints.
    await forEachConcurrent(
      topic.opened.entries(),
      isRetained ? Math.min(topic.opened.length, RETAINED_AT_ONCE) : 1,
      async ([index, entry]) => {
        const id = { topic: topic.name, topicId: topic.id, partition: index };
        await (isRetained ? logs.retain(id) : logs.remove(id));
        entry?.partition.releaseProducers();
        topic.opened[index] = undefined;
      },
    );
    this.#deleted.delete(topic.name);
  }

  async #purge({ name, id: topicId, leaderEpochs }: DeletedTopicImage): Promise<void> {
    await this.#deletedMutex.run(topicId, async () => {
      for (const partition of leaderEpochs.keys())
        await this.#options.logs.remove({ topic: name, topicId, partition, isDeleted: true });
    });
    const remaining = this.#purged.get(name)!;
    remaining.shift();
    if (remaining.length === 0) this.#purged.delete(name);
  }

  #configure(image: MetadataImage, name: string, getConfig: (topic: string) => TopicConfig): void {
    const topic = this.#byName.get(name);
    if (topic === undefined || topic.id !== image.topics.get(name)?.id) return;
    const config = getConfig(name);
    if (topic.deferred !== undefined) topic.deferred.config = config;
    for (const entry of topic.opened) entry?.partition.configure(config);
  }

  #scheduleExpiry(): void {
    const { clock, config, metadata } = this.#options;
    this.#expiryTimer = clock.setTimer(config.producerIdExpirationCheckIntervalMs, () => {
      const { producerIdExpirationMs } = withDynamicConfigs(config, metadata.image.brokerConfigs.get(''));
      void this.#scheduler.forEach(this, this.all(), (partition) =>
        partition.expireProducers(producerIdExpirationMs),
      );
      this.#scheduleExpiry();
    });
  }
}

const isStored = (image: MetadataImage, { name, id }: Pick<Topic, 'name' | 'id'>): boolean =>
  image.topicNamesById.has(id) || findDeletedTopic(image, name, id) !== undefined;

const isUnreadable = (error: unknown): boolean =>
  error instanceof LogError && (error.code === 'IO' || error.code === 'CORRUPT');
