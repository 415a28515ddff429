// Materializes journal entries into rows of `batches`. This process's own entries come from memory. Entries
// of other writers are read back from PostgreSQL.
//
// Small or urgent materializations send the bytes inline in one statement. Large background ones first upload
// an object, and fall back to inline if the upload fails. With an object, PostgreSQL writes the bytes only
// once and never has to return them for a merge.
//
// Invariants:
// - No reader waits for that upload. A reader that needs the rows materializes them inline, and the object
//   becomes garbage.
// - Entries are dropped from memory only after they have left the journal.
import { ObjectStoreError } from '@moldau/runtime';

import { LogError } from '../partition-log.ts';
import { Serial } from '../serial.ts';
import type { PartitionBatches } from './bound-checksum.ts';
import type { JournalEntry, JournalPlace } from './journal.ts';
import type { SequencerTables } from './sequencer-tables.ts';
import type { SharedLogSettings } from './settings.ts';
import { bulkOf, runsOf, settlementOf, type Settlement } from './settlement.ts';

/** The overhead charged per row. Object rows cost more because they cannot be combined. */
const BYTES_OF_ROW = 100;
const BYTES_OF_OBJECT_ROW = 1000;
/** Commits wait at this multiple of `materializeBytes`: one part being materialized and two parts queued. */
const FULL_AT = 3;
/**
 * After a wasted upload, this many materializations skip the upload. Either the store is slow or readers need
 * the rows constantly.
 */
const RESTS_AFTER_LATE = 8;

export interface SettlerOptions {
  readonly settings: Pick<SharedLogSettings, 'settleBytes' | 'settledObjectBytes' | 'mergedInlineMaxBytes'>;
  /**
   * Writes an object and resolves to its ID. If omitted, all data stays in PostgreSQL.
   * @throws ObjectStoreError or DatabaseError
   */
  readonly upload?: (body: readonly PartitionBatches[]) => Promise<string>;
}

export class Settler {
  readonly #tables: SequencerTables;
  readonly #options: SettlerOptions;
  readonly #statements = new Serial();
  /** This process's unmaterialized commits, oldest first. */
  #entries: JournalEntry[] = [];
  /** By log ID: the first unmaterialized offset. */
  readonly #from = new Map<number, number>();
  #bytes = 0;
  #unhurried: Promise<void> | undefined;
  #rests = 0;
  #stopped = false;
  #giveUpUpload: (() => void) | undefined;
  /** The journal ends at the last call of `materializeAbandoned`. */
  #seenEnds: readonly JournalPlace[] = [];
  /** Set if the database contradicts this process's commits. The process must stop. */
  failure: LogError | undefined;

  constructor(tables: SequencerTables, options: SettlerOptions) {
    this.#tables = tables;
    this.#options = options;
  }

  /** True if commits must wait for `materializeOwn`. */
  get isFull(): boolean {
    return this.#bytes >= FULL_AT * this.#options.settings.settleBytes;
  }

  /** Tracks a commit of this process. */
  noted(entry: JournalEntry): void {
    this.#keep(entry);
    // A failure is retried later, at the latest by the next read.
    if (this.#bytes >= this.#options.settings.settleBytes && this.#unhurried === undefined)
      this.unhurried().catch(() => {});
  }

  /**
   * Materializes this process's commits so far.
   * @throws DatabaseError or LogError, like the other materialize methods
   */
  own(): Promise<void> {
    return this.#statements.run(async () => {
      if (this.#entries.length > 0) await this.#settleOwn(inlineSettlement(this.#entries));
    });
  }

  /** Calls `materializeOwn` if the partition has unmaterialized batches at or before `offset`. */
  async ownAt(number: number, offset: number): Promise<void> {
    const from = this.#from.get(number);
    if (from !== undefined && offset >= from) await this.own();
  }

  /**
   * Like `materializeOwn`, but uploads an object if there is enough data. Joins a run that is already in
   * progress.
   */
  unhurried(): Promise<void> {
    this.#unhurried ??= this.#byObject().finally(() => {
      this.#unhurried = undefined;
    });
    return this.#unhurried;
  }

  /**
   * Materializes all entries that are in the journal now. Later entries are excluded, because the journal of
   * a busy cluster is never empty.
   */
  async all(): Promise<void> {
    for (const last of await this.#tables.journalEnds()) await this.upTo(last);
  }

  /**
   * Materializes the entries that were already in the journal at the previous call. A live writer
   * materializes its own entries sooner and more cheaply.
   */
  async leftOver(): Promise<void> {
    for (const last of this.#seenEnds) await this.upTo(last);
    this.#seenEnds = await this.#tables.journalEnds();
  }

  /** Materializes one writer's commits up to and including `last`. */
  async upTo(last: JournalPlace): Promise<void> {
    for (;;) {
      const entries = await this.#tables.journal(last);
      if (entries.length === 0) return;
      if ((await this.#settle(inlineSettlement(entries))) && entries.at(-1)!.turn === last.turn) return;
    }
  }

  /** Stops waiting for uploads. The entries stay in the journal for the next leader. */
  stop(): void {
    this.#stopped = true;
    this.#giveUpUpload?.();
  }

  async #byObject(): Promise<void> {
    if (this.#rests > 0) {
      this.#rests -= 1;
      return this.own();
    }
    const { settings, upload } = this.#options;
    const entries = await this.#statements.run(async () => [...this.#entries]);
    if (this.#stopped) return;
    const runs = runsOf(entries, Infinity);
    const bulk = bulkOf(runs, settings.mergedInlineMaxBytes);
    const bytes = bulk.reduce((sum, { length }) => sum + length, 0);
    if (upload === undefined || bytes < settings.settledObjectBytes) return this.own();
    let id: string | undefined;
    try {
      id = await new Promise<string | undefined>((resolve, reject) => {
        this.#giveUpUpload = () => resolve(undefined);
        upload(bulk.map(({ first, pieces }) => ({ partition: first.number, buffers: pieces }))).then(
          resolve,
          reject,
        );
      });
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error;
      return this.own();
    } finally {
      this.#giveUpUpload = undefined;
    }
    if (id === undefined) return;
    return this.#statements.run(async () => {
      if (this.#entries[0] === entries[0]) await this.#settleOwn(settlementOf(entries, runs, { id, bulk }));
      else this.#rests = RESTS_AFTER_LATE;
    });
  }

  /** `materialization` must cover a prefix of `#entries`. */
  async #settleOwn(settlement: Settlement): Promise<void> {
    const { places } = settlement;
    try {
      if (!(await this.#settle(settlement))) await this.upTo(places.at(-1)!);
    } catch (error) {
      if (error instanceof LogError) this.failure = error;
      throw error;
    }
    const later = this.#entries.slice(places.length);
    this.#entries = [];
    this.#from.clear();
    this.#bytes = 0;
    for (const entry of later) this.#keep(entry);
  }

  #keep(entry: JournalEntry): void {
    this.#entries.push(entry);
    this.#bytes += entry.bytes.length;
    for (const { number, baseOffset, object } of entry.rows) {
      if (!this.#from.has(number)) this.#from.set(number, baseOffset);
      this.#bytes += object === undefined ? BYTES_OF_ROW : BYTES_OF_OBJECT_ROW;
    }
  }

  /** Returns false if nothing was changed. */
  async #settle(settlement: Settlement): Promise<boolean> {
    const outcome = await this.#tables.settle(settlement);
    if (outcome !== 'broken') return outcome === 'done';
    throw new LogError(
      'FAILED',
      'The journal in PostgreSQL has batches that do not start at the end offset of their partition. The database was restored from an older backup, ' + 'or failed over to a standby that lacked the latest commits.',
    );
  }
}

const inlineSettlement = (entries: readonly JournalEntry[]): Settlement =>
  settlementOf(entries, runsOf(entries));
