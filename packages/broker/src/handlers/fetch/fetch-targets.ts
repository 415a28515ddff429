// The partitions that a fetch is about, each once, in the order in which they are read.
//
//   topic by name or id --> partition by index --> target          to find one
//   target, target, target ...                                     the order: who gave data goes behind the others
//
// What is the same for all partitions of a topic is kept once: a session over 100,000 partitions lies in memory as long as its client does.
import { uuidToString } from '@moldau/protocol';
import type { FetchPartition, FetchRequest } from '@moldau/protocol/generated/fetch.ts';

/** What one partition of a fetch takes in memory, in bytes, at most: measured, and rounded up. */
export const TARGET_BYTES = 320;
/** Likewise a topic: its name is kept twice, with up to two bytes a letter. */
const topicBytes = (name: string): number => 256 + 4 * name.length;

/** Version 13 names topics by id. */
export const TOPIC_IDS_VERSION = 13;

/** A topic as the client names it. Names are resolved anew at each fetch: a topic may go and come. */
export interface FetchTopic {
  /** '' from version 13 on. */
  readonly name: string;
  readonly id: Uint8Array;
  /** The id as text, or '' when the request names topics. */
  readonly idText: string;
}

/** One partition of a fetch, as last asked for. */
export interface FetchTarget {
  readonly topic: FetchTopic;
  readonly index: number;
  fetchOffset: number;
  maxBytes: number;
  currentLeaderEpoch: number;
  lastFetchedEpoch: number;
  /** What the client was last told; -1 before the first answer. */
  toldHighWatermark: number;
  toldLogStartOffset: number;
  /** The last answer was an error: the next one is sent whatever it is. */
  toldError: boolean;
}

interface TargetsOfTopic {
  readonly topic: FetchTopic;
  readonly byIndex: Map<number, FetchTarget>;
}

/** Asked between two pieces of long work; undefined: go on. */
export type Pause = () => Promise<void> | undefined;

/** So many partitions are looked at between two questions whether others should get in between. */
export const TARGETS_BETWEEN_PAUSES = 128;

export class FetchTargets implements Iterable<FetchTarget> {
  readonly #topics = new Map<string, TargetsOfTopic>();
  readonly #order = new Set<FetchTarget>();
  #topicBytes = 0;

  get size(): number {
    return this.#order.size;
  }

  /** It takes as much memory as so many partitions. */
  get weight(): number {
    return this.size + Math.floor(this.#topicBytes / TARGET_BYTES);
  }

  [Symbol.iterator](): IterableIterator<FetchTarget> {
    return this.#order.values();
  }

  /** Takes in what the request asks for. A partition that it names twice counts as asked for last. */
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

  /** Drops what an incremental request does not want any more. */
  async forget(request: FetchRequest, version: number, pause: Pause): Promise<void> {
    let done = 0;
    for (const forgotten of request.forgottenTopicsData) {
      const key = keyOf(forgotten.topic, idTextOf(forgotten.topicId, version));
      for (const index of forgotten.partitions) {
        this.#forget(key, index);
        done += 1;
        if (done % TARGETS_BETWEEN_PAUSES === 0) await pause();
      }
    }
  }

  /** Moves a partition that gave data behind all others. */
  rotate(target: FetchTarget): void {
    if (this.#order.delete(target)) this.#order.add(target);
  }

  #topicOf(name: string, id: Uint8Array, version: number): TargetsOfTopic {
    const idText = idTextOf(id, version);
    const key = keyOf(name, idText);
    const known = this.#topics.get(key);
    if (known !== undefined) return known;
    // The id is a view of the request, which must not stay in memory for it.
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

  #forget(key: string, index: number): void {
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
