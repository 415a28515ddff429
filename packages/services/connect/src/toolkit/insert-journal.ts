// Remembers which rows a sink has inserted from one partition, so that it can delete those of lost records.
//
// After a failover or a restore, only the sink knows a row that was inserted in the lost part of the log. If
// the source table no longer has that row, no later record deletes it. The sink therefore deletes all such
// rows, and the source sends the existing ones again. A source promises that with INSERT_HEADER.
//
//     page 0, the head      first, next, the newest rows
//     pages first..next-1   older rows, in offset order
//
// See docs/decisions/lost-inserts.md.
//
// Invariants:
// - A row is in the journal before the destination has it, or from the same transaction on.
// - A row is deleted only if the log has lost its insert, and its key still belongs to this partition.
// - `undo` can be repeated after a failure at any step.

import { invariant } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { ConnectorFailure } from '../api/connector.ts';
import type { LostRecords, UndoneInserts } from '../api/writer-api.ts';

/**
 * The offset of a record, and what the sink needs to delete its row. Without an address, it stands for
 * records up to that offset that can have added rows. Those rows are never deleted.
 */
export type InsertedRow = readonly [offset: number, ...address: string[]];

/** Keeps numbered texts in the destination. */
export interface JournalStore {
  read(page: number): Promise<string | undefined>;
  write(page: number, text: string): Promise<void>;
  delete(page: number): Promise<void>;
}

export interface InsertJournalOptions {
  readonly clock: Pick<Clock, 'now'>;
  /** Returns the number of partitions of the topic. */
  readonly countPartitions: () => Promise<number>;
}

export interface JournalUndo {
  readonly lost: Pick<LostRecords, 'offset' | 'baseVersion'>;
  /** The base version with which the destination continues. */
  readonly baseVersion: bigint;
  /** Resolves to the number of rows that it could not delete. */
  readonly deleteRows: (rows: readonly InsertedRow[]) => Promise<number>;
}

interface Page {
  readonly rows: readonly InsertedRow[];
  /** The topic's number of partitions when the rows were inserted. */
  readonly partitions: number;
  /** The time of the last row. */
  readonly timeMs: number;
}

interface Head extends Page {
  /** The base version of the offsets, in decimal. */
  readonly base: string;
  readonly first: number;
  readonly next: number;
  /** No page expires before this time. */
  readonly expiryMs: number;
  /** The journal has the inserts from `startOffset` up to `endOffset`. */
  readonly startOffset: number;
  readonly endOffset: number;
  readonly hasDeleted: boolean;
}

export const HEAD_PAGE = 0;
/** As long as a backup is kept by default. */
const RETENTION_MS = 7 * 24 * 60 * 60 * 1000;
/** Each batch rewrites the head, and PostgreSQL stores a value of this size within its row. */
const MAX_HEAD_LENGTH = 1500;
/** More than one, so that expiry catches up with the new pages. */
const EXPIRED_PAGES_PER_BATCH = 2;
const EMPTY_HEAD: Head = {
  rows: [],
  partitions: 0,
  timeMs: 0,
  base: '0',
  first: 1,
  next: 1,
  expiryMs: 0,
  startOffset: 0,
  endOffset: 0,
  hasDeleted: false,
};

/** It keeps no content in memory, so a store can belong to a transaction that is rolled back. */
export class InsertJournal {
  readonly #options: InsertJournalOptions;
  #partitions: number | undefined;

  constructor(options: InsertJournalOptions) {
    this.#options = options;
  }

  /** Adds rows, in offset order. It ignores those that it has already. */
  async add(store: JournalStore, baseVersion: bigint, inserted: readonly InsertedRow[]): Promise<void> {
    if (inserted.length === 0) return;
    const base = String(baseVersion);
    let head = (await readHead(store)) ?? { ...EMPTY_HEAD, base };
    if (head.base !== base) head = await clear(store, head, base);
    const added = inserted.filter(([offset]) => offset >= head.endOffset);
    if (added.length === 0) return;
    // `undo` stops at the first page that has an earlier row.
    const isOrdered = added.every(([offset], index) => offset >= (added[index - 1]?.[0] ?? 0));
    invariant(isOrdered, 'the rows of the journal are not in offset order');
    const partitions = await this.#countPartitions();
    const timeMs = this.#options.clock.now();
    if (head.partitions !== partitions && head.rows.length > 0) head = await moveRowsToPage(store, head);
    head = { ...head, rows: [...head.rows, ...added], partitions, timeMs, endOffset: added.at(-1)![0] + 1 };
    if (JSON.stringify(head).length > MAX_HEAD_LENGTH) head = await moveRowsToPage(store, head);
    const kept = await skipExpiredPages(store, head, timeMs);
    await store.write(HEAD_PAGE, JSON.stringify(kept));
    await deletePages(store, head.first, kept.first);
  }

  /** Deletes the rows of the lost records. Resolves to undefined if there is no journal. */
  async undo(
    store: JournalStore,
    { lost: { offset, baseVersion: lostBase }, baseVersion, deleteRows }: JournalUndo,
  ): Promise<UndoneInserts | undefined> {
    const head = await readHead(store);
    if (head === undefined) return undefined;
    // The journal has missed a rewind, so its offsets name other records.
    if (head.base !== String(lostBase) && head.base !== String(baseVersion))
      return { deletedRows: 0, keepsRows: lostBase !== baseVersion, hasEverDeleted: head.hasDeleted };
    let deletedRows = 0;
    let keepsRows = offset < head.startOffset;
    let next = head.next;
    let page: Page = head;
    for (;;) {
      const lost = page.rows.filter((row) => row[0] >= offset);
      const known = lost.filter((row) => row.length > 1);
      keepsRows ||= known.length < lost.length;
      if (known.length > 0) {
        // Another partition can have the key now, and can already have written the row again.
        const ownsKeys = page.partitions === (await this.#countPartitions());
        const keptRows = ownsKeys ? await deleteRows(known) : known.length;
        deletedRows += known.length - keptRows;
        keepsRows ||= keptRows > 0;
      }
      if (lost.length < page.rows.length || next === head.first) break;
      page = (await readPage(store, --next)) ?? EMPTY_HEAD;
    }
    const undone: Head = {
      ...head,
      rows: page.rows.filter((row) => row[0] < offset),
      partitions: page.partitions,
      timeMs: page.timeMs,
      base: String(baseVersion),
      next,
      startOffset: Math.min(head.startOffset, offset),
      endOffset: Math.min(head.endOffset, offset),
      hasDeleted: head.hasDeleted || deletedRows > 0,
    };
    await store.write(HEAD_PAGE, JSON.stringify(undone));
    await deletePages(store, next, head.next);
    return { deletedRows, keepsRows, hasEverDeleted: undone.hasDeleted };
  }

  async #countPartitions(): Promise<number> {
    return (this.#partitions ??= await this.#options.countPartitions());
  }
}

async function moveRowsToPage(store: JournalStore, head: Head): Promise<Head> {
  const { rows, partitions, timeMs } = head;
  await store.write(head.next, JSON.stringify({ rows, partitions, timeMs } satisfies Page));
  return { ...head, rows: [], next: head.next + 1 };
}

async function skipExpiredPages(store: JournalStore, head: Head, nowMs: number): Promise<Head> {
  let { first, expiryMs, startOffset } = head;
  while (first < Math.min(head.next, head.first + EXPIRED_PAGES_PER_BATCH) && expiryMs <= nowMs) {
    const { rows, timeMs } = (await readPage(store, first)) ?? EMPTY_HEAD;
    expiryMs = timeMs + RETENTION_MS;
    if (expiryMs > nowMs) break;
    startOffset = Math.max(startOffset, (rows.at(-1)?.[0] ?? -1) + 1);
    first++;
  }
  return { ...head, first, expiryMs, startOffset };
}

/** Forgets the rows of an earlier log, which stay in the destination. */
async function clear(store: JournalStore, head: Head, base: string): Promise<Head> {
  await deletePages(store, head.first, head.next);
  return { ...EMPTY_HEAD, base, hasDeleted: head.hasDeleted };
}

async function deletePages(store: JournalStore, from: number, to: number): Promise<void> {
  for (let page = from; page < to; page++) await store.delete(page);
}

async function readHead(store: JournalStore): Promise<Head | undefined> {
  const head = await readPage<Head>(store, HEAD_PAGE);
  if (head === undefined || head.base !== undefined) return head;
  const { migrateJournal } = await import('@moldau/migrations/connect/migrate-journal');
  return migrateJournal(head);
}

async function readPage<T extends Page = Page>(store: JournalStore, page: number): Promise<T | undefined> {
  const text = await store.read(page);
  try {
    return text === undefined ? undefined : (JSON.parse(text) as T);
  } catch (cause) {
    const message = `Page ${page} of the destination's journal of inserts is not valid JSON. Delete that page.`;
    throw new ConnectorFailure(message, { cause });
  }
}
