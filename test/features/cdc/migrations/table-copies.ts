// The copies that the generated migrations compare with their tables.
import assert from 'node:assert/strict';
import { cdcConnectors } from '@moldau/cdc';
import { json } from '@moldau/client';
import { type RawConfig, startConnectors } from '@moldau/connect';
import { recordInto } from '@moldau/connect/test-support';
import { SchemaRegistry } from '@moldau/registry';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { KafkaSource } from '@moldau/sql';
import { readState } from '@moldau/sql/test-support/read-state';
import { streams } from '@moldau/streams';
import { type Fixture, type Json, type RawRecord, sinkConfig, toEvent } from '../fixture.ts';
import { describeBehavior } from '../table-behavior.ts';
import { type GeneratedTable, readKey, readRowNumber } from './generated-table.ts';

export const PARTITIONS = 3;

export interface CopyContext {
  readonly f: Fixture;
  readonly format: 'json' | 'avro';
  readonly converters: RawConfig;
  readonly tables: readonly GeneratedTable[];
}

export interface TableCopy {
  readonly name: string;
  read(table: string): Promise<readonly object[]>;
  /** Returns how the copy's types, constraints and query results differ from the table's, if they do. */
  findDifference?(table: string): Promise<string | undefined>;
  restart?(): Promise<void>;
  /** Returns why the copy has stopped, if it has. */
  findFailure?(): string | undefined;
  status?(): unknown;
}

export type OpenCopy = (context: CopyContext) => TableCopy | Promise<TableCopy>;

/** What compaction would keep: the last record for the bytes of each key, in each partition. */
export function openTopics({ f, format, tables }: CopyContext): TableCopy {
  const avro = openRegistry(f).avro<Json>();
  const topics = new Map(
    tables.map(({ name }) => [
      topicOf(f, name),
      { unread: [] as RawRecord[], rows: new Map<string, { group: string; row: object }>() },
    ]),
  );
  const assign = [...topics.keys()].flatMap((topic) =>
    Array.from({ length: PARTITIONS }, (_, partition) => ({ topic, partition })),
  );
  const consumer = f.cleanup.use(f.kafka.consumer({ assign, from: 'earliest' }));
  let failure: unknown;
  void (async () => {
    for await (const record of consumer) topics.get(record.topic)!.unread.push(record);
  })().catch((error: unknown) => (failure = error));
  return {
    name: 'The topic',
    async read(table) {
      assert.ifError(failure);
      const { unread, rows } = topics.get(topicOf(f, table))!;
      const generated = tables.find(({ name }) => name === table)!;
      for (const record of unread.splice(0)) {
        const key = `${record.partition} ${Buffer.from(record.key!).toString('hex')}`;
        const event =
          record.value && (format === 'avro' ? await avro.decode(record.value) : toEvent(record).value);
        const group = `${record.partition} ${describeKey(record.key!, format)}`;
        const last = event?.op === 'c' ? generated.findTruncation(event.after) : undefined;
        // A repair deletes the keys of another format.
        const stale = [...rows.values()].filter(
          (each) => each.group === group && readRowNumber(each.row) <= (last ?? -1),
        );
        assert.deepEqual(stale, [], `a reloaded row of ${table} precedes the deletes of its truncation`);
        if (event?.after) rows.set(key, { group, row: event.after });
        else rows.delete(key);
      }
      return Array.from(rows.values(), ({ row }) => row);
    },
  };
}

export async function openCdcTables({ f, format, tables }: CopyContext): Promise<TableCopy> {
  const value = format === 'avro' ? openRegistry(f).avro<Json>() : json<Json>();
  const app = f.cleanup.use(streams(f.kafka, { id: `${f.name}-app`, stateDirectory: f.options.scratch() }));
  const open = (name: string) => {
    const topic = { name: topicOf(f, name), value };
    return app.cdcTable(topic, { key: readKey });
  };
  const stores = new Map(tables.map(({ name }) => [name, open(name)]));
  await app.start();
  return {
    name: 'cdcTable()',
    async read(table) {
      const rows: object[] = [];
      for await (const row of stores.get(table)!.range()) rows.push(row.value);
      return rows;
    },
    status: () => app.status,
  };
}

/** A notice counts as a difference, because a repaired table must have none. */
export function openSqlTables({ f }: CopyContext): TableCopy {
  const registry = new RegistryClient({ url: f.broker.schemaRegistryUrl });
  return {
    name: 'cdc()',
    async read(table) {
      const source = new KafkaSource({ kafka: f.kafka, registry });
      const { rows, notices } = await readState(source, ['cdc', topicOf(f, table)]);
      return notices === '' ? rows : [{ notices }];
    },
  };
}

/** Half of the tables start with the source's schema, and the sink creates the others. */
export async function openReplica(context: CopyContext): Promise<TableCopy> {
  const { f, tables } = context;
  const name = `${f.name}_copy`;
  await f.postgres.sql(`create role ${name} login`);
  await f.postgres.sql(`create database ${name} owner ${name}`);
  const client = f.cleanup.use(await f.postgres.connect(name));
  await client.query(`set role ${name}`);
  const listConstraints = async (table: string): Promise<string[]> => {
    const text = `select pg_get_constraintdef(oid) as line from pg_constraint
      where conrelid = to_regclass($1) and contype in ('u', 'c')`;
    return (await client.query(text, [table])).rows.map(({ line }) => line);
  };
  // The source never violates these, so the replica must keep them.
  const constraints = new Map<string, string[]>();
  for (const table of tables.filter((_, index) => index % 2 === 0)) {
    await client.query(table.createPlain());
    constraints.set(table.name, await listConstraints(table.name));
  }
  const config = sinkConfig(f.postgres.url(name, name), [], {
    'schema.evolution': 'full',
    'key.converter': undefined,
    'value.converter': undefined,
  });
  return {
    name: 'The replica',
    ...(await startSink(context, name, config)),
    async findDifference(table) {
      const describe = async (sql: Fixture['sql']): Promise<Set<string>> => {
        const rows = await sql(`select to_jsonb(t)::text as row from ${table} t`);
        const enums = await sql(`select typname || array(select enumlabel from pg_enum where enumtypid = t.oid
          order by enumsortorder)::text as row from pg_type t where starts_with(typname, '${table}_state')`);
        // No event shows the migration of an empty table.
        return new Set(
          rows.length === 0
            ? []
            : [...(await describeBehavior(sql, table)), ...[...enums, ...rows].map(({ row }) => row)],
        );
      };
      const expected = await describe((text) => f.sql(text));
      // The sink can alter the table between two queries.
      const actual = await describe(async (text) => (await client.query(text)).rows).catch(
        (error: unknown) => new Set([String(error)]),
      );
      const kept = await listConstraints(table);
      for (const line of constraints.get(table) ?? []) if (!kept.includes(line)) expected.add(line);
      const [lacks, has] = [expected.difference(actual), actual.difference(expected)].map((lines) =>
        [...lines].slice(0, 4).join('; '),
      );
      return lacks === has ? undefined : `It lacks ${lacks} and has ${has}.`;
    },
    async read(table) {
      if ((await client.query('select where to_regclass($1) is null', [table])).rowCount === 1) return [];
      const { rows } = await client.query(`select to_jsonb(t) as row from ${table} t`);
      const [source] = await f.sql(`select to_jsonb(t) as row from ${table} t limit 1`);
      // A column that the source lacks is a difference, even without values.
      return rows.map(({ row }) => ({
        ...row,
        extraColumn: Object.keys(row).find((column) => !(column in (source?.row ?? {}))) ?? null,
      }));
    },
  };
}

export async function openIndexes(context: CopyContext, url: string): Promise<TableCopy> {
  const { f } = context;
  const config = { 'connector.class': 'search', 'connection.url': url, 'write.method': 'replica' };
  return {
    name: 'The index',
    ...(await startSink(context, `${f.name}_index`, config)),
    async read(table) {
      const index = `${url}/${topicOf(f, table)}`;
      await (await fetch(`${index}/_refresh`)).text();
      const { hits }: Json = await (await fetch(`${index}/_search?size=10000`)).json();
      return hits?.hits.map(({ _source }: Json) => _source) ?? [];
    },
  };
}

async function startSink(
  { f, tables, converters }: CopyContext,
  name: string,
  config: RawConfig,
): Promise<Pick<TableCopy, 'restart' | 'findFailure' | 'status'>> {
  const topics = tables.map((table) => topicOf(f, table.name));
  const start = async () => {
    const connectors = { [name]: { ...config, ...converters, topics } };
    const started = await startConnectors({
      plugins: cdcConnectors,
      kafka: f.kafka,
      connectors,
      logger: recordInto([]),
    });
    started.stopped.catch(() => {});
    return started;
  };
  let running = await start();
  f.cleanup.defer(() => running.close());
  const findFailure = () => running.status.connectors.find(({ state }) => state === 'failed')?.reason;
  return {
    findFailure,
    status: () => running.status.connectors[0],
    async restart() {
      // That would be the work of an operator.
      if (findFailure() !== undefined) return;
      await running.close();
      running = await start();
    },
  };
}

/** Returns the id of a key's schema, or the names and types of its fields. */
function describeKey(key: Uint8Array, format: CopyContext['format']): string {
  if (format === 'avro') return String(Buffer.from(key).readInt32BE(1));
  const fields = Object.entries(JSON.parse(Buffer.from(key).toString()));
  return fields.map(([name, value]) => `${name} ${typeof value}`).join();
}

function openRegistry(f: Fixture): SchemaRegistry {
  return new SchemaRegistry({ url: f.broker.schemaRegistryUrl, requestTimeout: 120_000 });
}

function topicOf(f: Fixture, table: string): string {
  return `${f.name}.public.${table}`;
}
