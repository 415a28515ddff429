// The partitions of a fetch, without duplicates, in the order in which they are read. They are also indexed
// by topic and partition.
//
// Per-topic data is stored once, because a session with 100,000 partitions stays in memory as long as its
// client is connected.
import { uuidToString } from '@moldau/protocol';
import type { FetchPartition, FetchRequest } from '@moldau/protocol/generated/fetch.ts';

/** The memory used per partition, measured and rounded up. */
export const TARGET_BYTES = 320;
/** The memory used per topic. The name is stored twice, with up to two bytes per character. */
const topicBytes = (name: string): number => 256 + 4 * name.length;

/** From this version, topics are identified by ID. */
export const TOPIC_IDS_VERSION = 13;

/**
 * A topic as the client identified it. It is resolved on every fetch, because it may be deleted and
 * recreated.
 */
export interface FetchTopic {
  /** Empty from version 13. */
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
  /** The value in the last response. -1 before the first response. */
  toldHighWatermark: number;
  toldLogStartOffset: number;
  /** True if the last response had an error. The next response then always includes the partition. */
  toldError: boolean;
}

interface TargetsOfTopic {
  readonly topic: FetchTopic;
  readonly byIndex: Map<number, FetchTarget>;
}

/** Called between steps of long work. Returns a promise to await, or undefined to continue. */
export type Pause = () => Promise<void> | undefined;

/** The number of partitions processed between yields. */
export const TARGETS_BETWEEN_PAUSES = 128;

export class FetchTargets implements Iterable<FetchTarget> {
  readonly #topics = new Map<string, TargetsOfTopic>();
  readonly #order = new Set<FetchTarget>();
  #topicBytes = 0;

  get size(): number {
    return this.#order.size;
  }

  /** The memory use, in units of one partition. */
  get weight(): number {
    return this.size + Math.floor(this.#topicBytes / TARGET_BYTES);
  }

  [Symbol.iterator](): IterableIterator<FetchTarget> {
    return this.#order.values();
  }

  /** Adds or updates the request's partitions. If a partition is listed twice, the last entry wins. */
  async take(request: FetchRequest, version: number, pause: Pause): Promise<void> {
    let done = 0;
    for (const asked of request.topics) {
      if (asked.partitions.length === 0) continue;
      const known = this.#topicOf(asked.topic, asked.topicId, version);
      for (const partition of asked.partitions) {
        this.#put(known, partition);
        done += 1;
        if (done % TARGETS_BETWEEN_PAUSES === 0) await pause();
      }
    }
  }

  /** Removes the partitions in `forgottenTopicsData`. */
  async forget(request: FetchRequest, version: number, pause: Pause): Promise<void> {
    let done = 0;
    for (const forgotten of request.forgottenTopicsData) {
      const key = keyOf(forgotten.topic, idTextOf(forgotten.topicId, version));
      for (const index of forgotten.partitions) {
        this.#remove(key, index);
        done += 1;
        if (done % TARGETS_BETWEEN_PAUSES === 0) await pause();
      }
    }
  }

  /** Moves a partition to the back. Called when it has returned data. */
  rotate(target: FetchTarget): void {
    if (this.#order.delete(target)) this.#order.add(target);
  }

  #topicOf(name: string, id: Uint8Array, version: number): TargetsOfTopic {
    const idText = idTextOf(id, version);
    const key = keyOf(name, idText);
    const known = this.#topics.get(key);
    if (known !== undefined) return known;
    // Copy the ID, because a view would keep the whole request in memory.
    const topic = {
      topic: { name, id: new Uint8Array(id), idText },
      byIndex: new Map<number, FetchTarget>(),
    };
    this.#topics.set(key, topic);
    this.#topicBytes += topicBytes(name);
    return topic;
  }

  #put({ topic, byIndex }: TargetsOfTopic, asked: FetchPartition): void {
    const known = byIndex.get(asked.partition);
    if (known !== undefined) {
      known.fetchOffset = asked.fetchOffset;
      known.maxBytes = asked.partitionMaxBytes;
      known.currentLeaderEpoch = asked.currentLeaderEpoch;
      known.lastFetchedEpoch = asked.lastFetchedEpoch;
      return;
    }
    const target = {
      topic,
      index: asked.partition,
      fetchOffset: asked.fetchOffset,
      maxBytes: asked.partitionMaxBytes,
      currentLeaderEpoch: asked.currentLeaderEpoch,
      lastFetchedEpoch: asked.lastFetchedEpoch,
      toldHighWatermark: -1,
      toldLogStartOffset: -1,
      toldError: false,
    };
    byIndex.set(asked.partition, target);
    this.#order.add(target);
  }

  #remove(key: string, index: number): void {
    const topic = this.#topics.get(key);
    const target = topic?.byIndex.get(index);
    if (topic === undefined || target === undefined) return;
    topic.byIndex.delete(index);
    this.#order.delete(target);
    if (topic.byIndex.size > 0) return;
    this.#topics.delete(key);
    this.#topicBytes -= topicBytes(topic.topic.name);
  }
}

function idTextOf(id: Uint8Array, version: number): string {
  return version >= TOPIC_IDS_VERSION ? uuidToString(id) : '';
}

function keyOf(name: string, idText: string): string {
  return idText === '' ? `n${name}` : idText;
}
