// The partition writer of the `postgres` and `debezium-postgres` sinks.
//
// The writer writes the records of one partition exactly once. The transaction that writes the rows also
// advances the partition's offset in the offsets table.
//
//     read tables ─> encode ─> DDL ─> read tables ─> encode ─> begin ─> offset 5000 -> 8000 ─> rows ─> commit
//                        └──────── no DDL needed ──────────────┘          ^ only if it is still 5000
//
// For a replica, these transactions are steps of a longer one, which also stores the offsets. See round/.
//
// Invariants:
// - Rows, their offset and its history become visible together. If two workers briefly own the same
//   partition, only one of them can commit. A transaction with DDL checks and locks the offset too.
// - Rows are encoded for the table definition in the catalog. The transaction commits only if that definition
//   is unchanged.
// - Every attempt encodes the rows again from the pending records.
// - A record is rejected at most once, and is never written afterwards.

import { COPY_HEADER, INSERT_HEADER, NEW_KEY_HEADER } from '@moldau/change-events';
import {
  bisectBatch,
  ConnectorFailure,
  describeSince,
  type DryRun,
  InsertJournal,
  type LostRecords,
  type Ownership,
  type PartitionWriter,
  RecordError,
  type RejectRecord,
  RequestLimit,
  RetriableError,
  type SetAsideTable,
  type SinkContext,
  type SinkRecord,
  type UndoneInserts,
  type WriterStart,
} from '@moldau/connect/toolkit';
import { partitionKey } from '@moldau/primitives';
import { isDeepStrictEqual } from 'node:util';
import type { TopicPartition } from '@moldau/client';
import { DataError } from '@moldau/schemas/data/data-error';
import type { Change } from './changes.ts';
import { DEFAULT_OFFSETS_TABLE } from './common-configs.ts';
import { DefinitionCache } from './definition-cache.ts';
import type { ExactEnums } from './enums/exact-enums.ts';
import {
  findAddedRows,
  hasCascadingDeletes,
  InsertsTable,
  toDelete,
  toInsertedRow,
} from './inserts-table.ts';
import { OffsetRow } from './offset-row.ts';
import { verifyOffsetsTable } from './offsets-table.ts';
import {
  rethrowAsConnectorFailure,
  type PostgresDatabase,
  type Query,
  writeInParts,
} from '../database/postgres-database.ts';
import { enterReplicaMode, findOrderedTables, type TableWrite } from './replica-mode.ts';
import { storeBlockedRows, waitTogether } from './replica/blocked-rows.ts';
import { FollowedTables } from './replica/followed-tables.ts';
import { describeKeylessTable, KeylessEvents, lacksKey } from './replica/keyless-events.ts';
import type { RequiredColumns } from './replica/required-columns.ts';
import type { TypeWarnings } from './replica/type-warnings.ts';
import type { UnsentColumns } from './replica/unsent-columns.ts';
import { dropViolatedConstraint, findViolatedConstraint } from './replica/violated-constraint.ts';
import type { WaitingRowWriter } from './replica/waiting-row-writer.ts';
import type { StoredOffset } from './round/deferred-offsets.ts';
import type { HeldRows } from './round/hot-rows.ts';
import type { RoundTransaction } from './round/round-transaction.ts';
import { ddlStatement, groupRows, type InsertMode, type Row, type RowOptions, TablePlan } from './rows.ts';
import { readTable, requirePrivileges, runDdl } from './table-definition.ts';
import { nameTable } from './table-errors.ts';
import { definitionChangedError, writeGroups } from './write-groups.ts';

export interface WriterOptions extends RowOptions {
  readonly connector: string;
  readonly database: Pick<PostgresDatabase, 'use'>;
  readonly offsetsTable: string;
  readonly mode: InsertMode;
  /** Whether records can delete rows by their key. */
  readonly deletes: boolean;
  /**
   * Converts a record to a row change. Returns undefined for a record that is skipped.
   *
   * @throws RecordError or DataError
   */
  readonly toChange: (record: SinkRecord) => Change | undefined;
  /** Rejects if the truncate of this record cannot be applied. */
  readonly checkTruncate?: (record: SinkRecord) => Promise<void>;
  /** Returns the table of a topic's records. Undefined if the table can depend on their content. */
  readonly tableOf?: (topic: string) => string;
  /**
   * Advice that is appended to the error for a missing table. It explains how to enable table creation.
   * Undefined if table creation is enabled.
   */
  readonly creationHint: string | undefined;
  /** Returns the table of a record that lacks its key. Set it to hold such change events back. */
  readonly findKeylessTable?: ((record: SinkRecord) => string) | undefined;
  readonly unsentColumns?: UnsentColumns | undefined;
}

export interface WriterContext extends Pick<SinkContext<never>, 'clock' | 'countPartitions' | 'logger'> {
  readonly typeWarnings: TypeWarnings;
  readonly required: RequiredColumns | undefined;
  readonly enums: ExactEnums | undefined;
  /** Both are present for a replica. */
  readonly round: RoundTransaction | undefined;
  readonly waiting: WaitingRowWriter | undefined;
  /** The table of each topic's latest records. */
  readonly tables: Map<string, string>;
  /** The table of each writer that holds events without a key. */
  readonly keylessTables: Map<PartitionWriter, SetAsideTable>;
  /** By `partitionKey`. */
  readonly keylessEvents: Map<string, KeylessEvents>;
  /** The offset of the partition that has started last. */
  ownedOffset?: OffsetRow;
}

interface Pending {
  readonly record: SinkRecord;
  readonly change: Change;
}

/** The pending changes, encoded for the current table definitions. */
interface Batch {
  readonly plans: ReadonlyMap<string, TablePlan>;
  readonly rows: readonly { readonly pending: Pending; readonly row: Row }[];
  readonly rejected: Map<Pending, unknown>;
}

/**
 * Maximum number of DDL rounds per batch. One round creates the table. If another session created the table
 * first, the next round adds the missing columns. Further rounds cover other writers.
 */
const MAX_DDL_ROUNDS = 4;

export class PostgresWriter implements PartitionWriter {
  readonly #options: WriterOptions;
  readonly #topic: string;
  readonly #offset: OffsetRow;
  readonly #inserts: InsertsTable;
  readonly #followed: FollowedTables;
  readonly #transactions: WriterOptions['database'];
  /** A record can name its table. The sink builds SQL from the rows of these, so no record may write them. */
  readonly #ownTables: ReadonlySet<string>;
  readonly #context: WriterContext;
  readonly #keyless: KeylessEvents;
  #isFirstBatch = true;
  readonly #journal: InsertJournal;
  readonly #countPartitions: () => Promise<number>;
  readonly #definitions = new DefinitionCache();
  readonly #limit = new RequestLimit();
  #start: WriterStart | undefined;
  #position = 0;
  #next = 0;
  #pending: readonly Pending[] = [];
  #dirty = false;
  #reject: RejectRecord = () => {};
  #flushDeadLetters: () => Promise<void> = () => Promise.resolve();

  constructor(options: WriterOptions, partition: TopicPartition, context: WriterContext) {
    const { clock, countPartitions, logger } = context;
    this.#options = options;
    this.#topic = partition.topic;
    this.#offset = new OffsetRow(
      { name: options.offsetsTable, connector: options.connector, logger },
      partition,
      context.round,
    );
    this.#inserts = new InsertsTable(options.offsetsTable, options.connector, partition);
    this.#followed = new FollowedTables({ ...options, logger });
    this.#ownTables = new Set(
      [options.offsetsTable, DEFAULT_OFFSETS_TABLE]
        .map(unqualified)
        .flatMap((name) => [name, `${name}_inserts`, `${name}_shapes`, `${name}_waiting`]),
    );
    this.#context = context;
    const keyless = context.keylessEvents;
    this.#keyless = keyless.get(partitionKey(partition)) ?? new KeylessEvents();
    keyless.set(partitionKey(partition), this.#keyless);
    this.#transactions = context.round ?? options.database;
    this.#countPartitions = () => countPartitions(partition.topic);
    this.#journal = new InsertJournal({ clock, countPartitions: this.#countPartitions });
  }

  async open(ownership: Ownership | undefined): Promise<this> {
    const { database, unsentColumns } = this.#options;
    await database.use((query) => this.#offset.open(query, ownership)).catch(rethrowAsConnectorFailure);
    if (unsentColumns !== undefined) {
      const load = (query: Query): Promise<void> => unsentColumns.load(query, this.#topic);
      await (this.#context.round?.read(load) ?? database.use(load)).catch(rethrowAsConnectorFailure);
    }
    this.#position = this.#offset.stored.next;
    return this;
  }

  get position(): number {
    return this.#position;
  }

  get history(): string | undefined {
    return this.#offset.stored.history;
  }

  start(start: WriterStart): void {
    this.#start = start;
    this.#position = start.position;
    // The partition's previous writer can have left work.
    this.#context.waiting?.wake();
    if (this.#context.ownedOffset === undefined) this.#context.required?.wake();
    this.#context.ownedOffset = this.#offset;
  }

  async undoInserts(lost: LostRecords): Promise<UndoneInserts | undefined> {
    const { baseVersion, history } = this.#start!;
    const stored = { next: this.#position, history: history(this.#position) };
    const undo = async (query: Query): Promise<UndoneInserts | undefined> => {
      if (!(await this.#inserts.exists(query))) return undefined;
      await query('begin; set constraints all immediate');
      if (!(await this.#offset.advance(query, stored)))
        throw new RetriableError('Another worker has deleted the rows of the lost records.');
      const undone = await this.#journal.undo(this.#inserts.store(query), {
        lost,
        baseVersion,
        deleteRows: (rows) => this.#deleteRows(query, rows.map(toDelete)),
      });
      await query('commit');
      this.#offset.onCommitted(stored);
      this.#context.required?.wake();
      return undone;
    };
    return await this.#transactions.use(undo).catch(rethrowAsConnectorFailure);
  }

  /** Returns the number of rows that it could not delete. */
  async #deleteRows(query: Query, deletes: readonly Row[]): Promise<number> {
    let keptRows = 0;
    await this.#context.waiting?.rows.takeByKey(query, deletes);
    for (const [table, rows] of Map.groupBy(deletes, (row) => row.table)) {
      const existing = await readTable(query, table);
      if (existing === undefined) continue;
      const hasKeys = rows.every(({ columns }) => columns.every((name) => existing.columns.has(name)));
      if (!hasKeys || (await hasCascadingDeletes(query, table))) {
        keptRows += rows.length;
        continue;
      }
      const plans = new Map([[table, new TablePlan(existing, this.#options)]]);
      await bisectBatch(
        rows.toReversed(),
        (part) => writeGroups(query, groupRows(part, new Set()), plans, this.#options.mode),
        () => keptRows++,
      );
    }
    return keptRows;
  }

  async put(
    batch: readonly SinkRecord[],
    next: number,
    reject: RejectRecord,
    flushDeadLetters: () => Promise<void>,
  ): Promise<void> {
    const records = await this.#withoutKeyless(batch, next);
    if (this.#keyless.held !== undefined) return;
    this.#reject = reject;
    this.#flushDeadLetters = flushDeadLetters;
    this.#next = next;
    this.#dirty = records.length > 0;
    this.#pending = records.flatMap((record) => {
      try {
        const change = this.#options.toChange(record);
        if (change === undefined) return [];
        if (this.#ownTables.has(unqualified(change.table)))
          throw new RecordError(`The table ${change.table} holds the sink's own state. Use another table.`);
        return [{ record, change }];
      } catch (error) {
        reject(record, requireRecordError(error));
        return [];
      }
    });
    const names = new Set(this.#pending.map(({ change }) => change.table));
    if (names.size > 0) this.#context.tables.set(this.#topic, [...names].join(', '));
    const truncate = this.#pending.find(({ change }) => change.action === 'truncate');
    if (truncate !== undefined) await this.#options.checkTruncate?.(truncate.record);
  }

  async #withoutKeyless(batch: readonly SinkRecord[], next: number): Promise<readonly SinkRecord[]> {
    const { findKeylessTable } = this.#options;
    if (findKeylessTable === undefined) return batch;
    if (this.#isFirstBatch) this.#keyless.resume(this.#offset.stored.next, batch[0]?.offset ?? next);
    this.#isFirstBatch = false;
    // This partition has written nothing to truncate, and the others can already have rows of the copy.
    const skipsTruncate = async () => this.#offset.stored.next === 0 && (await this.#countPartitions()) > 1;
    const records = await this.#keyless.select(batch, skipsTruncate);
    const { keylessTables, logger } = this.#context;
    if (this.#keyless.held === undefined) keylessTables.delete(this);
    else if (!keylessTables.has(this)) {
      const table = findKeylessTable(this.#keyless.held);
      const reason = `${describeKeylessTable(table)} ${describeSince(this.#keyless.held.timestamp)}`;
      keylessTables.set(this, { name: table, reason });
      logger.warn({ event: 'sink.table_set_aside', table, reason }, 'a table cannot continue');
    }
    return records;
  }

  async flush(_force: boolean, onProgress?: (written: number) => void): Promise<number> {
    this.#offset.checkCommitted();
    if (this.#dirty) {
      const write = async (query: Query): Promise<void> => {
        const batch = await this.#prepare(query);
        await this.#commit(query, batch, onProgress);
        const replica = this.#options.isReplica ? batch.rows.at(-1)?.row.table : undefined;
        this.#offset.onCommitted(this.#nextOffset(), replica);
      };
      await this.#transactions
        .use(write)
        .catch(rethrowAsConnectorFailure)
        .catch((error: unknown) => Promise.reject(nameTable(error, this.#context.tables.get(this.#topic))));
      this.#position = this.#next;
      await this.discard();
    }
    return this.#offset.checkCommitted() ? Math.max(this.#next, this.#position) : 0;
  }

  async probe(records: readonly SinkRecord[], next: number, reject: RejectRecord): Promise<'repeatable'> {
    const rollback = new Error('A probe ends before its commit.');
    await this.put(records, next, reject, () => Promise.reject(rollback));
    await this.flush(true).catch((error: unknown) => {
      if (error !== rollback) throw error;
    });
    return 'repeatable';
  }

  discard(): Promise<void> {
    this.#context.keylessTables.delete(this);
    this.#pending = [];
    this.#dirty = false;
    return Promise.resolve();
  }

  /**
   * Checks the tables and the user's privileges, and encodes the sample records. Changes nothing.
   *
   * @throws ConnectorFailure
   */
  async verify({ topics, records, reject }: DryRun): Promise<void> {
    const { database, offsetsTable, tableOf, creationHint, mode } = this.#options;
    // A table without a key is set aside later, and must not hide the samples of the others.
    const samples = records.filter(
      (record) => this.#options.findKeylessTable === undefined || !lacksKey(record),
    );
    await this.put(samples, 0, reject, () => Promise.resolve());
    await database.use(async (query) => {
      await verifyOffsetsTable(query, offsetsTable);
      const { plans, rejected } = await this.#encode(query, this.#pending);
      for (const [{ record }, reason] of rejected) reject(record, reason);
      const needed = mode === 'upsert' ? ['insert', 'update'] : [mode];
      for (const table of new Set([...plans.keys(), ...(tableOf === undefined ? [] : topics.map(tableOf))]))
        await requirePrivileges(query, table, needed, creationHint);
    });
  }

  /**
   * Creates missing tables and columns in separate transactions, and repeats until the catalog has all of
   * them. Returns the encoded batch.
   */
  async #prepare(query: Query): Promise<Batch> {
    if (this.#options.followsSource)
      await this.#followed.follow(
        query,
        this.#pending.map(({ change }) => change),
        this.#context.round!,
      );
    const ddlErrors = new Map<Pending, unknown>();
    for (let round = 0; ; round++) {
      const batch = await this.#encode(
        query,
        this.#pending.filter((item) => !ddlErrors.has(item)),
      );
      for (const [pending, error] of ddlErrors) batch.rejected.set(pending, error);
      for (const [table, { existing }] of batch.plans)
        if (this.#options.isReplica && existing === undefined)
          await this.#offset.checkNotDropped(query, table);
      const incomplete = [...batch.plans].find(
        ([table, plan]) => plan.declared.statements.size > 0 || ddlStatement(table, plan) !== undefined,
      );
      if (incomplete === undefined) return batch;
      if (round === MAX_DDL_ROUNDS)
        throw new ConnectorFailure(
          `The table ${incomplete[0]} or some of its columns are still missing after they were created. Check for event triggers and for a type of that name, and check the search path.`,
        );
      // A single record can make a DDL statement exceed a limit, for example if its key has more than 32
      // fields. Bisect the batch to find and reject that record.
      await bisectBatch(
        batch.rows.map(({ pending }) => pending),
        async (part) => {
          const { plans } = part.length === batch.rows.length ? batch : await this.#encode(query, part);
          for (const [table, plan] of plans) await this.#alter(query, table, plan);
        },
        (pending, error) => ddlErrors.set(pending, error),
      );
    }
  }

  async #alter(query: Query, table: string, plan: TablePlan): Promise<void> {
    const { round } = this.#context;
    const { statements } = plan.declared;
    if (statements.size > 0) await round?.defineTypes(query, statements);
    const ddl = [...(round === undefined ? statements : []), ddlStatement(table, plan) ?? []].flat();
    if (ddl.length === 0) return;
    await query('begin');
    await this.#offset.lock(query, this.#nextOffset());
    try {
      await runDdl(query, ddl.join('; '));
    } finally {
      // After an error, the commit is a rollback.
      await query('commit');
    }
  }

  /** @throws RetriableError after it has dropped a check that a row of the source violates */
  async #dropViolatedCheck(query: Query, { rejected }: Batch): Promise<void> {
    for (const [{ change }, error] of rejected) {
      if ((change.event && (await findViolatedConstraint(query, change.table, error)))?.kind !== 'check')
        continue;
      await query('rollback');
      await query('begin');
      await dropViolatedConstraint(query, change.table, error, this.#context.logger);
      throw definitionChangedError(change.table);
    }
  }

  async #describeWrites({ rows, plans }: Batch): Promise<TableWrite[]> {
    const writes: TableWrite[] = [];
    for (const [table, { existing }] of plans) {
      if (!this.#options.isReplica || existing?.hasSideEffects !== true) continue;
      const deletes = rows.filter(
        ({ row }) => row.table === table && (row.action === 'delete' || row.action === 'truncate'),
      );
      if (deletes.length === 0) writes.push({ table, deletes: 'none' });
      else {
        const changesKeys = deletes.some(({ pending }) => pending.record.headers.has(NEW_KEY_HEADER));
        const isOrdered = !changesKeys && (await this.#countPartitions()) === 1;
        writes.push({ table, deletes: isOrdered ? 'ordered' : 'unordered' });
      }
    }
    return writes;
  }

  async #encode(query: Query, changes: readonly Pending[]): Promise<Batch> {
    const { creationHint } = this.#options;
    const plans = new Map<string, TablePlan>();
    const rows: Batch['rows'][number][] = [];
    const rejected = new Map<Pending, unknown>();
    for (const pending of changes) {
      const change = this.#followed.fit(pending.change);
      if (change === undefined) continue;
      const { table, action } = change;
      let plan = plans.get(table);
      if (plan === undefined) {
        plan = new TablePlan(await this.#definitions.read(query, table), this.#options);
        if (plan.existing === undefined && creationHint !== undefined)
          throw new ConnectorFailure(`The table ${table} does not exist. ${creationHint}`);
        plans.set(table, plan);
      }
      // Skip a delete or truncate if the table does not exist. There are no rows to remove, and the change
      // lacks the columns needed to create the table.
      if (action !== 'write' && plan.existing === undefined) continue;
      const types = this.#followed.getTypes(table) ?? change.types;
      if (types !== undefined && plan.mayAdd) await plan.declared.prepare(query, change, types, plan.added);
      try {
        rows.push({ pending, row: plan.encode(change) });
      } catch (error) {
        rejected.set(pending, requireRecordError(error));
      }
    }
    return { plans, rows, rejected };
  }

  /** The history changes with each rejection. */
  #nextOffset(): StoredOffset {
    return { next: this.#next, history: this.#start?.history(this.#next) };
  }

  async #commit(query: Query, batch: Batch, onProgress?: (written: number) => void): Promise<void> {
    const inserts = undoesInserts(this.#options) ? await findInserts(query, batch) : [];
    if (inserts.length > 0) await this.#inserts.create(query);
    const writes = await this.#describeWrites(batch);
    // A deferred constraint would fail at commit, where the record that violates it cannot be identified.
    await query('begin; set constraints all immediate');
    if (!(await this.#offset.advance(query, this.#nextOffset()))) return;
    await this.#followed.deleteStaleRows(
      query,
      this.#pending.map(({ change }) => change),
    );
    await enterReplicaMode(query, writes);
    const { hasWaitingRows, held } = await this.#writeRows(query, batch, writes, onProgress);
    // An operator has deleted the offset, so the journal can be from another log.
    if (undoesInserts(this.#options) && this.history === undefined) await this.#inserts.clear(query);
    await this.#journal.add(
      this.#inserts.store(query),
      this.#start?.baseVersion ?? 0n,
      inserts
        .filter(({ pending }) => !batch.rejected.has(pending))
        .map(({ pending, row }) => toInsertedRow(pending.record.offset, row)),
    );
    // The writes now hold table locks, so a table definition that is unchanged here cannot change before the
    // commit.
    for (const [table, { existing }] of batch.plans)
      if (!isDeepStrictEqual(await this.#definitions.read(query, table), existing))
        throw definitionChangedError(table);
    await this.#followed.finishKeyChanges(query);
    for (const pending of this.#pending)
      if (batch.rejected.has(pending)) this.#reject(pending.record, batch.rejected.get(pending));
    this.#pending = this.#pending.filter((pending) => !batch.rejected.has(pending));
    await this.#flushDeadLetters();
    if (batch.rejected.size > 0) await this.#offset.replaceHistory(query, this.#nextOffset().history);
    const onCommitted = await this.#options.unsentColumns?.observe(
      query,
      this.#topic,
      this.#pending,
      batch.plans,
    );
    await query('commit');
    held?.keep();
    const { round, waiting } = this.#context;
    if (round === undefined) onCommitted?.();
    else if (onCommitted !== undefined) round.onCommit(onCommitted);
    if (hasWaitingRows)
      round!.addFinalStep('waiting rows', (isComplete) => waiting!.settle(round!, isComplete));
    this.#context.typeWarnings.observe(batch.plans);
    this.#context.required?.observe(batch.plans);
    const reloads = this.#pending.some(
      ({ change }) => change.action === 'truncate' || change.event?.isCopy === true,
    );
    this.#context.enums?.observe(round!, batch.plans, reloads);
    // The delete of a former key has no plan, but can remove the last null of a column too.
    for (const { change } of this.#pending)
      if (!batch.plans.has(change.table)) this.#context.required?.wake(change.table);
  }

  async #writeRows(
    query: Query,
    batch: Batch,
    writes: readonly TableWrite[],
    onProgress?: (written: number) => void,
  ): Promise<{ readonly hasWaitingRows: boolean; readonly held?: HeldRows | undefined }> {
    const waiting = this.#context.waiting?.rows;
    const toRows = (part: Batch['rows']): Row[] => part.map(({ row }) => row);
    const taken = (await waiting?.take(query, toRows(batch.rows))) ?? [];
    const orderedTables = await findOrderedTables(query, batch.plans);
    const write = (rows: Batch['rows']): Promise<void> =>
      bisectBatch(
        rows,
        (part) =>
          writeGroups(query, groupRows(toRows(part), orderedTables), batch.plans, this.#options.mode).catch(
            (error: unknown) => {
              if (waiting === undefined || !waitTogether(toRows(part), error)) throw error;
              for (const { pending } of part) batch.rejected.set(pending, error);
            },
          ),
        ({ pending, row }, error) => batch.rejected.set(pending, nameTable(error, row.table)),
      );
    const hotRows = this.#options.mode === 'upsert' ? this.#context.round?.hotRows : undefined;
    const held = await hotRows?.hold(query, toRows(batch.rows), batch.plans, orderedTables);
    const due = batch.rows.filter(({ row }) => held?.rows.has(row) !== true);
    await writeInParts(due, this.#limit, write, onProgress);
    if (this.#options.followsSource) await this.#dropViolatedCheck(query, batch);
    if (waiting === undefined) return { hasWaitingRows: false };
    const nowMs = this.#context.clock.now();
    return { hasWaitingRows: await storeBlockedRows(batch, { query, waiting, taken, writes, nowMs }), held };
  }
}

/** With the mode `update`, no later record would insert a deleted row again. */
export function undoesInserts({ deletes, mode }: WriterOptions): boolean {
  return deletes && mode !== 'update';
}

/** Returns the marked inserts, and the copies that add a row. Call it outside of a transaction. */
async function findInserts(query: Query, { rows, plans }: Batch): Promise<Batch['rows']> {
  const isCopy = ({ pending }: Batch['rows'][number]): boolean => pending.record.headers.has(COPY_HEADER);
  const writes = rows.filter(({ row }) => row.action === 'write' && row.keyCount > 0);
  // Only the first write of a key can add its row.
  const copies = writes.some(isCopy)
    ? Map.groupBy(writes, ({ row }) => row.identity)
        .values()
        .map(([first]) => first!)
        .filter(isCopy)
        .map(({ row }) => row)
    : [];
  const added = await findAddedRows(query, copies, (table) => plans.get(table)!.existing!);
  return writes.filter(({ pending, row }) => added.has(row) || pending.record.headers.has(INSERT_HEADER));
}

/** Returns `error` if a record caused it, and rethrows it otherwise. */
function requireRecordError(error: unknown): Error {
  if (error instanceof RecordError || error instanceof DataError) return error;
  throw error;
}

function unqualified(table: string): string {
  return table.slice(table.lastIndexOf('.') + 1);
}
