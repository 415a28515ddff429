// Tier: ci, because it needs PostgreSQL.
// The suite `cdc` checks the same contract for the search sink, because that needs OpenSearch.
import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { MAPPED_TYPES } from '@moldau/cdc/test-support/internals';
import { verifyTables } from '@moldau/cdc/verify';
import { json } from '@moldau/client';
import { readEvents } from '@moldau/console/test-support/server-events';
import { startTestConsole, type TestConsole } from '@moldau/console/test-support/test-console';
import { SchemaRegistry } from '@moldau/registry';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { KafkaSource } from '@moldau/sql';
import { readState } from '@moldau/sql/test-support/read-state';
import { streams } from '@moldau/streams';
import { PostgresServer } from '../../../harness/postgres-server.ts';
import { Fixture, type Json } from '../fixture.ts';
import {
  assertEqualsTable,
  type Capture,
  captureChanges,
  COLUMN_NAMES,
  createTable,
  SCHEMA,
  type Variant,
  VARIANTS,
} from './reader-contract.ts';

/** These types allow TOAST, but none of their values is large enough. */
const SMALL_TYPES = ['cidr', 'daterange', 'inet', 'int4range', 'int8range', 'price', 'tsrange', 'tstzrange'];

const cleanup = new AsyncDisposableStack();
let api: TestConsole;
let postgres: PostgresServer;

before(async () => {
  postgres = cleanup.use(await PostgresServer.start());
  api = cleanup.use(await startTestConsole());
});
after(() => cleanup.disposeAsync());

test('the table has every type that the source maps, and a large value wherever one is possible', async () => {
  await using f = await openFixture();
  await createTable(f);
  const columns = await f.sql(`select attname as name, typname as type, attstorage <> 'p' as can_be_large
    from pg_attribute join pg_type on pg_type.oid = atttypid where attrelid = 't'::regclass and attnum > 2`);
  assert.deepEqual(
    MAPPED_TYPES.filter((name) => !columns.some(({ type }) => type === name)),
    [],
    'Add these types to column-types.ts.',
  );
  const tests = columns.map(({ name }) => `pg_column_toast_chunk_id(${name}) is not null as ${name}`);
  const [isLarge] = await f.sql(`select ${tests.join()} from t where id = 1`);
  const typesOf = (list: typeof columns) => new Set(list.map(({ type }) => type as string));
  const large = typesOf(columns.filter(({ name }) => isLarge![name]));
  const possible = typesOf(columns.filter((column) => column.can_be_large));
  assert.deepEqual([...possible.difference(large)].sort(), SMALL_TYPES);
});

for (const [name, variant] of Object.entries(VARIANTS))
  test(`every reader has the rows of the table, with ${name}`, async (t) => {
    await using f = await openFixture();
    const capture = await captureChanges(f, variant);
    await t.test('the PostgreSQL sink', async () => {
      const replica = await f.replicate(SCHEMA, ['t'], capture.converters);
      await replica.waitUntilEqual(['title', ...COLUMN_NAMES]);
    });
    await t.test('cdcTable()', () => checkStreams(f, capture, variant));
    await t.test('cdc()', () => checkSql(f, capture));
    await t.test('the console', () => checkConsole(f, capture));
    await t.test('moldau cdc verify', () => checkVerify(f, capture));
  });

function openFixture(): Promise<Fixture> {
  const scratch = (): string => cleanup.use(mkdtempDisposableSync(join(tmpdir(), 'moldau-readers-'))).path;
  return Fixture.open({ broker: api.broker, postgres }, { short: true, seed: 0, scratch });
}

async function checkStreams(f: Fixture, { topic }: Capture, { format }: Variant): Promise<void> {
  const registry = new SchemaRegistry({ url: f.broker.schemaRegistryUrl, requestTimeout: 120_000 });
  const value = format === 'Avro' ? registry.avro<Json>() : json<Json>();
  await using app = streams(f.kafka, { id: `${f.name}-app`, stateDirectory: f.options.scratch() });
  const table = app.cdcTable({ name: topic, value } as { name: string }, {
    key: (row: Json): number => row.id,
  });
  await app.start();
  await assertEqualsTable(f, async () => {
    const rows = [];
    for await (const row of table.range()) rows.push(row.value);
    return rows;
  });
  assert.equal(app.status.counters.incomplete, 0);
}

async function checkSql(f: Fixture, { topic }: Capture): Promise<void> {
  const registry = new RegistryClient({ url: f.broker.schemaRegistryUrl });
  await assertEqualsTable(f, async () => {
    const { rows, notices } = await readState(new KafkaSource({ kafka: f.kafka, registry }), ['cdc', topic]);
    assert.equal(notices, '');
    return rows;
  });
}

/** The console keeps no rows. It shows the columns that each update has changed. */
async function checkConsole(f: Fixture, { topic }: Capture): Promise<void> {
  const readUpdates = async (id: number): Promise<Json[]> => {
    const response = await api.fetch(`/api/v1/timeline?key=${id}&topics=${topic}&fields=none`);
    let timeline: Json;
    for await (const { data } of readEvents(response)) timeline = data;
    const { entries, gaps } = timeline;
    assert.deepEqual(gaps, []);
    return entries.flatMap(({ change }: Json) => (change?.operation === 'update' ? change : []));
  };
  assert.deepEqual(
    (await readUpdates(1)).map(({ columns }) => columns),
    [
      [{ name: 'title', before: '"draft"', after: '"reviewed"' }],
      [{ name: 'title', before: '"reviewed"', after: '"final"' }],
    ],
  );
  const changes = COLUMN_NAMES.map((name) => `(a.${name}::text <> b.${name}::text)::int`);
  const [{ count }]: Json = await f.sql(
    `select ${changes.join('+')} as count from t a, t b where a.id = 2 and b.id = 3`,
  );
  for (const id of [2, 3]) {
    const [{ columns, omittedColumns }] = await readUpdates(id);
    assert.equal(columns.length + omittedColumns, count);
  }
}

async function checkVerify(f: Fixture, { config }: Capture): Promise<void> {
  const [verdict]: Json = await verifyTables({
    kafka: f.kafka,
    signal: new AbortController().signal,
    connector: f.name,
    config,
    repairs: false,
    maxListed: 10,
    waitMs: 300_000,
    onProgress: () => {},
  });
  assert.deepEqual([verdict.state, verdict.rows, verdict.differences], ['equal', 10, []], verdict.reason);
}
