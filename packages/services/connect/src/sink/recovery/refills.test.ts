// Tier: ci, because each test runs a broker and restarts the files sink.
import assert from 'node:assert/strict';
import { cpSync, globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { connect } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import { type LoggedEvent, recordInto } from '../../../test-support/recorded-log.ts';
import { type RunningConnectors, startConnectors } from '../../process/start-connectors.ts';
import { Refills } from './refills.ts';
import type { CheckedWriter } from './rewound-logs.ts';

const PARTITION = { topic: 'clicks', partition: 0 };

async function setUp(t: TestContext, config: object = {}) {
  const broker = await startBroker({ topics: { clicks: 1 } });
  const kafka = connect({ brokers: broker.brokers });
  const parent = mkdtempSync(join(tmpdir(), 'moldau-refill-'));
  const directory = join(parent, 'export');
  t.after(async () => {
    await kafka.close();
    await broker[Symbol.asyncDispose]();
    rmSync(parent, { recursive: true });
  });
  const base = { 'connector.class': 'files', topics: 'clicks', directory, 'flush.size': 1, ...config };
  const start = (overrides: object = {}) =>
    startConnectors({ kafka, connectors: { export: { ...base, ...overrides } } });
  const read = (): number[] =>
    globSync('clicks/**/*.json*', { cwd: directory })
      .sort()
      .map((name) => (JSON.parse(readFileSync(join(directory, name), 'utf8')) as { n: number }).n);
  const send = (...numbers: number[]) =>
    kafka.producer().sendMany(
      'clicks',
      numbers.map((n) => ({ value: `{"n":${n}}` })),
    );
  async function expectFrom(sink: RunningConnectors, numbers: readonly number[]) {
    await Promise.race([sink.stopped, waitUntil(() => read().includes(numbers.at(-1)!))]);
    assert.deepEqual(read(), numbers);
    return sink.status.connectors[0]!;
  }
  async function expect(numbers: readonly number[], overrides?: object) {
    await using sink = await start(overrides);
    return await expectFrom(sink, numbers);
  }
  await send(0, 1);
  await expect([0, 1]);
  const remove = (path = '') => rmSync(join(directory, path), { recursive: true, maxRetries: 10 });
  return { kafka, directory, start, send, expect, expectFrom, remove };
}

for (const reset of ['earliest', 'latest'])
  void test(`refills a lost export with or without a new record, with auto.offset.reset=${reset}`, async (t) => {
    const f = await setUp(t);
    f.remove();
    await f.expect([0, 1], { 'auto.offset.reset': reset });
    f.remove();
    await f.send(2);
    assert.equal((await f.expect([0, 1, 2], { 'auto.offset.reset': reset })).warning, undefined);
  });

void test('refills an export with a redriven record once', async (t) => {
  const f = await setUp(t);
  const headers = { 'moldau.redrive.for': 'export', 'moldau.redrive.offset': '1' };
  await f.kafka.producer().send('clicks', { value: '{"n":1}', headers });
  await f.send(2);
  f.remove();
  assert.equal((await f.expect([0, 1, 2])).warning, undefined);
});

for (const isReplayed of [false, true])
  void test(`stores a ${isReplayed ? 'replayed and ' : ''}redriven record once across restarts`, async (t) => {
    const f = await setUp(t);
    const rejectsKeys = { 'key.converter': 'json' };
    const record = { key: '{', value: '{"n":2}' };
    await f.kafka.producer().send('clicks', record);
    await f.send(3);
    await f.expect([0, 1, 3], rejectsKeys);
    const stored = isReplayed ? [0, 1, 2, 3] : [0, 1, 3, 2];
    if (isReplayed) {
      f.remove();
      await f.expect(stored);
    }
    const headers = { 'moldau.redrive.for': 'export', 'moldau.redrive.offset': '2' };
    for (const next of [4, 5]) {
      await f.kafka.producer().send('clicks', { ...record, headers });
      await f.send(next);
      stored.push(next);
      assert.doesNotMatch((await f.expect(stored)).warning ?? '', /twice/);
    }
  });

void test('completes an older copy of the export, such as that of another broker', async (t) => {
  const f = await setUp(t);
  cpSync(f.directory, `${f.directory}-copy`, { recursive: true });
  await f.send(2, 3);
  await f.expect([0, 1, 2, 3]);
  f.remove();
  cpSync(`${f.directory}-copy`, f.directory, { recursive: true });
  await f.expect([0, 1, 2, 3]);
});

void test('refills an export that is lost while the sink runs, before any commit', async (t) => {
  const f = await setUp(t);
  await using sink = await f.start({ 'group.id': 'new', 'offset.flush.interval.ms': 2 ** 30 });
  await f.send(2);
  await waitUntil(() => sink.status.connectors[0]!.records === 3);
  f.remove('clicks');
  f.remove('_moldau/clicks');
  await f.send(3);
  await f.expectFrom(sink, [0, 1, 2, 3]);
});

void test('warns of the lost records that have expired, also after a restart', async (t) => {
  const f = await setUp(t);
  f.remove();
  await f.kafka.admin.topics.deleteRecords({ ...PARTITION, before: 2 });
  const idle = await f.start();
  await waitUntil(() => idle.status.connectors[0]!.warning?.includes('lacks') === true);
  await idle.close();
  await f.send(2);
  assert.match((await f.expect([2])).warning!, /lacks the offsets 0 to 1 of clicks-0/);
});

void test('writes neither pruned files again, nor records that an operator has skipped', async (t) => {
  const f = await setUp(t);
  f.remove('clicks');
  await f.send(2, 3);
  const [commit] = await f.kafka.admin.groups.committed('connect-export');
  await f.kafka.admin.groups.alterOffsets('connect-export', [
    { ...PARTITION, offset: 3, metadata: commit!.metadata },
  ]);
  assert.equal((await f.expect([3])).warning, undefined);
});

void test('reports no loss if the destination has a position in the successor of an undeleted topic', async (t) => {
  const { kafka } = await setUp(t);
  const committed = () => kafka.admin.groups.committed('connect-export');
  const consumer = { committed, position: () => undefined, seek() {} };
  for (const isUndeleted of [false, true]) {
    const logged: LoggedEvent[] = [];
    const opened = { writer: { position: 2 }, storedPosition: 1, isUndeleted } as CheckedWriter;
    const refills = new Refills({ kafka, consumer, logger: recordInto(logged) });
    await refills.open(PARTITION, { signal: t.signal, readFrom: undefined }, async () => opened);
    assert.equal(logged.length, isUndeleted ? 0 : 1);
  }
});

void test('fails instead of storing records twice if only the commit files are lost', async (t) => {
  const f = await setUp(t, { 'partitioner.class': 'daily' });
  f.remove('_moldau');
  await using sink = await f.start();
  await assert.rejects(sink.stopped, /has lost its commit file/);
});

void test("continues at the group's offsets with Confluent's conventions", async (t) => {
  const f = await setUp(t, { 'file.conventions': 'confluent-s3' });
  f.remove();
  await f.send(2);
  await f.expect([2]);
});
