// Stores source offsets in a compacted topic, so that a source resumes where it stopped on any worker. Keys
// and values have Kafka Connect's format:
//
//     key     ["access log",{"filename":"access.log"}]    connector name and source partition
//     value   {"position":1024}                           source offset
//
// Invariant: a source partition always maps to the same key, regardless of the order of its fields.

import { isObject } from '@moldau/schemas/data/json';
import type { CompactedTopic, TopicEntry } from '../runtime/compacted-topic.ts';
import type { SourceOffsets, SourcePartition } from '../api/source-api.ts';

/** A source partition and its offset, as Kafka Connect's REST API represents them. */
export interface StoredOffset {
  readonly partition: unknown;
  readonly offset: unknown;
}

/** The offsets topic, and the offsets that this process has read from it. */
export interface OffsetsTopic {
  readonly topic: CompactedTopic;
  readonly store: SourceOffsetStore;
}

/** A deleted offset is null. It must not throw, because that would stop the reader of the topic. */
type OffsetWatcher = (connector: string, partition: unknown, offset: unknown) => void;

export class SourceOffsetStore {
  readonly #values = new Map<string, unknown>();
  readonly #watchers = new Set<OffsetWatcher>();

  apply(key: string, value: unknown): void {
    if (value === null) this.#values.delete(key);
    else this.#values.set(key, value);
    for (const watcher of this.#watchers) notify(watcher, key, value);
  }

  /** Calls `watcher` with each stored offset, and then with each change, until the signal is aborted. */
  watch(watcher: OffsetWatcher, signal: AbortSignal): void {
    if (signal.aborted) return;
    for (const [key, value] of this.#values) notify(watcher, key, value);
    this.#watchers.add(watcher);
    signal.addEventListener('abort', () => this.#watchers.delete(watcher), { once: true });
  }

  get(key: string): unknown {
    return this.#values.get(key);
  }

  all(connector: string): readonly StoredOffset[] {
    return this.#entriesFor(connector).map(({ partition, offset }) => ({ partition, offset }));
  }

  /**
   * Returns the offsets-topic record that stores an offset. If `offset` is null, the record is a tombstone.
   */
  entry(connector: string, sourcePartition: SourcePartition, offset: unknown): TopicEntry {
    return [
      this.#find(connector, sourcePartition)?.key ?? JSON.stringify([connector, sourcePartition]),
      offset ?? null,
    ];
  }

  forConnector(connector: string, write: (entry: TopicEntry) => Promise<void>): SourceOffsets {
    return {
      get: (sourcePartition) => {
        const offset = this.#find(connector, sourcePartition)?.offset;
        return isObject(offset) ? offset : undefined;
      },
      set: (sourcePartition, offset) => write(this.entry(connector, sourcePartition, offset)),
    };
  }

  #find(
    connector: string,
    sourcePartition: SourcePartition,
  ): (StoredOffset & { readonly key: string }) | undefined {
    const wanted = canonicalJson(sourcePartition);
    return this.#entriesFor(connector).find(({ partition }) => canonicalJson(partition) === wanted);
  }

  #entriesFor(connector: string): readonly (StoredOffset & { readonly key: string })[] {
    return [...this.#values].flatMap(([key, offset]) => {
      const [name, partition] = parseKey(key);
      return name === connector ? [{ key, partition, offset }] : [];
    });
  }
}

function notify(watcher: OffsetWatcher, key: string, offset: unknown): void {
  const [connector, partition] = parseKey(key);
  if (typeof connector === 'string') watcher(connector, partition, offset);
}

function parseKey(key: string): readonly unknown[] {
  try {
    const parts: unknown = JSON.parse(key);
    return Array.isArray(parts) ? parts : [];
  } catch {
    return [];
  }
}

/** Returns the same text for equal source partitions. */
export function canonicalJson(value: unknown): string {
  return JSON.stringify(
    isObject(value) ? Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)) : value,
  );
}
