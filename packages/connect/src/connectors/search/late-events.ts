// Reports that a replica has written the events of a former key after those of the current key. A migration
// can move a document id to another partition, and the versions of two partitions are not comparable.
//
// The history index has one document for each topic whose key has changed, so that all workers see it.
//
// Invariant: a key version is stored before its events are written, and read after earlier events are
// written. So concurrent writes cannot both miss each other.

import { days } from '@moldau/client';
import { KEY_VERSION_HEADER } from '@moldau/client/service';
import type { HistoryStore, SinkRecord } from '../../sink/writer-api.ts';

export interface LateEventsOptions {
  readonly histories: HistoryStore;
  readonly now: () => number;
  readonly countPartitions: (topic: string) => Promise<number>;
}

interface KeyState {
  readonly version: number;
  /** When a late event was last written. */
  readonly lateAtMs?: number;
}

const WARNING_MS = days(7);
/** In the id of a document that describes a whole topic. */
const ALL_PARTITIONS = -1;

export class LateEvents {
  readonly #options: LateEventsOptions;
  /** By topic, as it was last read or stored. */
  readonly #states = new Map<string, KeyState>();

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
      if (isLate && (await this.#options.countPartitions(topic)) > 1)
        await this.#store(topic, { ...latest, lateAtMs: this.#options.now() }, 'late', signal);
    }
  }

  findWarning(): string | undefined {
    const topics = [...this.#states]
      .filter(([, { lateAtMs }]) => lateAtMs !== undefined && this.#options.now() < lateAtMs + WARNING_MS)
      .map(([topic]) => topic);
    if (topics.length === 0) return undefined;
    return (
      `A migration has changed the key of ${topics.join(', ')}, and a lagging partition has written earlier ` +
      'events after later ones. If the document ids have stayed the same, documents can be stale or missing. ' +
      'When the connector has no lag, delete the index, and copy the table with "moldau cdc --copy". ' +
      'This warning stays for seven days.'
    );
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
