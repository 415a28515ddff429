// Makes rows of what commits have left in the journal: of its own from memory, of those of others by reading them back.
//
//   noted --> unsettled --+-- somebody needs rows now, or it is little -------------------> one statement, with the bytes
//                         \-- there is time, and it is much --> an object --+-------------> one statement that names it
//                                                                           \-- it fails --> as above
//
// By way of an object PostgreSQL writes the bytes once, and never has to give them back for a merge.
//
// Must stay true:
//   - nobody waits for that upload: who needs rows meanwhile settles without it, and the object is left to the sweeper;
//   - commits are forgotten here only when the journal does not have them any more.
import { ObjectStoreError } from '@moldau/runtime';

import { LogError } from '../partition-log.ts';
import { Serial } from '../serial.ts';
import type { PartitionBatches } from './bound-checksum.ts';
import type { JournalEntry, JournalPlace } from './journal.ts';
import type { SequencerTables } from './sequencer-tables.ts';
import type { SharedLogSettings } from './settings.ts';
import { bulkOf, runsOf, settlementOf, type Settlement } from './settlement.ts';

/** What a row counts besides its bytes: those that name objects stay as many as they are, others come together. */
const BYTES_OF_ROW = 100;
const BYTES_OF_OBJECT_ROW = 1000;
/** Times `settleBytes`: what is being settled, and twice as much behind it. */
const FULL_AT = 3;
/** After an upload that came too late, so many settlements do without: the store is slow, or rows are needed all the time. */
const RESTS_AFTER_LATE = 8;

export interface SettlerOptions {
  readonly settings: Pick<SharedLogSettings, 'settleBytes' | 'settledObjectBytes' | 'mergedInlineMaxBytes'>;
  /** Writes an object and resolves to its id. Without it all stays in PostgreSQL. @throws ObjectStoreError, DatabaseError (rejects) */
  readonly upload?: (body: readonly PartitionBatches[]) => Promise<string>;
}

export class Settler {
  readonly #tables: SequencerTables;
  readonly #options: SettlerOptions;
  readonly #statements = new Serial();
  /** Commits of this process, the oldest first. */
  #entries: JournalEntry[] = [];
  /** By partition: where the first of its batches in them begins. */
  readonly #from = new Map<number, number>();
  #bytes = 0;
  #unhurried: Promise<void> | undefined;
  #rests = 0;
  #stopped = false;
  #giveUpUpload: (() => void) | undefined;
  /** Where the journal ended at the last `leftOver`. */
  #seenEnds: readonly JournalPlace[] = [];
  /** What this process has committed cannot be right: it must not go on. */
  failure: LogError | undefined;

  constructor(tables: SequencerTables, options: SettlerOptions) {
    this.#tables = tables;
    this.#options = options;
  }

  /** Commits have to wait for `own`. */
  get isFull(): boolean {
    return this.#bytes >= FULL_AT * this.#options.settings.settleBytes;
  }

  /** This process has committed. */
  noted(entry: JournalEntry): void {
    this.#keep(entry);
    // What fails now is tried again, at the latest by who reads.
    if (this.#bytes >= this.#options.settings.settleBytes && this.#unhurried === undefined)
      this.unhurried().catch(() => {});
  }

  /** Settles what this process has committed so far. @throws DatabaseError, LogError (rejects), as all that follow */
  own(): Promise<void> {
    return this.#statements.run(async () => {
      if (this.#entries.length > 0) await this.#settleOwn(inlineSettlement(this.#entries));
    });
  }

  /** The same, if a partition has batches in it at `offset` or before. */
  async ownAt(number: number, offset: number): Promise<void> {
    const from = this.#from.get(number);
    if (from !== undefined && offset >= from) await this.own();
  }

  /** The same by way of an object, where that is worth it. If one is under way already, that is all. */
  unhurried(): Promise<void> {
    this.#unhurried ??= this.#byObject().finally(() => {
      this.#unhurried = undefined;
    });
    return this.#unhurried;
  }

  /** Settles all that the journal has now. Not what comes meanwhile: in a busy cluster that has no end. */
  async all(): Promise<void> {
    for (const last of await this.#tables.journalEnds()) await this.upTo(last);
  }

  /** Settles what was there at the call before, too: a process that lives does it itself, for less. */
  async leftOver(): Promise<void> {
    for (const last of this.#seenEnds) await this.upTo(last);
    this.#seenEnds = await this.#tables.journalEnds();
  }

  /** Settles the commits of one writer. */
  async upTo(last: JournalPlace): Promise<void> {
    for (;;) {
      const entries = await this.#tables.journal(last);
      if (entries.length === 0) return;
      if ((await this.#settle(inlineSettlement(entries))) && entries.at(-1)!.turn === last.turn) return;
    }
  }

  /** No upload is waited for any more. The journal keeps all for the next owner. */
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

  /** `settlement`: of the oldest entries. */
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

  /** False: nothing was done. */
  async #settle(settlement: Settlement): Promise<boolean> {
    const outcome = await this.#tables.settle(settlement);
    if (outcome !== 'broken') return outcome === 'done';
    throw new LogError(
      'FAILED',
      'PostgreSQL has batches that do not begin where their partitions end: the database was restored to an older state, or a standby that lacked the newest ' +
        'commits has taken over.',
    );
  }
}

const inlineSettlement = (entries: readonly JournalEntry[]): Settlement =>
  settlementOf(entries, runsOf(entries));
