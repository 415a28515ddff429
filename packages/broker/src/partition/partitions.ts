// The partitions that this process has. They follow the metadata image: opened with their topic, configured with its settings, removed with it.
//
//   a folder of one's own    every partition is here, whichever of the process's brokers leads it; a broker asks the image whether it does
//   a cluster                those that brokers of this process lead. Each epoch is opened anew, since another process may have written before it:
//
//        led here in epoch 5 --image--> closed: refuses, answers who waits --log released--> led here in epoch 7: opened again
//                                                                                       \--> led elsewhere: nothing
//
// Work goes on topic by topic, each after the image of then: what came and went meanwhile costs nothing.
//
// Must stay true: a partition is found only once its log is open (recovered); a removed topic's disk space is freed; of one partition there is never more
// than one log open.
import type { Clock, Timer } from '@moldau/runtime';
import { LogError, type LogStore, type PartitionId, type SharedLogStore } from '../log/partition-log.ts';
import type { MetadataImage, PartitionImage, TopicImage } from '../image/image.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import { withDynamicConfigs, type BrokerSettings } from '../settings/broker-settings.ts';
import { topicConfigOf, topicConfigsOf, type TopicConfig } from '../settings/topic-config.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { BatchPreparer } from './batch-preparer.ts';
import { FollowedPartitions } from './followed-partitions.ts';
import { Partition } from './partition.ts';
import type { ProducerMemory } from './producer-memory.ts';

/** How long after a failure a partition is opened again, in ms. */
const RETRY_MS = 500;

export interface PartitionsOptions {
  readonly metadata: MetadataStore;
  readonly logs: LogStore;
  /** In a cluster: the same logs, and the brokers of this process. Without it, everything is here. */
  readonly shared?: { readonly logs: SharedLogStore; readonly brokerIds: ReadonlySet<number> } | undefined;
  readonly settings: BrokerSettings;
  readonly clock: Clock;
  readonly preparer: BatchPreparer;
  readonly producerMemory: ProducerMemory;
  readonly logger: Logger;
}

/** A partition that is open, or was. */
interface Opened {
  readonly partition: Partition;
  /** Of when it was opened. */
  readonly leaderEpoch: number;
}

/** What is here of one topic. */
interface Topic {
  readonly id: string;
  readonly name: string;
  /** By index; a hole where a partition is not open. */
  readonly opened: (Opened | undefined)[];
}

export class Partitions {
  readonly #options: PartitionsOptions;
  readonly #byId = new Map<string, Topic>();
  readonly #byName = new Map<string, Topic>();
  /** Work under way, by the topic's name: one thing after the other. */
  readonly #work = new Map<string, Promise<void>>();
  readonly #followed: FollowedPartitions | undefined;
  #unsubscribe: () => void = () => {};
  #expiry: Timer | undefined;
  readonly #retries = new Map<string, Timer>();

  constructor(options: PartitionsOptions) {
    this.#options = options;
    const { metadata, shared, settings, clock, logger } = options;
    this.#followed =
      shared &&
      new FollowedPartitions({
        logs: shared.logs.followed,
        clock,
        logger,
        configOf: (topic) => topicConfigOf(metadata.image, settings, topic),
      });
  }

  /**
   * Opens every partition of the image, removes what is stored and no longer in it, and follows the image from now on. In a cluster one that cannot be read is
   * tried again, as after a take-over: all the others must not wait for it.
   */
  async start(): Promise<void> {
    const { metadata, logs, shared } = this.#options;
    const image = metadata.image;
    for (const id of await logs.stored()) {
      if (image.topicNamesById.get(id.topicId) !== id.topic) await logs.remove(id);
    }
    this.#unsubscribe = metadata.subscribe((next, previous, topics) => this.#follow(next, previous, topics));
    const bring = (name: string): Promise<void> =>
      this.#after(name, () => this.#bring(name)).catch((error: unknown) => {
        if (shared === undefined || !isUnreadable(error)) throw error;
        this.#failed(name, error);
      });
    await Promise.all([...image.topics.keys()].map(bring));
    this.#scheduleExpiry();
  }

  /** The partition, if it exists and is open. */
  get(topicId: string, index: number): Partition | undefined {
    return this.#byId.get(topicId)?.opened[index]?.partition;
  }

  /** Partitions that other processes lead can be read here. */
  get follows(): boolean {
    return this.#followed !== undefined;
  }

  /** For reading where another process leads: see FollowedPartitions. */
  followed(topic: TopicImage, index: number): Partition | undefined {
    return this.#followed?.get(topic, index);
  }

  *all(): IterableIterator<Partition> {
    for (const { opened } of this.#byId.values()) {
      for (const each of opened) if (each !== undefined) yield each.partition;
    }
  }

  /** Those that are led here and not open, as `topic-index`: they are being taken over, or cannot be. */
  unopened(): string[] {
    const { topics } = this.#options.metadata.image;
    return [...new Set([...this.#work.keys(), ...this.#retries.keys()])].flatMap((name) => {
      const { id = '', partitions = [] } = topics.get(name) ?? {};
      const opened = this.#byId.get(id)?.opened;
      return partitions.flatMap((partition, index) => {
        const leaderEpoch = this.#epochHere(partition);
        const isOpen = leaderEpoch === opened?.[index]?.leaderEpoch;
        return leaderEpoch === undefined || isOpen ? [] : [`${name}-${index}`];
      });
    });
  }

  /** Resolves when everything that the image of now asks for (of one topic, or of all) is open, or removed, as far as that is possible. */
  async settled(topic?: string): Promise<void> {
    await (topic === undefined ? Promise.all(this.#work.values()) : this.#work.get(topic));
  }

  /** Lets every waiting request go; the logs are closed by their store. */
  close(): void {
    this.#unsubscribe();
    this.#expiry?.cancel();
    this.#followed?.close();
    for (const timer of this.#retries.values()) timer.cancel();
    for (const partition of this.all()) partition.close();
  }

  #follow(image: MetadataImage, previous: MetadataImage, changed: ReadonlySet<string>): void {
    for (const name of changed) {
      const topic = image.topics.get(name);
      const before = previous.topics.get(name);
      if (topic === before) continue;
      this.#leave(topic, before);
      this.#queue(name);
    }
    // What brokers have set is in force for every topic.
    const everywhere = image.brokerConfigs !== previous.brokerConfigs;
    const configOf = topicConfigsOf(image, this.#options.settings);
    for (const name of everywhere ? image.topics.keys() : changed) {
      if (everywhere || image.topicConfigs.get(name) !== previous.topicConfigs.get(name))
        this.#configure(image, name, configOf);
    }
  }

  /** A fetch that waits at a broker which has just lost the partition is told so now, not when its time is up. */
  #leave(topic: TopicImage | undefined, before: TopicImage | undefined): void {
    const opened = before === undefined ? undefined : this.#byId.get(before.id)?.opened;
    for (const [index, each] of (opened ?? []).entries()) {
      if (each === undefined || topic?.id !== before?.id) continue;
      if (this.#epochHere(topic?.partitions[index]) === each.leaderEpoch) each.partition.wake();
      else each.partition.close();
    }
  }

  /** The epoch in which the partition has to be open here; undefined when it has not. */
  #epochHere(partition: PartitionImage | undefined): number | undefined {
    const { shared } = this.#options;
    if (partition === undefined) return undefined;
    // The process is the only one: whatever epoch the log was opened in is right.
    if (shared === undefined) return 0;
    return shared.brokerIds.has(partition.leader) ? partition.leaderEpoch : undefined;
  }

  #queue(name: string): void {
    this.#after(name, () => this.#bring(name)).catch((error: unknown) => this.#failed(name, error));
  }

  #failed(name: string, error: unknown): void {
    const { logger, clock, shared } = this.#options;
    logger.error({ topic: name, err: error }, 'a change of topics could not be carried out in the logs');
    if (shared === undefined || this.#retries.has(name)) return;
    const again = (): void => {
      this.#retries.delete(name);
      this.#queue(name);
    };
    this.#retries.set(name, clock.setTimer(RETRY_MS, again));
  }

  /** Does the work once what was queued for the topic before is done, or has failed. */
  #after(name: string, work: () => Promise<void>): Promise<void> {
    const done = (this.#work.get(name) ?? Promise.resolve()).then(work);
    const settled = done
      .catch(() => {})
      .then(() => {
        if (this.#work.get(name) === settled) this.#work.delete(name);
      });
    this.#work.set(name, settled);
    return done;
  }

  /** Makes what is here of the topic what the image of now says. */
  async #bring(name: string): Promise<void> {
    const image = this.#options.metadata.image;
    const topic = image.topics.get(name);
    const before = this.#byName.get(name);
    if (before !== undefined && before.id !== topic?.id) await this.#remove(before);
    if (topic === undefined) return;
    const here = this.#byName.get(name) ?? { id: topic.id, name, opened: [] };
    this.#byName.set(name, here);
    this.#byId.set(topic.id, here);
    const moved = topic.partitions.flatMap((partition, index) => {
      const leaderEpoch = this.#epochHere(partition);
      return leaderEpoch === here.opened[index]?.leaderEpoch ? [] : [{ index, leaderEpoch }];
    });
    if (moved.length === 0) return;
    const config = topicConfigOf(image, this.#options.settings, name);
    const results = await Promise.allSettled(
      moved.map(({ index, leaderEpoch }) => this.#move(here, index, leaderEpoch, config)),
    );
    // Settings that changed while the logs were being opened.
    const { metadata, settings } = this.#options;
    if (metadata.image !== image)
      this.#configure(metadata.image, name, topicConfigsOf(metadata.image, settings));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  async #move(
    topic: Topic,
    index: number,
    leaderEpoch: number | undefined,
    config: TopicConfig,
  ): Promise<void> {
    const { logs, shared, clock, preparer, producerMemory } = this.#options;
    const id: PartitionId = { topic: topic.name, topicId: topic.id, partition: index };
    const before = topic.opened[index]?.partition;
    if (before !== undefined) {
      before.close();
      await shared?.logs.release(id);
      forget(before);
      topic.opened[index] = undefined;
    }
    if (leaderEpoch === undefined) return;
    const partition = new Partition(id, config, clock, preparer, producerMemory);
    try {
      partition.observer.attach(await logs.open(id, config.log, partition.observer, leaderEpoch));
    } catch (error) {
      forget(partition);
      // Whoever leads now is in an image that is still to come.
      if (error instanceof LogError && error.code === 'FENCED') return;
      throw error;
    }
    topic.opened[index] = { partition, leaderEpoch };
  }

  async #remove(topic: Topic): Promise<void> {
    this.#byId.delete(topic.id);
    this.#byName.delete(topic.name);
    for (const [index, each] of topic.opened.entries()) {
      each?.partition.close();
      await this.#options.logs.remove({ topic: topic.name, topicId: topic.id, partition: index });
      if (each !== undefined) forget(each.partition);
    }
  }

  #configure(image: MetadataImage, name: string, configOf: (topic: string) => TopicConfig): void {
    const topic = this.#byName.get(name);
    if (topic === undefined || topic.id !== image.topics.get(name)?.id) return;
    const config = configOf(name);
    for (const each of topic.opened) each?.partition.configure(config);
  }

  #scheduleExpiry(): void {
    const { clock, settings, metadata } = this.#options;
    this.#expiry = clock.setTimer(settings.producerIdExpirationCheckIntervalMs, () => {
      const { producerIdExpirationMs } = withDynamicConfigs(settings, metadata.image.brokerConfigs.get(''));
      for (const partition of this.all()) partition.expireProducers(producerIdExpirationMs);
      this.#scheduleExpiry();
    });
  }
}

const isUnreadable = (error: unknown): boolean =>
  error instanceof LogError && (error.code === 'IO' || error.code === 'CORRUPT');

/** Gives back what is kept of the partition's producers. */
function forget({ producers, verifications }: Partition): void {
  producers.clear();
  verifications.leave();
}
