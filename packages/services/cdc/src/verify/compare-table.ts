// Compares one table with its topic and its replica, while writes continue.
//
//     read the topic ──> wait for the sink ──> read table and replica ──> wait for the source ──> read on
//
// Invariant: a key is a difference only if the last step finds no event of it. Its row was then constant in
// the table, the topic and the replica while they were read, so the reads need no common snapshot.

import { isDeepStrictEqual } from 'node:util';
import { ConnectorFailure } from '@moldau/connect/toolkit';
import { setField } from '@moldau/schemas/data/schema';
import { quoteIdentifier } from '../database/postgres-database.ts';
import { foldCase } from '../sink/changes.ts';
import { qualify } from '../source/capture-config.ts';
import type { ColumnFilter } from '../source/column-filter.ts';
import type { TableFormat } from '../source/events/table-format.ts';
import type { CurrentTable } from '../source/server/catalog.ts';
import type { Server } from '../source/server/connection.ts';
import { type RowReader, TableChangedError } from '../source/server/database.ts';
import { readReplica } from '../source/server/read-replica.ts';
import { SqlRowReader } from '../source/server/sql-row-reader.ts';
import { type Chunk, TableReader } from '../source/snapshot/table-reader.ts';
import type { InspectedSource } from './inspected-source.ts';
import type { PipelineWatch, WatchOptions } from './pipeline-watch.ts';
import { type Copy, type Difference, RowLedger } from './row-ledger.ts';
import { TopicForm } from './topic-form.ts';
import { TopicRows } from './topic-rows.ts';

const LOCK_TIMEOUT_MS = 10_000;
/** The keys are stored in one offset of the source. Further ones need another repair. */
export const MAX_EXTRA_KEY_BYTES = 256 * 1024;

export interface Replica {
  readonly server: Server;
  /** The consumer group of the sink. */
  readonly group: string;
  /** A name as in SQL, in which `{schema}` and `{table}` stand for those of the source. */
  readonly table?: string | undefined;
}

export interface CompareContext extends WatchOptions {
  readonly source: InspectedSource;
  readonly watch: PipelineWatch;
  readonly filter: ColumnFilter;
  readonly replica: Replica | undefined;
  readonly maxListed: number;
}

export interface Comparison {
  readonly rows: number;
  /** The keys that were not compared, because they got a new event meanwhile. */
  readonly changedKeys: number;
  readonly differenceCount: number;
  /** The first `maxListed` ones. */
  readonly differences: readonly Difference[];
  /** Some keys that the replica has and the table lacks. */
  readonly extraKeys: readonly string[];
}

interface Subject {
  readonly table: CurrentTable;
  readonly format: TableFormat;
  readonly form: TopicForm;
  readonly ledger: RowLedger;
  readonly topic: TopicRows;
}

/** @throws TableChangedError, ConnectorFailure, RetriableError or KafkaError */
export async function compareTable(context: CompareContext, oid: number): Promise<Comparison> {
  const { source, watch, replica, onProgress } = context;
  await watch.waitForCopy(oid);
  using cleanup = new DisposableStack();
  const reader = await SqlRowReader.open(
    await source.server.connect(),
    source.config.publication,
    LOCK_TIMEOUT_MS,
  );
  cleanup.defer(() => reader.close());
  const table = await reader.describeTable(oid);
  if (table === undefined) throw new ConnectorFailure('The table has been dropped.');
  const format = source.createFormat(table, context.filter);
  if (!table.key.every((index) => format.keyNames.includes(table.columns[index]!.name)))
    throw new ConnectorFailure(
      '"message.key.columns" omits a part of the primary key, so a key can have several rows.',
    );
  const form = new TopicForm(format, source.conversion.transform);
  checkOtherTables(context, oid, form);
  const ledger = cleanup.use(new RowLedger());
  const topic = new TopicRows({ ...context, conversion: source.conversion, format, form, ledger });
  const subject = { table, format, form, ledger, topic };
  const readTopic = () =>
    topic.readToEnd((done, total) => onProgress({ label: form.topic, count: { done, total } }));
  await readTopic();
  if (topic.values.readable === 0 && topic.values.unreadable > 0)
    throw new ConnectorFailure(
      `No record of ${form.topic} is a readable change event. Pass the converters of the source with --config.`,
    );
  ledger.watch(await source.catalog.readOpenTransactions());
  if (replica !== undefined) await watch.waitForSink(replica.group, form.topic, topic.ends);
  const rows = await scanTable(context, subject, reader);
  if (replica !== undefined) await scanReplica(context, subject, replica, rows);
  const preliminary = summarize(context, subject, rows);
  if (preliminary.differenceCount === 0) return preliminary;
  await watch.waitForStream();
  await watch.waitForCopy(oid);
  await readTopic();
  if (!isDeepStrictEqual((await reader.describeTable(oid))?.columns, table.columns))
    throw new TableChangedError('The table was altered during the comparison.');
  return summarize(context, subject, rows);
}

/** @throws ConnectorFailure if the rows of another table would count as differences */
function checkOtherTables({ source, replica }: CompareContext, oid: number, form: TopicForm): void {
  const { publication, conversion, config } = source;
  if (form.hasTableInKey && (replica === undefined || replica.table?.includes('{table}') === true)) return;
  const other = publication.captured.find(
    (each) => each.oid !== oid && conversion.transform?.findDestination(config.topicOf(each)) === form.topic,
  );
  if (other === undefined) return;
  const remedy = form.hasTableInKey
    ? 'Omit --replica, or pass --replica-table with {table}.'
    : 'Route them with ToLogicalTopicRouter, which keeps their keys distinct.';
  throw new ConnectorFailure(`The topic ${form.topic} also has the rows of ${qualify(other)}. ${remedy}`);
}

async function scanTable(
  { onProgress }: CompareContext,
  { table, format, form, ledger, topic }: Subject,
  reader: RowReader,
): Promise<number> {
  let done = 0;
  for await (const { rows } of readChunks(reader, table)) {
    for (const tuple of rows)
      ledger.addRow(
        'table',
        topic.toKeyText(format.toKey(tuple)),
        await topic.toComparable(form.toPublished(format.toRow(tuple).row)),
      );
    done += rows.length;
    onProgress({ label: qualify(table), count: { done, total: Math.max(done, table.estimatedRows) } });
  }
  return done;
}

/** With a key, each chunk has its own transaction. A long one would keep VACUUM from removing old rows. */
async function* readChunks(reader: RowReader, table: CurrentTable): AsyncGenerator<Chunk> {
  const chunks = new TableReader(reader);
  await reader.begin();
  for await (const chunk of chunks.readAll(table)) {
    yield chunk;
    if (chunk.cursor === undefined) continue;
    await reader.end();
    await reader.begin();
  }
  await reader.end();
}

async function scanReplica(
  { source, filter, onProgress }: CompareContext,
  { table, format, form, ledger, topic }: Subject,
  replica: Replica,
  total: number,
): Promise<void> {
  const rules = filter.findRules(table);
  const columns = table.columns.map(({ name: column, type }, index) => {
    const name = source.config.toFieldName(column);
    const field = format.rowSchema.fields!.find((each) => each.field === name);
    // The replica has the result of the mask, which must not be masked again.
    const isMasked = rules.has(index) && field?.type === 'string' && field.name === undefined;
    return { name, index, isMasked, type: isMasked ? undefined : type };
  });
  const masked = columns.filter(({ isMasked }) => isMasked);
  using cleanup = new DisposableStack();
  const connection = cleanup.adopt(await replica.server.connect(), (opened) => opened.close());
  let done = 0;
  const names = toReplicaNames(table, form.topic, replica.table);
  // The sink creates a table with its first row, and not for a delete or a truncate event.
  const mayBeMissing = total === 0 && topic.values.withRow === 0;
  for await (const rows of readReplica(connection, names, columns, { mayBeMissing })) {
    for (const tuple of rows) {
      const { row } = format.toRow(tuple);
      const comparable = await topic.toComparable(row);
      for (const { name, index } of masked) setField(comparable, name, tuple[index]);
      ledger.addRow('replica', topic.toKeyText(format.toKey(tuple)), comparable);
    }
    done += rows.length;
    onProgress({ label: `Replica of ${qualify(table)}`, count: { done, total: Math.max(done, total) } });
  }
}

function toReplicaNames(
  { schema, name }: CurrentTable,
  topic: string,
  pattern: string | undefined,
): string[] {
  const parts = pattern
    ?.split('.')
    .map((part) => part.replaceAll('{schema}', () => schema).replaceAll('{table}', () => name));
  const candidates = parts === undefined ? [[topic.replaceAll('.', '_')], [schema, name], [name]] : [parts];
  const names = candidates.map((each) =>
    (each.length === 1 ? ['public', ...each] : each).map((part) => quoteIdentifier(part)).join('.'),
  );
  // The sink folds names unless `quote.identifiers` is set.
  return [...names, ...names.map((each) => foldCase(each, { foldsCase: true }))];
}

function summarize(
  { replica, maxListed }: CompareContext,
  { ledger, table }: Subject,
  rows: number,
): Comparison {
  const copies: Copy[] = replica === undefined ? ['topic'] : ['topic', 'replica'];
  const differences: Difference[] = [];
  const extraKeys: string[] = [];
  let differenceCount = 0;
  let keyBytes = 0;
  for (const copy of copies)
    for (const difference of ledger.differences(copy)) {
      if (differenceCount++ < maxListed) differences.push(difference);
      if (copy === 'topic' || difference.kind !== 'extra' || table.key.length === 0) continue;
      keyBytes += Buffer.byteLength(JSON.stringify(difference.key));
      if (keyBytes <= MAX_EXTRA_KEY_BYTES) extraKeys.push(difference.key);
    }
  return { rows, changedKeys: ledger.changedKeys, differenceCount, differences, extraKeys };
}
