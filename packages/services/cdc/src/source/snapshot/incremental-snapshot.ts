// Copies the pending tables while the stream continues.
//
// The stream is behind the table, and keeps moving while a chunk is read. Publishing the chunk at any fixed
// time would therefore put the versions of a row out of order:
//
//     table     T1 sets a=1    T2 sets a=2    the chunk reads a=2    T3 sets a=3
//     too early      r a=2    u a=1    u a=2    u a=3       goes back in time
//     too late       u a=1    u a=2    u a=3    r a=2       ends with the wrong value
//
// So the source reads a chunk in a short transaction, and then writes a watermark to the WAL. It holds the
// chunk until the stream reaches the watermark, or else a change of the row that the chunk does not include.
//
//     stream    ──── T1 ──── T2 ──── T3 ──── watermark ────>      the chunk includes T1 and T2, but not T3
//     events         T1      T2      r T3    the other rows       r: the chunk's version of a row of T3
//
// The rows of a table without a key cannot be matched with changes. Such a table gets a truncate event and
// all its rows while the stream waits, and the stream then skips the transactions that the copy includes.
// Neither applies to an outbox, whose copy lacks the events of deleted rows. Its repeats are reported.
//
// A repair reads its table twice. The first pass publishes no rows, and gives their keys to a TableSweep.
//
// Invariants:
// - The events of one row are in the order of its versions. A read event never follows a later change.
// - A chunk is used only if it includes every transaction that has been published. PostgreSQL streams a
//   transaction before it becomes visible, for example while its commit waits for a standby.
// - A table is read only after the transactions have ended that were open when it entered the plan. The
//   stream lacks what they wrote before the table was added to the publication.

import { invariant } from '@moldau/primitives';
import { type Origin, wallClockEventTime } from '../events/event-writer.ts';
import type { TableFormat } from '../events/table-format.ts';
import type { TableSweep } from '../repair/table-sweep.ts';
import type { CurrentTable, Table } from '../server/catalog.ts';
import type { TextRow } from '../server/connection.ts';
import { type RowReader, TableChangedError } from '../server/database.ts';
import type { RowChange, Tuple } from '../server/pgoutput.ts';
import type { Visibility } from '../server/visibility.ts';
import type { SessionContext } from '../session-context.ts';
import type { PendingTable } from './snapshot-plan.ts';
import { type Chunk, limitChunk, TableReader } from './table-reader.ts';

/** The stream waits while a chunk is read. */
const LOCK_TIMEOUT_MS = 1000;
const RETRY_MS = 250;
/** A wait for open transactions or for a lock is reported after this time. */
const REPORTED_WAIT_MS = 60_000;
/** A throttled copy can catch up by this much, because an idle stream wakes it only once per second. */
const BURST_MS = 1000;
const NO_ROWS: Chunk = { rows: [], isLast: false, cursor: undefined };

type ReadResult = { readonly ok: true } | { readonly ok: false; readonly reason: string };

interface HeldChunk extends Chunk {
  readonly pending: PendingTable;
  readonly table: CurrentTable;
  readonly format: TableFormat;
  readonly visibility: Visibility;
  readonly origin: Origin;
  readonly watermarkLsn: number;
  /** The rows that are not published yet, by key. Built when a later change of the table arrives. */
  remaining?: Map<string, TextRow>;
}

export class IncrementalSnapshot implements Disposable {
  readonly #context: SessionContext;
  /** The published transactions that were not visible at the last check. */
  readonly #unseen = new Set<number>();
  readonly #reportedOutboxes = new WeakSet<PendingTable>();
  #open: { readonly connection: RowReader; readonly reader: TableReader } | undefined;
  /** The transactions that were open at this `generation` of the plan. No table is read until they end. */
  #barrier: { readonly generation: number; readonly xids: readonly number[] } | undefined;
  #visibility: Visibility | undefined;
  #held: HeldChunk | undefined;
  #sweep: TableSweep | undefined;
  /** True if the last step was the sweep's. It emits no watermark that would wake the stream for the next. */
  #hasSwept = false;
  #wait: { readonly reason: string; readonly sinceMs: number; readonly untilMs: number } | undefined;
  /** When a throttled copy may read its next chunk. */
  #nextChunkMs = -Infinity;

  constructor(context: SessionContext) {
    this.#context = context;
  }

  /** Why the snapshot makes no progress, if it does not. */
  get problem(): string | undefined {
    const wait = this.#wait;
    return wait && wait.untilMs - wait.sinceMs >= REPORTED_WAIT_MS
      ? `The snapshot is waiting. ${wait.reason}`
      : undefined;
  }

  /** True if `step` has work that does not depend on the stream. */
  get canStep(): boolean {
    return this.#hasSwept || this.#canSweep;
  }

  get #canSweep(): boolean {
    return this.#held === undefined && this.#sweep?.canStep === true;
  }

  /** Reads the next chunk, unless one is held. Call it between transactions, with no uncommitted events. */
  async step(): Promise<void> {
    const { plan, database, clock } = this.#context;
    const pending = plan.next;
    // A new request replaces the table's entry in the plan, which discards the work for the earlier one.
    if (this.#held?.pending !== pending) this.#held = undefined;
    if (this.#sweep?.pending !== pending || pending?.repair === 'copying') this.#closeSweep();
    // Only the sweep has the former keys, so a new session must collect them again.
    const hasLostFormerKeys = pending?.repair === 'rekeying' && this.#sweep === undefined;
    if (hasLostFormerKeys) plan.beginRemoval(pending, false);
    this.#hasSwept = this.#canSweep;
    if (this.#hasSwept) return await this.#sweep!.step();
    if (pending === undefined) {
      this.#open?.connection.close();
      this.#unseen.clear();
      this.#open = this.#wait = this.#visibility = undefined;
      return;
    }
    if (this.#held !== undefined || clock.monotonic() < (this.#wait?.untilMs ?? 0)) return;
    if (pending.followsMigration === true && clock.monotonic() < this.#nextChunkMs) return;
    if (this.#open === undefined) {
      const connection = await database.openReader(LOCK_TIMEOUT_MS);
      this.#open = {
        connection,
        reader: new TableReader(connection, (table) => limitChunk(this.#context, table)),
      };
    }
    const result = await this.#read(pending).catch(async (error: unknown): Promise<ReadResult> => {
      if (!(error instanceof TableChangedError)) throw error;
      await this.#open!.connection.end();
      return { ok: false, reason: error.message };
    });
    const now = clock.monotonic();
    this.#wait = result.ok
      ? undefined
      : { reason: result.reason, sinceMs: this.#wait?.sinceMs ?? now, untilMs: now + RETRY_MS };
  }

  /** Called before the events of a change. A truncate has no `change`. */
  beforeChange(format: TableFormat, xid: number, change?: RowChange): void {
    const { table } = format;
    if (this.#sweep?.pending.oid === table.oid && change !== undefined) this.#sweep.onChange(format, change);
    if (this.#context.plan.pending.length > 0 && this.#visibility?.includes(xid) !== true)
      this.#unseen.add(xid);
    const held = this.#held;
    if (held === undefined || held.table.oid !== table.oid || held.visibility.includes(xid)) return;
    // After a truncate or a migration, the held rows cannot be matched with changes, so the chunk is read
    // again. A row that was already published then has two equal or successive read events.
    if (change === undefined || describeColumns(table) !== describeColumns(held.table))
      return void (this.#held = undefined);
    // The change is newer than the chunk. Its row is published first, because the change can lack TOAST
    // values.
    const toKey = (tuple: Tuple): string => held.table.key.map((index) => tuple[index]).join('\0');
    held.remaining ??= new Map(held.rows.map((row) => [toKey(row), row]));
    const key = toKey(change.old ?? change.row!);
    const row = held.remaining.get(key);
    if (row !== undefined) this.#addRows(held, [row]);
    held.remaining.delete(key);
  }

  /** Called between transactions. Publishes the held chunk if the stream has reached its watermark. */
  onPosition(): void {
    const { plan, position, onCopied } = this.#context;
    const held = this.#held;
    invariant(!position.isInTransaction, 'a chunk is published within a transaction');
    plan.reach(position.lsn);
    if (held === undefined || position.lsn < held.watermarkLsn) return;
    this.#held = undefined;
    if (held.pending.needsTruncate === true) return this.#removeEarlierRows(held);
    if (held.pending.repair === 'deleting') return this.#sweep!.onChunk(held);
    this.#addRows(held, held.remaining?.values() ?? held.rows);
    if (held.isLast && held.pending.repair === 'rekeying') this.#sweep!.endCopy();
    else plan.advance(held.pending, held.cursor, held.rows.length);
    onCopied(held.table, held.rows.length, held.isLast);
  }

  [Symbol.dispose](): void {
    this.#closeSweep();
  }

  #closeSweep(): void {
    this.#sweep?.[Symbol.dispose]();
    this.#sweep = undefined;
  }

  #removeEarlierRows({ pending, table, format, origin }: HeldChunk): void {
    const { config, events, position, plan, repairs } = this.#context;
    if (!config.skippedOperations.includes('t')) events.addTruncate(format, origin, position.lsn);
    repairs.onReplaced(table);
    plan.endRemoval(pending);
  }

  #addRows({ format, origin }: Pick<HeldChunk, 'format' | 'origin'>, rows: Iterable<TextRow>): void {
    const { events, position, plan } = this.#context;
    const pending = plan.pending.find(({ oid }) => oid === format.table.oid);
    const read = {
      marker: 'incremental',
      isFirstCopy: pending?.isFirstCopy === true,
      isRepair: pending?.repair !== undefined && pending.isPrecaution !== true,
    } as const;
    for (const row of rows) {
      if (format.hasEvents && pending !== undefined) this.#reportOutbox(pending, format.table);
      this.#sweep?.beforeRow(format, row);
      events.addRead(format, row, origin, position.lsn, read);
    }
  }

  #reportOutbox(pending: PendingTable, table: Table): void {
    if (this.#reportedOutboxes.has(pending)) return;
    this.#reportedOutboxes.add(pending);
    this.#context.repairs.report.onOutboxCopy(table);
  }

  /** Reads a chunk and holds it, unless the table cannot be read yet. */
  async #read(pending: PendingTable): Promise<ReadResult> {
    const { plan, catalog, clock, position } = this.#context;
    const { connection } = this.#open!;
    if (this.#barrier?.generation !== plan.generation)
      this.#barrier = { generation: plan.generation, xids: await catalog.readOpenTransactions() };
    await connection.begin();
    const visibility = (this.#visibility = await connection.readVisibility());
    for (const xid of this.#unseen) if (visibility.includes(xid)) this.#unseen.delete(xid);
    const open = [...this.#barrier.xids, ...this.#unseen].find((xid) => !visibility.includes(xid));
    if (open !== undefined) {
      await connection.end();
      const reason = `The transaction ${open} is still open. Find it in pg_stat_activity or pg_prepared_xacts.`;
      return { ok: false, reason };
    }
    const table = await connection.describeTable(pending.oid);
    if (table === undefined) throw new TableChangedError('A table has been dropped.');
    const origin = {
      xid: null,
      time: wallClockEventTime(clock.now()),
      previousLsn: position.lsn,
    };
    const target = { pending, table, format: this.#context.createFormat(table), visibility, origin };
    this.#context.migrations.observeCopy(target.format);
    const chunk = await this.#readChunk(target);
    await connection.end();
    const watermarkLsn = await catalog.emitWatermark();
    invariant(watermarkLsn >= position.lsn, 'the stream has passed a new watermark');
    if (chunk !== 'copied') this.#held = { ...target, ...chunk, watermarkLsn };
    else {
      if (!target.format.hasEvents) plan.addOverlap({ oid: table.oid, visibility, untilLsn: watermarkLsn });
      plan.advance(pending, undefined);
      await this.#context.commit();
    }
    return { ok: true };
  }

  /** A table without a key has no chunks to hold, and is copied at once. */
  async #readChunk(
    target: Pick<HeldChunk, 'pending' | 'table' | 'format' | 'origin'>,
  ): Promise<Chunk | 'copied'> {
    const { plan, repairs } = this.#context;
    const { pending, table, format } = target;
    if (pending.hasNewKey === true) plan.beginRemoval(pending, !repairs.prefersDeletes(table, 'new-key'));
    if (pending.needsTruncate === true && !repairs.canTruncate(table)) plan.cancelTruncate(pending);
    // An empty chunk makes the truncate event wait for a watermark, so that it follows the changes of the
    // topic's earlier table.
    if (pending.needsTruncate === true) return NO_ROWS;
    if (this.#sweep !== undefined) {
      if (table.key.length === 0) throw new TableChangedError('A table has lost its key.');
      if (pending.repair === 'rekeying') return await this.#readRows(target, pending.cursor);
      // This is the first pass of a repair, which needs only the keys.
      const chunk = await this.#readRows(target, this.#sweep.cursor);
      this.#sweep.onRows(format, chunk.rows);
      return { ...chunk, rows: [] };
    }
    if (pending.repair === 'deleting') {
      if (repairs.beginTable(table)) {
        // Only a repair loads SQLite.
        const { TableSweep } = await import('../repair/table-sweep.ts');
        this.#sweep = new TableSweep(this.#context, pending, format);
        return NO_ROWS;
      }
      plan.endRemoval(pending);
    }
    return await (table.key.length > 0
      ? this.#readRows(target, pending.cursor)
      : this.#copyWithoutKey(target));
  }

  async #readRows(
    { pending, table }: Pick<HeldChunk, 'pending' | 'table'>,
    cursor: PendingTable['cursor'],
  ): Promise<Chunk> {
    const { config, clock } = this.#context;
    const chunk = await this.#open!.reader.readChunk(table, cursor);
    if (pending.followsMigration !== true) return chunk;
    const durationMs = (1000 * chunk.rows.length) / config.configs['migration.copy.rows.per.second'];
    this.#nextChunkMs = Math.max(this.#nextChunkMs, clock.monotonic() - BURST_MS) + durationMs;
    return chunk;
  }

  /** Leaves the last chunk uncommitted, so that a small table is replaced in one Kafka transaction. */
  async #copyWithoutKey(target: Pick<HeldChunk, 'table' | 'format' | 'origin'>): Promise<'copied'> {
    const { events, position, clock, signal, commit, onCopied } = this.#context;
    let isFirst = true;
    for await (const { rows, isLast } of this.#open!.reader.readAll(target.table)) {
      signal.throwIfAborted();
      events.setTime(clock.now());
      if (isFirst && !target.format.hasEvents) events.addTruncate(target.format, target.origin, position.lsn);
      isFirst = false;
      this.#addRows(target, rows);
      if (!isLast) await commit();
      onCopied(target.table, rows.length, isLast);
    }
    return 'copied';
  }
}

function describeColumns({ columns, key }: Table): string {
  return `${key.join()} ${columns.map(({ name, typeOid }) => `${name} ${typeOid}`).join()}`;
}
