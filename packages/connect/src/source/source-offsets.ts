// Stores source offsets in a compacted topic, so that a source resumes where it stopped on any worker. Keys
// and values have Kafka Connect's format:
//     ["access log",{"filename":"access.log"}]    { "position": 1024 }
// Invariants: a source partition has one key, regardless of the order of its fields.

import { isObject } from '../json-value.ts';
import type { TopicEntry } from '../worker/compacted-topic.ts';

/** A position within a source partition, for example `{ position: 1024 }`. */
export type SourcePlace = Readonly<Record<string, unknown>>;

/** Identifies what a source reads from, for example `{ filename: 'access.log' }`. */
export type SourcePartition = Readonly<Record<string, unknown>>;

/** The stored offsets of one source connector. */
export interface SourceOffsets {
  /** Returns the last stored offset, or undefined if there is none. */
  get(of: SourcePartition): SourcePlace | undefined;
  /**
   * Stores an offset, or deletes it if `offset` is null. Resolves when the change is durable.
   *
   * @throws KafkaError if the offsets topic cannot be written
   */
  set(of: SourcePartition, offset: SourcePlace | null): Promise<void>;
}

/** An offset in the form of Kafka Connect's REST API. */
export interface KeptOffset {
  readonly partition: unknown;
  readonly offset: unknown;
}

export class KeptOffsets {
  readonly #values = new Map<string, unknown>();

  take(key: string, value: unknown): void {
    if (value === null) this.#values.delete(key);
    else this.#values.set(key, value);
  }

  all(connector: string): readonly KeptOffset[] {
    return this.#entriesFor(connector).map(({ partition, offset }) => ({ partition, offset }));
  }

  /** Returns the record that stores an offset. A null offset gives a tombstone. */
  entry(connector: string, of: SourcePartition, offset: unknown): TopicEntry {
    return [this.#find(connector, of)?.key ?? JSON.stringify([connector, of]), offset ?? null];
  }

  forConnector(connector: string, write: (entry: TopicEntry) => Promise<void>): SourceOffsets {
    return {
      get: (of) => {
        const offset = this.#find(connector, of)?.offset;
        return isObject(offset) ? offset : undefined;
      },
      set: (of, offset) => write(this.entry(connector, of, offset)),
    };
  }

  #find(connector: string, of: SourcePartition): (KeptOffset & { readonly key: string }) | undefined {
    const wanted = sortedText(of);
    return this.#entriesFor(connector).find(({ partition }) => sortedText(partition) === wanted);
  }

  #entriesFor(connector: string): readonly (KeptOffset & { readonly key: string })[] {
    return [...this.#values].flatMap(([key, offset]) => {
      const [name, partition] = partsOf(key);
      return name === connector ? [{ key, partition, offset }] : [];
    });
  }
}

function partsOf(key: string): readonly unknown[] {
  try {
    const parts: unknown = JSON.parse(key);
    return Array.isArray(parts) ? parts : [];
  } catch {
    return [];
  }
}

function sortedText(value: unknown): string {
  return JSON.stringify(
    isObject(value) ? Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)) : value,
  );
}
