// Reports that an index has disappeared while the sink was still writing to it. The next record creates the
// index again, and nothing else would show that the earlier documents are missing.
//
// The history index has one document for each connector, which names the current index of each topic with
// its UUID. All workers therefore see a loss, also after a restart. A reset of the offsets clears it.
//
// The document is stored before the first record. If it is missing later, all indexes have disappeared,
// unless the histories have format 0. The releases of that format did not store it, and used keys as ids.
//
// Invariant: the deletion of an index of an earlier day or month, or of one before a rollover, is no loss.

import type { TopicPartition } from '@moldau/client';
import type { Clock } from '@moldau/runtime';
import { RecordError } from '../../api/connector.ts';
import type { HistoryStore, SinkRecord } from '../../api/writer-api.ts';
import { hasEarlierFormat } from '../../sink/recovery/check-history.ts';
import type { IndexIdentity } from './widen-index.ts';

export interface CurrentIndexesOptions {
  readonly connector: string;
  readonly clock: Clock;
  readonly histories: HistoryStore;
  /** @throws RecordError if the name is invalid */
  readonly indexOf: (record: Pick<SinkRecord, 'topic' | 'timestamp'>) => string;
  /** Returns the partitions of which the sink has stored records before. */
  readonly listDeliveredPartitions: () => Promise<readonly TopicPartition[]>;
  readonly identify: (name: string, signal: AbortSignal) => Promise<IndexIdentity | undefined>;
}

interface CurrentIndex extends IndexIdentity {
  /** The topic that the sink reads, and its name after the transforms. */
  readonly originalTopic: string;
  readonly topic: string;
  /** The index, alias or data stream that the sink writes to. */
  readonly name: string;
}

interface State {
  readonly indexes: readonly CurrentIndex[];
  readonly loss?: { readonly name: string; readonly timeMs: number } | undefined;
  readonly usesKeys?: true | undefined;
}

/** In the id of the document that describes a whole connector. */
const ALL_TOPICS = { topic: '', partition: -1 };
const EMPTY: State = { indexes: [] };
const DAY_MS = 86_400_000;
const CHECK_INTERVAL_MS = 30_000;
/** An operator can have deleted the index on purpose. This is the default retention of a topic. */
const WARNING_MS = 7 * DAY_MS;

export class CurrentIndexes {
  readonly #options: CurrentIndexesOptions;
  /** As it was last read or stored. */
  #state = EMPTY;
  /** A partition that this task has acquired. */
  #partition: TopicPartition | undefined;
  #hasStarted = false;
  #nextCheckMs = -Infinity;
  /** By original topic, the day of the newest record that this task has noted. */
  readonly #notedDays = new Map<string, number>();

  constructor(options: CurrentIndexesOptions) {
    this.#options = options;
  }

  /** Whether the documents have their keys as ids, unless "key.ignore" is set. Call `start` first. */
  get usesKeys(): boolean {
    return this.#state.usesKeys === true;
  }

  /** Also starts a check from time to time, because an idle sink sends no request that would show a loss. */
  findWarning(): string | undefined {
    const { connector, clock } = this.#options;
    if (clock.monotonic() >= this.#nextCheckMs) {
      this.#nextCheckMs = Infinity;
      void this.check(new AbortController().signal)
        // The next write reports a search engine that is unavailable.
        .catch(() => {})
        .then(() => (this.#nextCheckMs = clock.monotonic() + CHECK_INTERVAL_MS));
    }
    const { loss } = this.#state;
    if (loss === undefined || clock.now() > loss.timeMs + WARNING_MS) return undefined;
    return (
      `The index ${loss.name} has disappeared, so its earlier documents are missing. To refill it with the ` +
      `records that the topic still has, run "moldau connect reset ${connector}".`
    );
  }

  /** Call it before the sink writes a partition. */
  async start({ topic, partition }: TopicPartition, signal: AbortSignal): Promise<void> {
    this.#partition = { topic, partition };
    if (!this.#hasStarted) await this.check(signal);
    this.#hasStarted = true;
  }

  /** Call it after the sink has stored a record. */
  async note(record: SinkRecord, signal: AbortSignal): Promise<void> {
    const { topic, originalTopic = topic, timestamp } = record;
    const { identify, clock } = this.#options;
    const day = Math.floor(timestamp / DAY_MS);
    const today = Math.floor(clock.now() / DAY_MS);
    if (Math.min(day, today) <= (this.#notedDays.get(originalTopic) ?? -Infinity)) return;
    const name = this.#findCurrentName(topic);
    if (name === undefined) return;
    // The new entry must not replace the evidence of a loss.
    await this.check(signal);
    const identity = await identify(name, signal);
    if (identity !== undefined)
      await this.#update((state) => {
        const others = state.indexes.filter((each) => each.originalTopic !== originalTopic);
        return { ...state, indexes: [...others, { ...identity, originalTopic, topic, name }] };
      }, signal);
    // A record from the future has not created today's index.
    if (identity !== undefined || day <= today) this.#notedDays.set(originalTopic, Math.min(day, today));
  }

  /** Compares the noted indexes with those of the search engine. Call it before creating an index. */
  async check(signal: AbortSignal): Promise<void> {
    const { histories, identify, clock } = this.#options;
    const stored = await histories.read(ALL_TOPICS, signal);
    if (stored !== undefined) this.#state = parseState(stored);
    else if (this.#partition !== undefined) await this.#create(this.#partition, signal);
    for (const noted of this.#state.indexes) {
      const { originalTopic, topic, name } = noted;
      if (name !== this.#findCurrentName(topic)) continue;
      const found = await identify(name, signal);
      if (found?.origin === noted.origin) continue;
      const isRollover = found !== undefined && found.index !== noted.index;
      await this.#update((state) => {
        // Another task has been first, or the offsets have been reset.
        const others = state.indexes.filter(
          (each) => each.originalTopic !== originalTopic || each.origin !== noted.origin,
        );
        if (others.length === state.indexes.length) return state;
        return {
          ...state,
          indexes: found === undefined ? others : [...others, { ...noted, ...found }],
          loss: isRollover ? state.loss : { name, timeMs: clock.now() },
        };
      }, signal);
    }
    // The next record notes its index again, also if another worker has found the loss.
    for (const topic of this.#notedDays.keys())
      if (!this.#state.indexes.some(({ originalTopic }) => originalTopic === topic))
        this.#notedDays.delete(topic);
  }

  /** Forgets the indexes and their loss, because the sink will write its topics again. */
  clear(signal: AbortSignal): Promise<void> {
    return this.#update(({ usesKeys }) => ({ ...EMPTY, usesKeys }), signal);
  }

  async #create(acquired: TopicPartition, signal: AbortSignal): Promise<void> {
    const { histories, listDeliveredPartitions, clock } = this.#options;
    const { topic } = acquired;
    const delivered = await listDeliveredPartitions();
    const isEarlier = hasEarlierFormat(await this.#findHistory([acquired, ...delivered], signal));
    const hasWritten = !isEarlier && (this.#state.indexes.length > 0 || delivered.length > 0);
    const loss = hasWritten
      ? { name: this.#findCurrentName(topic) ?? topic, timeMs: clock.now() }
      : undefined;
    let text = JSON.stringify({ ...EMPTY, loss, usesKeys: isEarlier || undefined });
    const createText = (stored: string | undefined): string | undefined => {
      text = stored ?? text;
      return stored === undefined ? text : undefined;
    };
    await histories.update(ALL_TOPICS, createText, signal);
    this.#state = parseState(text);
  }

  async #findHistory(
    partitions: readonly TopicPartition[],
    signal: AbortSignal,
  ): Promise<string | undefined> {
    for (const partition of partitions) {
      const history = await this.#options.histories.read(partition, signal);
      if (history !== undefined) return history;
    }
    return undefined;
  }

  #findCurrentName(topic: string): string | undefined {
    try {
      return this.#options.indexOf({ topic, timestamp: this.#options.clock.now() });
    } catch (error) {
      if (error instanceof RecordError) return undefined;
      throw error;
    }
  }

  async #update(change: (state: State) => State, signal: AbortSignal): Promise<void> {
    let state = EMPTY;
    const changeText = (stored: string | undefined): string | undefined => {
      const previous = parseState(stored);
      state = change(previous);
      const text = JSON.stringify(state);
      return text === JSON.stringify(previous) ? undefined : text;
    };
    await this.#options.histories.update(ALL_TOPICS, changeText, signal);
    this.#state = state;
  }
}

function parseState(text: string | undefined): State {
  return text === undefined ? EMPTY : (JSON.parse(text) as State);
}
