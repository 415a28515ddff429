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

interface Entry extends StoredOffset {
  readonly key: string;
  readonly connector: unknown;
}

export class SourceOffsetStore {
  /** By key. A source looks its key up for each commit. */
  readonly #entries = new Map<string, Entry>();
  readonly #watchers = new Set<OffsetWatcher>();

  apply(key: string, value: unknown): void {
    const entry = { ...(this.#entries.get(key) ?? parseKey(key)), offset: value };
    if (value === null) this.#entries.delete(key);
    else this.#entries.set(key, entry);
    for (const watcher of this.#watchers) notify(watcher, entry);
  }

  /** Calls `watcher` with each stored offset, and then with each change, until the signal is aborted. */
  watch(watcher: OffsetWatcher, signal: AbortSignal): void {
    if (signal.aborted) return;
    for (const entry of this.#entries.values()) notify(watcher, entry);
    this.#watchers.add(watcher);
    signal.addEventListener('abort', () => this.#watchers.delete(watcher), { once: true });
  }

  get(key: string): unknown {
    return this.#entries.get(key)?.offset;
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

  #find(connector: string, sourcePartition: SourcePartition): Entry | undefined {
    const wanted = canonicalJson(sourcePartition);
    return this.#entriesFor(connector).find(({ partition }) => canonicalJson(partition) === wanted);
  }

  #entriesFor(connector: string): Entry[] {
    return [...this.#entries.values()].filter((entry) => entry.connector === connector);
  }
}

function notify(watcher: OffsetWatcher, { connector, partition, offset }: Entry): void {
  if (typeof connector === 'string') watcher(connector, partition, offset);
}

function parseKey(key: string): Omit<Entry, 'offset'> {
  let parts: unknown;
  try {
    parts = JSON.parse(key);
  } catch {
    // Such a key belongs to no connector.
  }
  const [connector, partition] = Array.isArray(parts) ? (parts as unknown[]) : [];
  return { key, connector, partition };
}

/** Returns the same text for equal source partitions. */
export function canonicalJson(value: unknown): string {
  return JSON.stringify(
    isObject(value) ? Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)) : value,
  );
}
