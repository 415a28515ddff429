// Compares the topics with the model's tables and its WAL.
//
// - A consumer that applies a topic's events ends with the table, also if it reads partition 0 last.
// - In a compacted topic, the last event of each key is enough for that.
// - No event has an older version of a row than an earlier event.
// - Each insert and update after the slot's creation has exactly one event, in the order of the commits.
// - The same holds for the messages and the rows of an outbox.
// - No row from before a truncation is in the topic together with a later one, unless its key was migrated.
// - A database transaction is within one Kafka transaction, unless it is too large or too slow.

import assert from 'node:assert/strict';
import { OUTBOX_PREFIX, parseOutboxMessage } from '@moldau/client/outbox-message';
import type { CommittedRecord, KafkaModel } from './kafka-model.ts';
import type { ModelTable, PostgresModel } from './postgres-model.ts';

export const MESSAGE_TOPIC = 'messages';
/** The configs of an outbox that accepts the logical messages of the model's writers. */
export const MESSAGE_OUTBOX = {
  'outbox.topics': MESSAGE_TOPIC,
  'message.prefix.include.list': OUTBOX_PREFIX,
};
/** The guide promises an atomic commit only for a transaction that is sent within this time. */
const MAX_ATOMIC_MS = 30_000;
const PLACEHOLDER = '__debezium_unavailable_value';

type Row = Readonly<Record<string, unknown>>;

export interface ChangeEvent extends CommittedRecord {
  readonly op: 'c' | 'u' | 'd' | 'r' | 't';
  readonly before: Row | null;
  readonly after: Row | null;
  readonly source: { readonly txId: number | null };
}

/** @throws AssertionError */
export function checkTopics(
  model: PostgresModel,
  kafka: KafkaModel,
  { maySplit, isCompacted = true }: { readonly maySplit: boolean; readonly isCompacted?: boolean },
): void {
  const commits = model.wal.filter(({ endLsn }) => endLsn > model.slot!.createdLsn);
  const xids = new Set<number | null>(commits.map(({ xid }) => xid));
  const changes = commits.flatMap((commit) => commit.changes);
  const transactions = new Map<number | null, number>();
  for (const table of model.tables) {
    const events = readEvents(kafka, table);
    const versions = changes.flatMap(({ change, isStreamed }) => {
      if ((change.kind !== 'insert' && change.kind !== 'update') || change.oid !== table.oid) return [];
      return isStreamed || table.kind === 'outbox' ? Number(change.row![1]) : [];
    });
    if (table.kind === 'outbox') {
      assert.deepEqual(listVersions(events), versions, 'the outbox table has other events');
      continue;
    }
    checkRows(
      model,
      table,
      events.toSorted((a, b) => b.partition - a.partition),
    );
    if (isCompacted && table.kind === 'keyed')
      checkRows(model, table, [...new Map(events.map((event) => [event.key, event])).values()]);
    if (table.kind === 'keyed') checkTruncations(model, table, events);
    const streamed = events.filter(({ source }) => xids.has(source.txId));
    // The copy of a table without a key replaces the changes that it includes.
    if (table.kind === 'keyed')
      assert.deepEqual(listVersions(streamed), versions, `changes of ${table.name} are lost or repeated`);
    // A slow Kafka transaction may end within a database transaction. The rest must then be in one more.
    for (const { source, transaction, openMs } of maySplit ? [] : streamed) {
      if (openMs >= MAX_ATOMIC_MS) continue;
      assert.equal(transactions.get(source.txId) ?? transaction, transaction, 'a transaction is split');
      transactions.set(source.txId, transaction);
    }
  }
  const messages = changes.flatMap(({ change }) =>
    change.kind === 'message' && change.prefix === OUTBOX_PREFIX
      ? [parseOutboxMessage(change.content)!.value]
      : [],
  );
  assert.deepEqual(
    kafka.read(MESSAGE_TOPIC).map(({ value }) => value),
    messages,
    'the outbox has other messages',
  );
}

export function readEvents(kafka: KafkaModel, { name }: ModelTable): ChangeEvent[] {
  return kafka
    .read(`shop.public.${name}`)
    .flatMap((record) => (record.value === null ? [] : { ...(record.value as ChangeEvent), ...record }));
}

function checkRows(model: PostgresModel, table: ModelTable, events: readonly ChangeEvent[]): void {
  const expected = formatTable(model, table, model.takeSnapshot());
  assert.equal(formatEvents(table, events), expected, `the topic differs from the table ${table.name}`);
}

/** Returns the rows of a consumer that has applied the events. */
export function formatEvents({ kind }: ModelTable, events: readonly ChangeEvent[]): string {
  return formatRows(kind === 'keyed' ? applyByKey(events) : applyWithoutKey(events));
}

/** Returns the rows that a snapshot sees, in the format of `formatEvents`. */
export function formatTable(
  model: PostgresModel,
  table: ModelTable,
  snapshot: { includes(xid: number): boolean },
): string {
  const { columns = [] } = table.shapes.findLast(({ writer }) => snapshot.includes(writer.xid)) ?? {};
  const rows = model.read(table, snapshot);
  return formatRows(
    rows.map((row) => Object.fromEntries(columns.map(({ name }, index) => [name, row[index]]))),
  );
}

function checkTruncations(model: PostgresModel, table: ModelTable, events: readonly ChangeEvent[]): void {
  /** The number of streamed truncations before each version of a row. */
  const truncationsByVersion = new Map<unknown, number>();
  /** The name of the key at each truncation. A repair deletes the keys with another name. */
  const truncatedKeys: string[] = [];
  for (const { changes, endLsn } of model.wal)
    for (const { change, relations } of changes) {
      const relation = relations?.find(({ oid }) => oid === table.oid);
      if (relation === undefined) continue;
      if (change.kind === 'truncate' && endLsn > model.slot!.createdLsn)
        truncatedKeys.push(relation.columns[0]!.name);
      if (change.kind === 'insert' || change.kind === 'update')
        truncationsByVersion.set(Number(change.row![1]), truncatedKeys.length);
    }
  const truncating = new Set(
    model.wal.filter(({ changes }) => changes[0]?.change.kind === 'truncate').map(({ xid }) => xid),
  );
  const rows = new Map<string | undefined, number>();
  /** A truncate event leaves its keys in the topic, so a later truncation can still delete them. */
  const undeletedKeys = new Set<string | undefined>();
  for (const { op, key, after, source } of events) {
    if (op === 't') rows.clear();
    else if (after === null) {
      rows.delete(key);
      assert(
        undeletedKeys.delete(key) || source.txId === null || !truncating.has(source.txId),
        `a truncation deletes ${key} twice`,
      );
    } else {
      undeletedKeys.add(key);
      const truncations = truncationsByVersion.get(after['version'])!;
      for (const [other, earlier] of rows)
        assert(
          !truncatedKeys.slice(earlier, truncations).some((name) => other!.includes(`"${name}"`)),
          `the row ${key} of ${table.name} precedes the truncation of ${other}`,
        );
      rows.set(key, truncations);
    }
  }
}

function applyByKey(events: readonly ChangeEvent[]): Row[] {
  const rows = new Map<string | undefined, Row>();
  for (const { op, key, after } of events) {
    const previous = rows.get(key);
    if (op === 't') rows.clear();
    else if (after === null) rows.delete(key);
    else {
      assert(
        Number(after['version']) >= Number(previous?.['version'] ?? 0),
        `the row ${key} goes back in time`,
      );
      const entries = Object.entries(after).map(
        ([name, value]) => [name, value === PLACEHOLDER ? previous?.[name] : value] as const,
      );
      rows.set(key, Object.fromEntries(entries));
    }
  }
  return [...rows.values()];
}

function applyWithoutKey(events: readonly ChangeEvent[]): Row[] {
  const rows: Row[] = [];
  for (const { op, before, after } of events) {
    if (op === 't') rows.length = 0;
    const index = rows.findIndex((row) => row['version'] === before?.['version']);
    if (index >= 0) rows.splice(index, 1);
    if (after !== null) rows.push(after);
  }
  return rows;
}

function listVersions(events: readonly ChangeEvent[]): unknown[] {
  return events.flatMap(({ after }) => after?.['version'] ?? []);
}

function formatRows(rows: readonly Row[]): string {
  return rows
    .map((row) => Object.entries(row).join(' '))
    .sort()
    .join('\n');
}
