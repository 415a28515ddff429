// Publishes the first events of an outbox table that is newer than the source. The stream lacks what was
// written before the table entered the publication, and the table lacks the order and the deleted rows. The
// events therefore come from a SlotCopy, at each check, until the stream is known to have all later ones.
//
//     WAL       check ── CREATE TABLE ── ALTER PUBLICATION ── its concurrent transactions end ── check ──>
//     events    └───────────────────────────── from the copy ───────────────────────────────────────┴ stream
//
// Invariants:
// - The inserts of a transaction under one table name come from the copy or from the stream, never from both.
// - The state is stored with the position, and the slot is not confirmed beyond what the copy can need.
// - Unless the copy has had the table's creation and everything since, the gap is reported.

import { OUTBOX_TABLE } from '@moldau/client/outbox-message';
import {
  asSentence,
  ConnectorFailure,
  errorMessage,
  RetriableError,
  type SourceOffset,
} from '@moldau/connect/toolkit';
import { invariant } from '@moldau/primitives';
import { qualify, type TableName } from '../capture-config.ts';
import { wallClockEventTime } from '../events/event-writer.ts';
import type { TableFormat } from '../events/table-format.ts';
import { stateOf } from '../server/connection.ts';
import type { CopiedSlot } from '../server/database.ts';
import type { Relation } from '../server/pgoutput.ts';
import type { PublicationState } from '../server/publication.ts';
import type { WalEntry, WantedTable } from '../server/slot-copy.ts';
import type { SessionContext } from '../session-context.ts';

/** How long the slot keeps the WAL for a table that cannot be added to the publication yet. */
const MAX_HOLD_MS = 10 * 60_000;
const MAX_STREAMED_NAMES = 1000;
/** The SQLSTATEs of a lost connection and of a shutdown. */
const INTERRUPTED = /^(?:08|57P)/;

type IdentifiedTable = TableName & { readonly oid: number };

interface NewTable extends WantedTable {
  /** True for a partition of an outbox whose other partitions the stream delivers meanwhile. */
  readonly hasStreamedSiblings: boolean;
  isCreationSeen: boolean;
  /** The number of its inserts after `fromLsn` that are among the events. */
  published: number;
}

interface StoredOutboxes {
  readonly fromLsn: number;
  readonly tables: readonly NewTable[];
  readonly streamed: readonly string[];
}

/** The stream can lack the earlier inserts of the transactions that were open when a table was published. */
type Barrier =
  | { readonly state: 'unknown' }
  | { readonly state: 'open'; readonly xids: readonly number[] }
  | { readonly state: 'ended'; readonly lsn: number };

export interface NewOutboxesOptions {
  readonly hasEventRouter: boolean;
  /** The stored position, unless the source starts afresh. */
  readonly stored: SourceOffset | undefined;
}

export class NewOutboxes {
  readonly #context: SessionContext;
  readonly #hasEventRouter: boolean;
  /** The tables whose events come from the copy, by qualified name. */
  readonly #tables = new Map<string, NewTable>();
  readonly #formats = new WeakMap<Relation, TableFormat>();
  /** The names that the plan does not know yet, and whose events come from the stream. */
  #streamed: string[] = [];
  /** The events of `#tables` are complete up to this position. */
  #fromLsn = 0;
  /** Every table that was created before this position has been noticed. */
  #checked: { readonly lsn: number; readonly atMs: number };
  #barrier: Barrier = { state: 'unknown' };
  #copy: CopiedSlot | undefined;

  /** @throws ConnectorFailure if the stored state is malformed */
  constructor(context: SessionContext, { hasEventRouter, stored }: NewOutboxesOptions) {
    this.#context = context;
    this.#hasEventRouter = hasEventRouter;
    this.#checked = { lsn: 0, atMs: context.clock.monotonic() };
    const text = stored?.['moldau_outboxes'];
    if (typeof text !== 'string') return;
    try {
      const { fromLsn, tables, streamed } = JSON.parse(text) as StoredOutboxes;
      this.#fromLsn = fromLsn;
      this.#streamed = [...streamed];
      for (const table of tables)
        if (context.repairs.hasEvents(table)) this.#tables.set(qualify(table), table);
    } catch (cause) {
      throw new ConnectorFailure('The stored state of the outbox is malformed. Reset the offsets.', {
        cause,
      });
    }
  }

  /** The position up to which the slot may be confirmed, once the current state has been committed. */
  get confirmableLsn(): number {
    if (!this.#hasEventRouter) return this.#context.position.lsn;
    return this.#tables.size === 0 ? this.#checked.lsn : Math.min(this.#checked.lsn, this.#fromLsn);
  }

  /** Returns whether the stream must skip the table's changes. */
  has(table: TableName): boolean {
    return this.#tables.size > 0 && this.#tables.has(qualify(table));
  }

  /** Decides from where an outbox table's events come. Call it before the stream publishes the first one. */
  async observe(table: IdentifiedTable): Promise<void> {
    const { plan } = this.#context;
    const { oid, schema, name } = table;
    if (!plan.isNew(table) || this.has(table) || this.#streamed.includes(qualify(table))) return;
    const inclusion = await this.#context.catalog.readInclusion(oid);
    if (inclusion?.isListed !== true || inclusion.isInherited) return this.#leaveToStream([qualify(table)]);
    const isFirst = this.#tables.size === 0;
    this.#tables.set(qualify(table), {
      oid,
      schema,
      name,
      creationXid: inclusion.creationXid,
      hasStreamedSiblings: inclusion.siblings.some((each) => plan.knows(each) && !this.#tables.has(each)),
      isCreationSeen: false,
      published: 0,
    });
    this.#barrier = { state: 'unknown' };
    if (!isFirst) return;
    const copy = await this.#openCopy();
    if (copy !== undefined) this.#fromLsn = Math.max(copy.startLsn, this.#checked.lsn);
  }

  /** Applies a check of the tables, and reports the gaps that remain. Call it before `plan.update`. */
  async update(publication: PublicationState): Promise<void> {
    const { plan, repairs, config, position, clock } = this.#context;
    if (this.#tables.size > 0 && this.#copy === undefined) await this.#resume();
    for (const table of plan.findUnstreamed(publication)) {
      if (!repairs.hasEvents(table)) continue;
      // The default outbox is published from its creation.
      if (qualify(table) === OUTBOX_TABLE && !plan.knows(OUTBOX_TABLE)) continue;
      if (config.roleOf(table) === 'data') await this.observe(table);
      if (!plan.isNew(table) || !(this.has(table) || (await this.#isStreamedPartition(table))))
        repairs.onUnstreamed([table]);
    }
    if (!this.#hasEventRouter) return;
    this.#streamed = this.#streamed.filter((name) => !plan.knows(name));
    const listed = publication.captured.filter((table) => table.entry !== 0 && repairs.hasEvents(table));
    const oids = listed.map(({ oid }) => oid);
    await this.#context.catalog.includeFuturePartitions(publication, oids);
    const isComplete = publication.problems.length === 0 && publication.addable.length === 0;
    if (isComplete || clock.monotonic() - this.#checked.atMs >= MAX_HOLD_MS)
      this.#checked = { lsn: position.lsn, atMs: clock.monotonic() };
  }

  /** Commits the events up to the position. Call it after a check, with no uncommitted events. */
  async catchUp(): Promise<void> {
    if (this.#copy === undefined) return;
    const { position, repairs, commit, signal } = this.#context;
    invariant(!position.isInTransaction, 'a new outbox is read within a transaction of the stream');
    const tables = [...this.#tables.values()];
    const progress = new Map(tables.map((table) => [table.oid, { table, inserts: 0 }]));
    const batches = this.#copy.read(tables, this.#fromLsn, position.lsn);
    for (;;) {
      const batch = await batches.next().catch((error: unknown) => this.#onCopyFailed(error));
      if (batch === undefined || signal.aborted) return await commit();
      if (batch.done === true) break;
      for (const entry of batch.value) {
        const current = progress.get(entry.oid)!;
        if (entry.kind === 'creation') current.table.isCreationSeen = true;
        else if (++current.inserts > current.table.published) await this.#addEvent(current.table, entry);
      }
      await commit();
    }
    this.#fromLsn = Math.max(this.#fromLsn, position.lsn);
    for (const table of tables) {
      if (table.hasStreamedSiblings && table.published > 0) repairs.report.onLateEvents(table);
      table.published = 0;
    }
    if (await this.#hasPassedBarrier()) {
      repairs.onUnstreamed(tables.filter(({ isCreationSeen }) => !isCreationSeen));
      this.#closeCopy();
    }
    await commit();
  }

  /** Returns the fields to store with the position. */
  toOffset(): SourceOffset {
    if (this.#tables.size === 0 && this.#streamed.length === 0) return {};
    const state = { fromLsn: this.#fromLsn, tables: [...this.#tables.values()], streamed: this.#streamed };
    return { moldau_outboxes: JSON.stringify(state satisfies StoredOutboxes) };
  }

  async #addEvent(
    table: NewTable,
    { relation, xid, oid, lsn, row }: Extract<WalEntry, { kind: 'insert' }>,
  ): Promise<void> {
    const { events, clock, createFormat } = this.#context;
    const format =
      this.#formats.get(relation) ?? createFormat(await this.#context.catalog.describeRelation(relation, []));
    this.#formats.set(relation, format);
    const origin = { xid, time: wallClockEventTime(clock.now()), previousLsn: this.#fromLsn };
    events.setTime(clock.now());
    events.addChange(format, { kind: 'insert', oid, lsn, old: undefined, row }, origin, false);
    table.published++;
  }

  async #isStreamedPartition({ oid }: IdentifiedTable): Promise<boolean> {
    const { plan } = this.#context;
    const inclusion = await this.#context.catalog.readInclusion(oid);
    return inclusion?.isInherited === true && inclusion.siblings.some((name) => plan.knows(name));
  }

  async #hasPassedBarrier(): Promise<boolean> {
    const barrier = this.#barrier;
    if (barrier.state === 'ended') return this.#context.position.lsn >= barrier.lsn;
    const open = await this.#context.catalog.readOpenTransactions();
    const xids = barrier.state === 'open' ? open.filter((xid) => barrier.xids.includes(xid)) : open;
    this.#barrier =
      xids.length > 0
        ? { state: 'open', xids }
        : { state: 'ended', lsn: await this.#context.catalog.emitWatermark() };
    return false;
  }

  async #resume(): Promise<void> {
    const copy = await this.#openCopy();
    if (copy !== undefined && copy.startLsn > this.#fromLsn) this.#giveUp('The slot no longer has them.');
  }

  async #openCopy(): Promise<CopiedSlot | undefined> {
    this.#copy = await this.#context.database.copySlot().catch((error: unknown) => this.#onCopyFailed(error));
    return this.#copy;
  }

  /** The next session continues after an interruption. Any other failure must not stop the source. */
  #onCopyFailed(error: unknown): undefined {
    const state = stateOf(error);
    if (state === undefined ? !(error instanceof ConnectorFailure) : INTERRUPTED.test(state))
      throw new RetriableError(errorMessage(error), { cause: error });
    this.#giveUp(
      `The source could not read them from a copy of its slot. ${asSentence(errorMessage(error))}`,
    );
  }

  #giveUp(cause: string): void {
    this.#context.repairs.onUnstreamed([...this.#tables.values()], cause);
    this.#closeCopy();
  }

  #closeCopy(): void {
    this.#leaveToStream([...this.#tables.keys()]);
    this.#tables.clear();
    this.#copy?.close();
    this.#copy = undefined;
  }

  #leaveToStream(names: readonly string[]): void {
    this.#streamed = [...this.#streamed, ...names].slice(-MAX_STREAMED_NAMES);
  }
}
