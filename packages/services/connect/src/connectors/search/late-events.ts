// Reports that a replica has written the events of a former key after those of the current key. A migration
// can move a document id to another partition, and the versions of two partitions are not comparable.
//
// The history index has one document for each topic whose key has changed, so that all workers see it.
//
// Invariant: a key version is stored before its events are written, and read after earlier events are
// written. So concurrent writes cannot both miss each other.

import { KEY_VERSION_HEADER } from '@moldau/change-events';
import type { SinkRecord } from '../../api/writer-api.ts';
import type { HistoryIndex } from './history-index.ts';
import type { IndexIdentity } from './widen-index.ts';

export interface LateEventsOptions {
  readonly histories: Pick<HistoryIndex, 'read' | 'write'>;
  readonly indexOf: (record: SinkRecord) => string;
  readonly identify: (name: string, signal: AbortSignal) => Promise<IndexIdentity | undefined>;
  readonly countPartitions: (topic: string) => Promise<number>;
}

interface KeyState {
  readonly version: number;
  /** The index that has received a late event. */
  readonly late?: { readonly name: string; readonly origin: string };
}

/** In the id of a document that describes a whole topic. */
const ALL_PARTITIONS = -1;

export class LateEvents {
  readonly #options: LateEventsOptions;
  /** By topic, as it was last read or stored. */
  readonly #states = new Map<string, KeyState>();
  /** By topic, the existing index that has received a late event. */
  readonly #staleIndexes = new Map<string, string>();

  constructor(options: LateEventsOptions) {
    this.#options = options;
  }

  /** Passes the records of one partition to `write`, in runs that have one key version. */
  async watch(
    records: readonly SinkRecord[],
    signal: AbortSignal,
    write: (run: readonly SinkRecord[]) => Promise<void>,
  ): Promise<void> {
    for (let start = 0, end = 0; start < records.length; start = end) {
      const first = records[start]!;
      const topic = first.originalTopic ?? first.topic;
      const version = readKeyVersion(first);
      while (end < records.length && readKeyVersion(records[end]!) === version) end++;
      if (version > (this.#states.get(topic)?.version ?? 0)) {
        const stored = await this.#read(topic, signal);
        if (version > stored.version) await this.#store(topic, { ...stored, version }, 'announced', signal);
      }
      await write(records.slice(start, end));
      const latest = await this.#read(topic, signal);
      // A source forgets the version if its offsets are reset, so a newer event is not late.
      const isLate = version < latest.version && first.timestamp <= latest.version;
      if (isLate && (await this.#options.countPartitions(topic)) > 1) {
        const name = this.#options.indexOf(first);
        const origin = (await this.#options.identify(name, signal))?.origin;
        if (origin !== undefined)
          await this.#store(topic, { ...latest, late: { name, origin } }, 'late', signal);
      }
      await this.#checkIndex(topic, signal);
    }
  }

  /** Restores the warning of a topic that has no new records. */
  async refresh(topic: string, signal: AbortSignal): Promise<void> {
    await this.#read(topic, signal);
    await this.#checkIndex(topic, signal);
  }

  findWarning(): string | undefined {
    if (this.#staleIndexes.size === 0) return undefined;
    const topics = [...this.#staleIndexes.keys()].join(', ');
    const indexes = [...new Set(this.#staleIndexes.values())].join();
    return (
      `A migration has changed the key of ${topics}, and a lagging partition has written earlier ` +
      'events after later ones. If the document ids have stayed the same, documents can be stale or missing. ' +
      `When the connector has no lag, send "DELETE /${indexes}" to the search engine, which removes all documents. ` +
      'Then restart "moldau cdc" with "--copy TABLES", for all tables of that index.'
    );
  }

  async #checkIndex(topic: string, signal: AbortSignal): Promise<void> {
    const late = this.#states.get(topic)?.late;
    if (late === undefined) return;
    const found = await this.#options.identify(late.name, signal);
    // A deleted index stays wrong until the copy creates it again.
    if (found === undefined || found.origin === late.origin)
      this.#staleIndexes.set(topic, found?.index ?? late.name);
    else this.#staleIndexes.delete(topic);
  }

  async #read(topic: string, signal: AbortSignal): Promise<KeyState> {
    const text = await this.#options.histories.read({ topic, partition: ALL_PARTITIONS }, signal);
    if (text === undefined) return { version: 0 };
    // A slow response must not remove a warning.
    const state = { ...this.#states.get(topic), ...(JSON.parse(text) as KeyState) };
    this.#states.set(topic, state);
    return state;
  }

  async #store(
    topic: string,
    state: KeyState,
    step: 'announced' | 'late',
    signal: AbortSignal,
  ): Promise<void> {
    // Another worker that announces the same key version must not remove a warning.
    const version = BigInt(state.version) * 2n + (step === 'late' ? 1n : 0n);
    const text = JSON.stringify(state);
    await this.#options.histories.write({ topic, partition: ALL_PARTITIONS }, { text, version }, signal);
    this.#states.set(topic, state);
  }
}

/** A table's first key has the version 0. */
function readKeyVersion({ headers }: SinkRecord): number {
  if (!headers.has(KEY_VERSION_HEADER)) return 0;
  const version = Number(headers.text(KEY_VERSION_HEADER));
  return Number.isSafeInteger(version) && version > 0 ? version : 0;
}
