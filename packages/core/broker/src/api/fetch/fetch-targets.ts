// The targets of a fetch, which are its requested partitions. They are stored without duplicates, and are
// indexed by topic and partition. A ChangeTracker holds their read order.
//
// Per-topic data is stored once, because a session with 100,000 partitions stays in memory as long as its
// client is connected.
import { uuidToString } from '@moldau/protocol';
import type { FetchPartition, FetchRequest } from '@moldau/protocol/messages/fetch';
import { ChangeTracker, TrackedPartition } from '../../partition/change-tracker.ts';
import type { Partition } from '../../partition/partition.ts';

/** The memory used per partition, measured and rounded up. */
export const TARGET_BYTES = 320;
/**
 * Returns the memory used by one topic, in bytes. The name is stored twice, with up to two bytes per
 * character.
 */
const topicBytes = (name: string): number => 256 + 4 * name.length;

/** From this version, topics are identified by ID. */
export const TOPIC_IDS_VERSION = 13;

/**
 * A topic as the client identified it. The name or ID is looked up again on every fetch, because the topic
 * may be deleted and recreated.
 */
export interface FetchTopic {
  /** The topic name. Empty from version 13, which uses topic IDs. */
  readonly name: string;
  readonly id: Uint8Array;
  /** The ID as a string. Empty if the request uses names. */
  readonly idText: string;
}

interface TopicTargets {
  readonly topic: FetchTopic;
  readonly byIndex: Map<number, FetchTarget>;
}

/** Called between steps of long work. Returns a promise to await, or undefined to continue. */
export type YieldIfNeeded = () => Promise<void> | undefined;

/** The number of partitions processed between yields. */
export const TARGETS_PER_STEP = 128;

export class FetchTargets implements Iterable<FetchTarget> {
  readonly #topics = new Map<string, TopicTargets>();
  readonly changes = new ChangeTracker<FetchTarget>(() => this);
  #size = 0;
  #topicBytes = 0;

  get size(): number {
    return this.#size;
  }

  /**
   * The memory use of the partitions and their topics, in multiples of `TARGET_BYTES` (the memory use of one
   * partition).
   */
  get weight(): number {
    return this.size + Math.floor(this.#topicBytes / TARGET_BYTES);
  }

  *[Symbol.iterator](): IterableIterator<FetchTarget> {
    for (const { byIndex } of this.#topics.values()) yield* byIndex.values();
  }

  /**
   * Adds the request's partitions, or updates their fetch parameters if they are already present. If a
   * partition is listed twice, the last entry wins.
   */
  async update(request: FetchRequest, version: number, yieldIfNeeded: YieldIfNeeded): Promise<void> {
    let processed = 0;
    for (const requested of request.topics) {
      if (requested.partitions.length === 0) continue;
      const topicTargets = this.#getOrAddTopic(requested.topic, requested.topicId, version);
      for (const partition of requested.partitions) {
        this.#put(topicTargets, partition);
        processed += 1;
        if (processed % TARGETS_PER_STEP === 0) await yieldIfNeeded();
      }
    }
  }

  /** Removes the partitions in `forgottenTopicsData`. */
  async removeForgotten(request: FetchRequest, version: number, yieldIfNeeded: YieldIfNeeded): Promise<void> {
    let processed = 0;
    for (const forgotten of request.forgottenTopicsData) {
      const key = topicKey(forgotten.topic, toIdText(forgotten.topicId, version));
      for (const index of forgotten.partitions) {
        this.#remove(key, index);
        processed += 1;
        if (processed % TARGETS_PER_STEP === 0) await yieldIfNeeded();
      }
    }
  }

  #getOrAddTopic(name: string, id: Uint8Array, version: number): TopicTargets {
    const idText = toIdText(id, version);
    const key = topicKey(name, idText);
    const existing = this.#topics.get(key);
    if (existing !== undefined) return existing;
    // Copy the ID, because a view would keep the whole request in memory.
    const topic = {
      topic: { name, id: new Uint8Array(id), idText },
      byIndex: new Map<number, FetchTarget>(),
    };
    this.#topics.set(key, topic);
    this.#topicBytes += topicBytes(name);
    return topic;
  }

  #put({ topic, byIndex }: TopicTargets, requested: FetchPartition): void {
    let target = byIndex.get(requested.partition);
    if (target === undefined) {
      target = new FetchTarget(this.changes, topic, requested.partition);
      byIndex.set(requested.partition, target);
      this.changes.add(target);
      this.#size += 1;
    }
    target.update(requested);
  }

  #remove(key: string, index: number): void {
    const topic = this.#topics.get(key);
    const target = topic?.byIndex.get(index);
    if (topic === undefined || target === undefined) return;
    topic.byIndex.delete(index);
    this.changes.remove(target);
    this.#size -= 1;
    if (topic.byIndex.size > 0) return;
    this.#topics.delete(key);
    this.#topicBytes -= topicBytes(topic.topic.name);
  }
}

/** One partition of a fetch, with its most recently requested parameters. */
export class FetchTarget extends TrackedPartition<Partition> {
  readonly topic: FetchTopic;
  readonly index: number;
  fetchOffset = -1;
  maxBytes = 0;
  currentLeaderEpoch = -1;
  lastFetchedEpoch = -1;
  /**
   * The high watermark that the broker last reported to the client for this partition, or -1 before the first
   * response.
   */
  reportedHighWatermark = -1;
  reportedLogStartOffset = -1;
  /**
   * True if the broker last reported an error for this partition. The next response then always includes the
   * partition.
   */
  reportedError = false;

  constructor(changes: ChangeTracker<FetchTarget>, topic: FetchTopic, index: number) {
    super(changes);
    this.topic = topic;
    this.index = index;
  }

  update(requested: FetchPartition): void {
    this.fetchOffset = requested.fetchOffset;
    this.maxBytes = requested.partitionMaxBytes;
    this.currentLeaderEpoch = requested.currentLeaderEpoch;
    this.lastFetchedEpoch = requested.lastFetchedEpoch;
    this.activate();
  }
}

function toIdText(id: Uint8Array, version: number): string {
  return version >= TOPIC_IDS_VERSION ? uuidToString(id) : '';
}

function topicKey(name: string, idText: string): string {
  return idText === '' ? `n${name}` : idText;
}
