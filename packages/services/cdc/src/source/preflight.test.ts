import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RawConfig } from '@moldau/connect/toolkit';
import { checkTopics } from '../../test-support/check-topics.ts';
import { SERVER } from '../../test-support/model-database.ts';
import { parseSourceConfigs, SimulatedSource } from '../../test-support/simulated-source.ts';
import { CaptureConfig } from './capture-config.ts';
import { findStartProblems } from './preflight.ts';

const NO_LIST = { 'schema.include.list': '' };
const DEBEZIUM = { 'connector.class': 'io.debezium.connector.postgresql.PostgresConnector' };
const ORDERS = { 'table.include.list': 'public.orders' };

async function createSource(raw: RawConfig): Promise<SimulatedSource> {
  const config = await parseSourceConfigs({ ...NO_LIST, ...raw });
  const source = new SimulatedSource({
    seed: 1,
    config,
    partitions: 1,
    routedTopic: undefined,
    maxLatencyMs: 0,
  });
  source.writers.fill(source.model.createTable('orders', 'keyed'), 3);
  return source;
}

async function restart(source: SimulatedSource): Promise<void> {
  source.start();
  source.writers.remaining = 5;
  await source.settle();
}

test('a new source without a choice of tables, or without a limit, creates nothing', async () => {
  for (const [raw, limit, expected] of [
    [{}, 2 ** 30, /No tables are selected/],
    [{ 'outbox.topics': 'mails' }, 2 ** 30, /only the outbox, set "table.exclude.list"/],
    [ORDERS, null, /ALTER SYSTEM SET max_slot_wal_keep_size/],
    [DEBEZIUM, null, /ALTER SYSTEM SET max_slot_wal_keep_size/],
  ] as const) {
    const source = await createSource(raw);
    source.model.maxRetainedBytes = limit;
    await assert.rejects(
      source.run(() => restart(source)),
      expected,
    );
    assert.deepEqual([source.model.slot, source.model.hasPublication], [undefined, false]);
  }
});

test('a source that has always captured all tables continues without a list', async () => {
  const source = await createSource(DEBEZIUM);
  const config = await parseSourceConfigs(NO_LIST);
  await source.run(async () => {
    await restart(source);
    source.config = config;
    await restart(source);
    assert.equal(await source.findProblem(), undefined);
  });
});

test('a source that has had a list does not capture all tables when the list is omitted', async () => {
  const source = await createSource(ORDERS);
  const config = await parseSourceConfigs(NO_LIST);
  const script = async (): Promise<void> => {
    await restart(source);
    source.config = config;
    source.model.createTable('users', 'keyed');
    await restart(source);
  };
  await assert.rejects(source.run(script), /No tables are selected/);
  assert.deepEqual(
    source.model.tables.map(({ isPublished }) => isPublished),
    [true, false],
  );
});

test('a source with offsets continues without a limit, and reports that until there is one', async () => {
  const source = await createSource(ORDERS);
  await source.run(async () => {
    await restart(source);
    source.model.maxRetainedBytes = null;
    await restart(source);
    assert.match((await source.findProblem()) ?? '', /does not limit the WAL/);
    source.model.maxRetainedBytes = 2 ** 30;
    await source.runFor(2000);
    assert.equal(await source.findProblem(), undefined);
    checkTopics(source.model, source.kafka, { maySplit: false });
  });
});

test('accepts each way to choose the tables, and to limit or to own the slot', async () => {
  const publication = { exists: false, problems: [] } as never;
  const check = async (raw: RawConfig, server = SERVER, slot?: object) => {
    const config = new CaptureConfig(await parseSourceConfigs({ ...NO_LIST, ...raw }));
    return findStartProblems({ server, slot: slot as never, publication }, config, undefined);
  };
  for (const raw of [
    DEBEZIUM,
    { 'table.exclude.list': '.*' },
    { 'schema.include.list': '.*' },
    { 'schema.exclude.list': 'auth' },
    { 'publication.autocreate.mode': 'disabled' },
  ])
    assert.deepEqual(await check(raw), []);
  assert.equal((await check({ 'publication.name': 'own' })).length, 1);
  const unlimited = { ...SERVER, maxRetainedBytes: null };
  assert.deepEqual(await check(ORDERS, { ...unlimited, expiresSlots: true }), []);
  assert.deepEqual(await check(ORDERS, unlimited, {}), []);
  assert.match(
    (await check(ORDERS, { ...unlimited, version: 16 }, { invalidation: 'wal_removed' })).join(),
    /pg_drop_replication_slot\('moldau_shop'\); SELECT pg_create_\w+\('moldau_shop', 'pgoutput'\);$/,
  );
});
