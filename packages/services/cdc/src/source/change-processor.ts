// Applies the messages of the replication stream: it tracks the position, and adds the events of each change.
//
// Most changes become one event. These are the exceptions, in the order in which they are checked:
//
//     a previous session has published it      PostgreSQL sends a split transaction again from its start
//     a copy of its table includes it          see `Overlap` in snapshot-plan.ts
//     its outbox is new                        see new-outboxes.ts
//     its table is set aside                   see set-aside-tables.ts
//
// It returns a promise only if it must look up a table's definition, a TOAST value or a schema id. A change
// that must follow deletes makes it busy instead (see row-removal.ts).
//
// Invariants:
// - Every change is counted before it is filtered, so a position stays valid when the config changes.
// - A change that was published before the restart adds no event.

import {
  lacksId,
  OUTBOX_FUNCTION,
  OUTBOX_PREFIX,
  parseOutboxMessage,
  toPublishedRecord,
} from '@moldau/client/outbox-message';
import { ConnectorFailure, RetriableError } from '@moldau/connect/toolkit';
import { invariant } from '@moldau/primitives';
import { getField, isPlainObject } from '@moldau/schemas/data/schema';
import { MAX_MESSAGE_BYTES } from '../database/bounded-client.ts';
import { CLUSTER_MESSAGE_PREFIX } from '../database/cluster-database.ts';
import { matches, qualify } from './capture-config.ts';
import { type Origin, toEventTime, wallClockEventTime } from './events/event-writer.ts';
import type { TableFormat } from './events/table-format.ts';
import type { NewOutboxes } from './outbox/new-outboxes.ts';
import type { OutboxSchemas } from './outbox/outbox-schemas.ts';
import type { RawEvent } from './outbox/rejected-events.ts';
import { compilePatterns } from './postgres-source-configs.ts';
import { type RemovalSteps, RowRemoval } from './repair/row-removal.ts';
import type { Table } from './server/catalog.ts';
import { WATERMARK_PREFIX } from './server/database.ts';
import type {
  Change,
  LogicalMessage,
  Message,
  OversizedChange,
  Relation,
  RowChange,
} from './server/pgoutput.ts';
import type { IncrementalSnapshot } from './snapshot/incremental-snapshot.ts';
import type { SessionContext } from './session-context.ts';
import { TableFailure } from './table-failure.ts';
import { ToastReader } from './toast-reader.ts';

const MAX_TABLES = 50_000;
const MAX_SIGNAL_CHARS = 10_000;
const TOO_LARGE = `exceeds the limit of ${MAX_MESSAGE_BYTES / 2 ** 20} MiB`;
const UNAUTHORIZED =
  'The event is a logical message, which any user of the database can have written. ' +
  `Let the application upgrade @moldau/client, or call ${OUTBOX_FUNCTION}().`;
/** A signal's pattern has at most two wildcards. Any other repetition could take exponential time. */
const SIGNAL_PATTERN = /^[^*+?{|]*(?:(?<=\.)\*[^*+?{|]*){0,2}$/;

type StreamedTable =
  | { readonly role: 'data'; readonly format: TableFormat; readonly observe: (change: RowChange) => void }
  | { readonly role: 'outbox' | 'signal' | undefined; readonly relation: Relation };

type Transaction = Origin & { readonly xid: number };

export class ChangeProcessor implements AsyncDisposable {
  /** The number of changes of the current database transaction so far, including the removed rows. */
  changes = 0;
  readonly #context: SessionContext;
  readonly #snapshot: IncrementalSnapshot;
  readonly #toast: ToastReader;
  readonly #outboxSchemas: OutboxSchemas;
  readonly #newOutboxes: NewOutboxes;
  /** The OIDs of the outbox tables that have had no change since their relation message. */
  readonly #unobserved = new Set<number>();
  readonly #tables = new Map<number, StreamedTable>();
  /** The OIDs of the other tables that have had no change since their relation message. */
  readonly #unchanged = new Set<number>();
  readonly #removal: RowRemoval;
  /** A change that is not counted yet, and the deletes that precede it. */
  #waiting: { readonly change: Change; readonly removals: RemovalSteps[] } | undefined;
  #transaction: Transaction | undefined;
  /** The OID of the latest relation message, until the next change. */
  #describedOid: number | undefined;

  constructor(
    context: SessionContext,
    snapshot: IncrementalSnapshot,
    outbox: { readonly schemas: OutboxSchemas; readonly newTables: NewOutboxes },
  ) {
    this.#outboxSchemas = outbox.schemas;
    this.#newOutboxes = outbox.newTables;
    this.#context = context;
    this.#snapshot = snapshot;
    this.#toast = new ToastReader(context);
    this.#removal = new RowRemoval(context);
  }

  /** True if the next message must wait. Send the events, and call `resume`. */
  get isBusy(): boolean {
    return this.#waiting !== undefined;
  }

  /** @throws ConnectorFailure or RetriableError */
  async resume(): Promise<void> {
    const { change, removals } = this.#waiting!;
    const step = await removals[0]!.next();
    if (step.done === true) removals.shift();
    else this.changes += step.value;
    if (removals.length > 0) return;
    this.#waiting = undefined;
    await this.#admit(change);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#waiting?.removals[0]?.return();
  }

  /** @throws ConnectorFailure or RetriableError */
  apply(message: Message): Promise<void> | void {
    const { position, events, config } = this.#context;
    invariant(!this.isBusy, 'a message overtakes a change that waits for its deletes');
    switch (message.kind) {
      case 'relation':
        return this.#describe(message.relation);
      case 'begin': {
        if (this.#transaction !== undefined)
          throw new ConnectorFailure('The replication stream begins a transaction within another.');
        const { xid, commitMicros } = message;
        const counts = config.configs['provide.transaction.metadata'] && {
          counts: new Map<string, number>(),
        };
        this.#transaction = { xid, time: toEventTime(commitMicros), previousLsn: position.lsn, ...counts };
        this.changes = 0;
        events.begin();
        return position.begin(xid);
      }
      case 'origin':
        return void (this.#requireTransaction().replication = message);
      case 'commit':
        events.addCommit(this.#requireTransaction(), message.lsn);
        // A replicated transaction has the time of its origin, which can be any number.
        if (this.#transaction!.replication === undefined) position.commitMicros = this.#transaction!.time.us;
        this.#transaction = undefined;
        position.commit(message.lsn);
        return this.#snapshot.onPosition();
      case 'keepalive':
        position.advance(message.lsn);
        return position.isInTransaction ? undefined : this.#snapshot.onPosition();
      default:
        if (message.kind !== 'message' || message.isTransactional) return this.#applyChange(message);
        // A message outside a transaction never needs a schema id, because the outbox rejects it.
        void this.#addMessage(message, {
          xid: null,
          time: wallClockEventTime(this.#context.clock.now()),
          previousLsn: position.lsn,
        });
        return position.advance(message.lsn);
    }
  }

  #requireTransaction(): Transaction {
    if (this.#transaction !== undefined) return this.#transaction;
    throw new ConnectorFailure('The replication stream has a change outside a transaction.');
  }

  async #describe(relation: Relation): Promise<void> {
    const { config, plan, catalog, createFormat } = this.#context;
    // The stream does not report dropped tables. A new session frees them.
    if (this.#tables.size >= MAX_TABLES && !this.#tables.has(relation.oid))
      throw new RetriableError(`The session has seen ${MAX_TABLES} tables, and starts again.`);
    this.#describedOid = relation.oid;
    plan.observeName(relation.oid, qualify(relation));
    const selected = plan.getSetAsideMode(relation.oid) === 'skips-all' ? undefined : config.roleOf(relation);
    const role = selected === undefined || (await this.#belongsToCluster(relation)) ? undefined : selected;
    if (role !== 'data') return void this.#tables.set(relation.oid, { role, relation });
    if (this.#context.repairs.hasEvents(relation)) this.#unobserved.add(relation.oid);
    else this.#unchanged.add(relation.oid);
    const previous = this.#tables.get(relation.oid);
    const previousKey =
      previous?.role === 'data' ? keyNamesOf(previous.format.table) : plan.getKey(relation.oid);
    const table = await catalog.describeRelation(relation, previousKey);
    const format = createFormat(table);
    this.#tables.set(relation.oid, { role, format, observe: this.#context.migrations.watchChanges(format) });
  }

  async #belongsToCluster(relation: Relation): Promise<boolean> {
    const { catalog, plan } = this.#context;
    const origin = await catalog.readTableOrigin(relation, this.#requireTransaction().xid);
    // The changes of a cluster that has been removed still have its secrets.
    return origin === 'unknown' ? !plan.knows(qualify(relation)) : origin === 'cluster';
  }

  #applyChange(change: Change): Promise<void> | void {
    const removals = this.#listRemovals(change, this.#observePartition(change));
    if (removals === undefined || removals.length === 0 || !this.#context.position.isNew(change.lsn))
      return this.#admit(change);
    this.#waiting = { change, removals };
  }

  /** Returns the deletes that must precede a change. None of them has started. */
  #listRemovals(change: Change, partitionOid: number | undefined): RemovalSteps[] | undefined {
    const { config, repairs, migrations } = this.#context;
    const transaction = this.#requireTransaction();
    const { lsn } = change;
    if (change.kind === 'message') return undefined;
    if (change.kind === 'truncate')
      return this.#listTruncated(change.oids, transaction.xid)
        .filter(
          ({ table }) => !config.skippedOperations.includes('t') && repairs.prefersDeletes(table, 'truncate'),
        )
        .map((format) => this.#removal.removeAll({ format, transaction, lsn }));
    if (!this.#unchanged.delete(change.oid) && partitionOid === undefined) return undefined;
    const streamed = this.#getTable(change.oid);
    if (streamed.role !== 'data') return undefined;
    const { format } = streamed;
    if (!repairs.canDelete(format.table) || !repairs.canResend(format.table)) return undefined;
    const place = { format, transaction, lsn };
    if (migrations.hasFormerRows(format.table)) return [this.#removal.removeFormerTable(place)];
    return partitionOid === undefined ? undefined : [this.#removal.checkPartition(place, partitionOid)];
  }

  #listTruncated(oids: readonly number[], xid: number): TableFormat[] {
    return oids.flatMap((oid) => {
      const table = this.#getTable(oid);
      return table.role === 'data' && !this.#context.plan.copyIncludes(oid, xid) ? table.format : [];
    });
  }

  #admit(change: Change): Promise<void> | void {
    const { position, events } = this.#context;
    const transaction = this.#requireTransaction();
    this.changes++;
    if (position.admit(change.lsn)) return this.#addEvents(change, transaction, true);
    // The change was published before the restart. The transaction's END event must still count it, so its
    // events are built and then discarded.
    if (transaction.counts === undefined) return;
    const { length } = events.records;
    void this.#addEvents(change, transaction, false);
    events.records.length = length;
  }

  /** Returns a partition's OID at its first change. PostgreSQL describes it after its table. */
  #observePartition(change: Change): number | undefined {
    const oid = this.#describedOid;
    this.#describedOid = undefined;
    if (oid === undefined || change.kind === 'message' || change.kind === 'truncate' || change.oid === oid)
      return undefined;
    const table = this.#getTable(change.oid);
    if (table.role === 'data') this.#context.migrations.observePartition(table.format.table, oid);
    return oid;
  }

  /** @param isNew false if the events are only counted, so that nothing needs to be looked up for them */
  #addEvents(change: Change, transaction: Transaction, isNew: boolean): Promise<void> | void {
    const { events, plan, config } = this.#context;
    const { xid } = transaction;
    if (change.kind === 'message') return this.#addMessage(change, transaction, isNew);
    if (change.kind === 'oversized') return isNew ? this.#rejectOversized(change, transaction) : undefined;
    if (change.kind === 'truncate') {
      for (const format of this.#listTruncated(change.oids, xid)) {
        this.#snapshot.beforeChange(format, xid);
        if (config.skippedOperations.includes('t')) continue;
        if (!this.#context.repairs.prefersDeletes(format.table, 'truncate'))
          events.addTruncate(format, transaction, change.lsn);
      }
      return;
    }
    const table = this.#getTable(change.oid);
    if (table.role !== 'data') return isNew ? this.#applyCommand(table, change) : undefined;
    if (plan.copyIncludes(change.oid, xid)) return;
    const { format } = table;
    // The stream can deliver a new outbox before a check of the publication has found it.
    if (isNew && this.#unobserved.delete(change.oid))
      return this.#newOutboxes.observe(format.table).then(() => this.#addEvents(change, transaction, isNew));
    if (this.#newOutboxes.has(format.table)) return;
    checkWidth(format.table, change);
    if (isNew && this.#hasOutdatedLabels(format, change))
      return this.#context.catalog.describeRelation(format.table, []).then((current) => {
        format.updateLabels(current);
        return this.#addEvents(change, transaction, isNew);
      });
    if (plan.isSetAside(change.oid)) return this.#addOnlyDelete(format, change, transaction);
    table.observe(change);
    if (isNew) this.#snapshot.beforeChange(format, xid, change);
    return this.#addRowChange(format, change, transaction, isNew);
  }

  /** Returns true once for each reason. After two labels have swapped their names, no row has a new one. */
  #hasOutdatedLabels({ columnsHeader }: TableFormat, { oid, row }: RowChange): boolean {
    if (columnsHeader === undefined || row === undefined) return false;
    const isRelabeled = this.#context.migrations.relabeled.delete(oid);
    return columnsHeader.noteLabels(row) || isRelabeled;
  }

  /**
   * PostgreSQL omits a large (TOAST) value that an update has not changed. The event then has a placeholder,
   * and a consumer keeps the value of the row's previous event. Where it has none, the value is read.
   */
  #addRowChange(
    format: TableFormat,
    change: RowChange,
    transaction: Transaction,
    isNew: boolean,
  ): Promise<void> | void {
    const { events, plan, repairs } = this.#context;
    const { old } = change;
    const isCopying = plan.pending.some(({ oid }) => oid === change.oid);
    if (change.row?.includes(undefined) !== true)
      return events.addChange(format, change, transaction, isCopying);
    // With REPLICA IDENTITY FULL, the old row has the omitted values.
    const row = change.row.map((text, index) => (text === undefined ? (old?.[index] ?? undefined) : text));
    const hasNewKey = old !== undefined && !format.hasSameKey(old, row);
    // The copy may not have reached the row yet, and compaction removes the event that has the value.
    const canBeFirst = change.kind === 'insert' || hasNewKey || isCopying;
    const columns = isNew ? format.findMissing(row, canBeFirst || repairs.isCompacted(format.table)) : [];
    if (columns.length === 0) return events.addChange(format, { ...change, row }, transaction, isCopying);
    return this.#toast
      .complete(
        format.table,
        row,
        { columns, required: format.findMissing(row, canBeFirst) },
        transaction.xid,
      )
      .then((completed) => events.addChange(format, { ...change, row: completed }, transaction, isCopying));
  }

  /** For a table that is set aside, adds the delete of a row that a change removes or gives another key. */
  #addOnlyDelete(format: TableFormat, change: RowChange, transaction: Transaction): void {
    const { old, row } = change;
    if (old === undefined) return;
    const completed = row?.map((text, index) => (text === undefined ? old[index] : text));
    if (completed !== undefined && format.hasSameKey(old, completed)) return;
    this.#context.events.addChange(format, { ...change, kind: 'delete', row: undefined }, transaction, true);
  }

  /** Only the change of a captured table is a failure, because its event would be missing. */
  #rejectOversized({ oid, lsn }: OversizedChange, transaction: Transaction): void {
    const table = this.#getTable(oid);
    if (table.role !== 'outbox' && table.role !== 'data') return;
    const { events, plan, repairs } = this.#context;
    const relation = table.role === 'data' ? table.format.table : table.relation;
    const name = qualify(relation);
    if (repairs.hasEvents(relation))
      events.addRejected(
        { lsn, origin: name, content: new Uint8Array() },
        `The row ${TOO_LARGE}, so its values are not kept.`,
      );
    else if (!plan.isSetAside(oid) && !plan.copyIncludes(oid, transaction.xid))
      throw new TableFailure(
        relation,
        `A change of ${name} ${TOO_LARGE}. Skip it with "table.exclude.list".`,
      );
  }

  #getTable(oid: number): StreamedTable {
    const table = this.#tables.get(oid);
    if (table !== undefined) return table;
    throw new ConnectorFailure(`The replication stream has a change of the unknown table ${oid}.`);
  }

  /** Applies a row that was inserted into the outbox table or the signal table. */
  #applyCommand(
    { role, relation }: Exclude<StreamedTable, { role: 'data' }>,
    change: RowChange,
  ): Promise<void> | void {
    if (role === undefined || change.kind !== 'insert') return;
    const column = (name: string): string =>
      change.row![relation.columns.findIndex((each) => each.name === name)] ?? '';
    if (role === 'signal') return this.#applySignal(column('type'), column('data'));
    const message = column('message');
    const event = { lsn: change.lsn, origin: qualify(relation), content: Buffer.from(message) };
    if (message.isWellFormed()) return this.#addOutboxRecord(event);
    this.#context.events.addRejected(event, 'The message is not valid UTF-8.');
  }

  #applySignal(type: string, data: string): void {
    const patterns = type === 'execute-snapshot' ? parseSnapshotSignal(data) : undefined;
    if (patterns !== undefined)
      return this.#context.plan.request((table) => matches(patterns, qualify(table)));
    const reason = `Only execute-snapshot with simple "data-collections" and without conditions is supported, but the signal is ${JSON.stringify(`${type} ${data}`.slice(0, 200))}.`;
    this.#context.logger.warn({ event: 'postgres.signal_ignored', reason }, 'signal was ignored');
  }

  #addMessage(message: LogicalMessage, origin: Origin, isNew = true): Promise<void> | void {
    const { config, events } = this.#context;
    const { lsn, prefix, content } = message;
    const isOutbox = prefix === OUTBOX_PREFIX && (config.hasOwnOutbox || config.hasOutboxMessages);
    const isInternal =
      prefix === WATERMARK_PREFIX || (prefix === CLUSTER_MESSAGE_PREFIX && content.length === 0);
    if (!isOutbox && (isInternal || !config.capturesMessage(prefix))) return;
    if (!isOutbox && !message.isCut) return events.addMessage(message, origin);
    if (!isNew) return;
    const event = { lsn, origin: prefix, content };
    if (isOutbox && !config.hasOutboxMessages)
      return events.addRejected({ ...event, isUnauthorized: true }, UNAUTHORIZED);
    if (message.isCut) {
      const reason = `The message ${TOO_LARGE}, so only its start is kept.`;
      return isOutbox ? events.addRejected(event, reason) : events.addUntransformed(event, reason);
    }
    if (!message.isTransactional) return events.addRejected(event, 'The message is not transactional.');
    return this.#addOutboxRecord(event);
  }

  #addOutboxRecord(event: RawEvent): Promise<void> | void {
    const { config, events } = this.#context;
    const transaction = this.#requireTransaction();
    const record = parseOutboxMessage(event.content);
    if (record === undefined)
      return events.addRejected(
        event,
        `The message of ${event.content.length} bytes is malformed or too large.`,
      );
    if (!config.allowsOutboxTopic(record.topic))
      return events.addRejected(event, `"outbox.topics" does not allow the topic ${record.topic}.`);
    const { key, value } = record;
    if (!lacksId(key) && !lacksId(value))
      return events.addOutboxRecord(toPublishedRecord({ ...record, key, value }), event, transaction);
    return this.#outboxSchemas
      .complete(record)
      .then((completed) =>
        completed.ok
          ? events.addOutboxRecord(toPublishedRecord(completed.record), event, transaction)
          : events.addRejected({ ...event, isSecret: completed.isSecret }, completed.reason),
      );
  }
}

function keyNamesOf({ key, columns }: Table): string[] {
  return key.map((index) => columns[index]!.name);
}

function checkWidth({ schema, name, columns }: Table, { old, row }: RowChange): void {
  if ((old ?? columns).length !== columns.length || (row ?? columns).length !== columns.length)
    throw new ConnectorFailure(`A change of ${schema}.${name} does not have its ${columns.length} columns.`);
}

/** Returns the tables of Debezium's signal, or undefined if it is malformed or has conditions. */
function parseSnapshotSignal(data: string): readonly RegExp[] | undefined {
  if (data.length > MAX_SIGNAL_CHARS) return undefined;
  try {
    const signal: unknown = JSON.parse(data);
    if (!isPlainObject(signal) || Object.keys(signal).some((name) => name.startsWith('additional-condition')))
      return undefined;
    const names = (getField(signal, 'data-collections') as string[]).map((name) => name.replaceAll('"', ''));
    return names.every((name) => SIGNAL_PATTERN.test(name)) ? compilePatterns(names) : undefined;
  } catch {
    return undefined;
  }
}
