// The targets of a fetch, which are its requested partitions. They are stored without duplicates, in the
// order in which they are read, and are also indexed by topic and partition.
//
// Per-topic data is stored once, because a session with 100,000 partitions stays in memory as long as its
// client is connected.
import { uuidToString } from '@moldau/protocol';
import type { FetchPartition, FetchRequest } from '@moldau/protocol/messages/fetch';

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

/** One partition of a fetch, with its most recently requested parameters. */
export interface FetchTarget {
  readonly topic: FetchTopic;
  readonly index: number;
  fetchOffset: number;
  maxBytes: number;
  currentLeaderEpoch: number;
  lastFetchedEpoch: number;
  /**
   * The high watermark that the broker last reported to the client for this partition, or -1 before the first
   * response.
   */
  reportedHighWatermark: number;
  reportedLogStartOffset: number;
  /**
   * True if the broker last reported an error for this partition. The next response then always includes the
   * partition.
   */
  reportedError: boolean;
  /** The block of the read order that holds the partition. Only `FetchTargets` uses it. */
  block: Set<FetchTarget>;
}

interface TopicTargets {
  readonly topic: FetchTopic;
  readonly byIndex: Map<number, FetchTarget>;
}

/** Called between steps of long work. Returns a promise to await, or undefined to continue. */
export type YieldIfNeeded = () => Promise<void> | undefined;

/** The number of partitions processed between yields. */
export const TARGETS_PER_STEP = 128;

/** A Set grows in one step. At 300,000 partitions, that step would block the event loop for 50 ms. */
const TARGETS_PER_BLOCK = 8192;

export class FetchTargets implements Iterable<FetchTarget> {
  readonly #topics = new Map<string, TopicTargets>();
  #lastBlock = new Set<FetchTarget>();
  /** The read order. Only the last block can be empty. */
  readonly #blocks = new Set([this.#lastBlock]);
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
    for (const block of this.#blocks) yield* block;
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

  /** Moves a partition to the back of the read order. Called when the partition has returned data. */
  rotate(target: FetchTarget): void {
    if (this.#removeFromOrder(target)) this.#appendToOrder(target);
  }

  #appendToOrder(target: FetchTarget): void {
    if (this.#lastBlock.size === TARGETS_PER_BLOCK) {
      this.#lastBlock = new Set();
      this.#blocks.add(this.#lastBlock);
    }
    target.block = this.#lastBlock.add(target);
    this.#size += 1;
  }

  /** Returns false if the partition has already been removed. */
  #removeFromOrder(target: FetchTarget): boolean {
    const { block } = target;
    if (!block.delete(target)) return false;
    if (block.size === 0 && block !== this.#lastBlock) this.#blocks.delete(block);
    this.#size -= 1;
    return true;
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
    const existing = byIndex.get(requested.partition);
    if (existing !== undefined) {
      existing.fetchOffset = requested.fetchOffset;
      existing.maxBytes = requested.partitionMaxBytes;
      existing.currentLeaderEpoch = requested.currentLeaderEpoch;
      existing.lastFetchedEpoch = requested.lastFetchedEpoch;
      return;
    }
    const target = {
      topic,
      index: requested.partition,
      fetchOffset: requested.fetchOffset,
      maxBytes: requested.partitionMaxBytes,
      currentLeaderEpoch: requested.currentLeaderEpoch,
      lastFetchedEpoch: requested.lastFetchedEpoch,
      reportedHighWatermark: -1,
      reportedLogStartOffset: -1,
      reportedError: false,
      block: this.#lastBlock,
    };
    byIndex.set(requested.partition, target);
    this.#appendToOrder(target);
  }

  #remove(key: string, index: number): void {
    const topic = this.#topics.get(key);
    const target = topic?.byIndex.get(index);
    if (topic === undefined || target === undefined) return;
    topic.byIndex.delete(index);
    this.#removeFromOrder(target);
    if (topic.byIndex.size > 0) return;
    this.#topics.delete(key);
    this.#topicBytes -= topicBytes(topic.topic.name);
  }
}

function toIdText(id: Uint8Array, version: number): string {
  return version >= TOPIC_IDS_VERSION ? uuidToString(id) : '';
}

function topicKey(name: string, idText: string): string {
  return idText === '' ? `n${name}` : idText;
}
