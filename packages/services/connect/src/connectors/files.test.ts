// Tests the `files` sink against a real broker. It must store each record once and in order across worker
// restarts.
import assert from 'node:assert/strict';
import { globSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, sep } from 'node:path';
import { test, type TestContext } from 'node:test';
import { connect, json, string, topic } from '@moldau/client';
import { startBroker, type TestBroker } from '@moldau/testing';
import { parquetReadObjects } from 'hyparquet';
import { waitUntil } from '@moldau/runtime/test-support';
import { readEarlierExport } from '../../test-support/earlier-exports.ts';
import { openSink } from '../../test-support/open-sink.ts';
import { deliverAcrossRewinds, DELIVERED_ACROSS_REWINDS } from '../../test-support/rewound-log.ts';
import { startConnectors, type RunningConnectors } from '../process/start-connectors.ts';

const clicks = topic('clicks', { key: string(), value: json<{ n: number }>() });

function createTempDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-files-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

async function send(broker: TestBroker, from: number, to: number): Promise<void> {
  await using kafka = connect({ brokers: broker.brokers });
  const records = Array.from({ length: to - from }, (_, index) => ({
    key: `k${index % 7}`,
    value: { n: from + index },
  }));
  await kafka.producer().sendMany(clicks, records);
}

function startExport(
  broker: TestBroker,
  directory: string,
  overrides: object = {},
): Promise<RunningConnectors> {
  return startConnectors({
    kafka: { brokers: broker.brokers },
    connectors: { export: { 'connector.class': 'files', topics: 'clicks', directory, ...overrides } },
  });
}

/** Returns the names of the published files without their day, and the numbers in them, in order. */
function read(directory: string): { readonly names: string[]; readonly numbers: number[] } {
  const names = globSync('clicks/**/*.jsonl', { cwd: directory })
    .map((name) => name.replaceAll(sep, '/'))
    .sort();
  const numbers = names.flatMap((name) =>
    readFileSync(join(directory, name), 'utf8')
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { n: number }).n),
  );
  return { names: names.map((name) => name.replace(/year=\d+\/month=\d+\/day=\d+\//, '')), numbers };
}

void test('stores each record once, in partition order, in files named by offsets', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  const directory = createTempDirectory(t);
  await send(broker, 0, 25);
  const running = await startExport(broker, directory, { 'flush.size': 10 });
  await waitUntil(() => running.status.connectors[0]!.records === 25);
  await running.close();
  const { names, numbers } = read(directory);
  assert.deepEqual(
    numbers,
    Array.from({ length: 25 }, (_, n) => n),
  );
  assert.deepEqual(names, [
    'clicks/clicks+0+0000000000+0000000009.jsonl',
    'clicks/clicks+0+0000000010+0000000019.jsonl',
    'clicks/clicks+0+0000000020+0000000024.jsonl',
  ]);
});

void test("resumes after the export's last record even if the group has no committed offsets", async (t) => {
  await using broker = await startBroker({ topics: { clicks: 3 } });
  const directory = createTempDirectory(t);
  await send(broker, 0, 100);
  const first = await startExport(broker, directory);
  await waitUntil(() => first.status.connectors[0]!.records === 100);
  await first.close();
  await send(broker, 100, 150);
  const second = await startExport(broker, directory, { 'group.id': 'another' });
  await waitUntil(() => second.status.connectors[0]!.records === 150);
  await second.close();
  const { numbers } = read(directory);
  assert.deepEqual(
    numbers.toSorted((a, b) => a - b),
    Array.from({ length: 150 }, (_, n) => n),
  );
});

void test('continues in the same directory after the log was rewound or recreated', async (t) => {
  const directory = createTempDirectory(t);
  await deliverAcrossRewinds({ 'connector.class': 'files', directory });
  assert.deepEqual(read(directory), {
    numbers: DELIVERED_ACROSS_REWINDS.map(([n]) => n),
    names: [
      'clicks/clicks+0+0000000000+0000000003.jsonl',
      'clicks/clicks+0+1000000000000002+1000000000000004.jsonl',
      'clicks/clicks+0+2000000000000000+2000000000000001.jsonl',
    ],
  });
});

for (const build of ['51f6fa967', 'ab9632bdd'] as const)
  void test(`continues an export of ${build}, whose last file is still a draft`, async (t) => {
    await using broker = await startBroker({
      topics: { clicks: { partitions: 1, configs: { 'retention.ms': -1 } } },
    });
    await using kafka = connect({ brokers: broker.brokers });
    const directory = createTempDirectory(t);
    for (const [path, content] of readEarlierExport(`${build} first`, 'draft')) {
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      writeFileSync(join(directory, path), content);
    }
    // The first four batches equal those that the export has read.
    const producer = kafka.producer();
    for (const n of [1, 2, 3, 4, 5]) await producer.send('clicks', { value: `{"n":${n}}`, timestamp: 1 });
    const running = await startExport(broker, directory);
    await Promise.race([waitUntil(() => running.status.connectors[0]!.records >= 5), running.stopped]);
    await running.close();
    assert.equal(running.status.connectors[0]!.warning, undefined);
    assert.deepEqual(read(directory).numbers, [1, 2, 3, 4, 5]);
    const link = readFileSync(join(directory, '_moldau/clicks/0/00000000000000000004.json'), 'utf8');
    assert.match(link, /^\{"format":3,"next":5,"version":"5","history":"v1 .*"valueConverter":"json"/);
  });

void test('rejects an export in a newer format, and leaves it unchanged', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  const directory = createTempDirectory(t);
  mkdirSync(join(directory, '_moldau/clicks/0'), { recursive: true });
  const path = join(directory, '_moldau/clicks/0/00000000000000000000.json');
  const link = JSON.stringify({ format: 4, next: 3, by: 'new', files: [] });
  writeFileSync(path, link);
  await send(broker, 0, 5);
  const running = await startExport(broker, directory);
  await assert.rejects(running.stopped, /has format 4, but this version supports format 3/);
  await running.close();
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((each) =>
    each.isFile(),
  );
  assert.deepEqual([files.length, readFileSync(path, 'utf8')], [1, link]);
});

void test('a number that Parquet cannot hold rejects one record, not the whole file', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  const directory = createTempDirectory(t);
  const amounts = Array.from({ length: 501 }, (_, n) => (n === 250 ? '18446744073709551611' : n));
  await kafka.producer().sendMany(
    'clicks',
    amounts.map((amount) => ({ value: `{"amount":${amount}}` })),
  );
  const config = { 'format.class': 'parquet', columns: 'amount:long' };
  const strict = await startExport(broker, directory, { ...config, 'errors.tolerance': 'none' });
  await assert.rejects(strict.stopped);
  await strict.close();
  assert.match(strict.status.connectors[0]!.reason!, /offset 250.*"amount".*outside the range of int64/);
  assert.deepEqual(await kafka.admin.groups.committed('connect-export'), []);
  assert.deepEqual(globSync('clicks/*', { cwd: directory }), []);

  const tolerant = await startExport(broker, directory, config);
  await waitUntil(() => tolerant.status.connectors[0]!.records === 501);
  await tolerant.close();
  const [name] = globSync('clicks/year=*/month=*/day=*/clicks+0+0000000000+0000000500.parquet', {
    cwd: directory,
  });
  const file = new Uint8Array(readFileSync(join(directory, name!))).buffer;
  assert.deepEqual(
    [(await parquetReadObjects({ file })).length, tolerant.status.connectors[0]!.skipped],
    [500, 1],
  );
});

void test('a dry run checks that the directory can be created, and creates nothing', async (t) => {
  const parent = createTempDirectory(t);
  const dryRun = (directory: string) =>
    openSink({ 'connector.class': 'files', directory }, { topics: [], records: [], reject: () => {} });
  await (await dryRun(join(parent, 'a', 'b'))).close?.();
  assert.deepEqual(globSync('*', { cwd: parent }), []);
  await assert.rejects(dryRun(join(import.meta.filename, 'a')), /cannot write to "directory"/);
});

void test('stops while no record fits the columns, and continues at the first one that does', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  const directory = createTempDirectory(t);
  const send = (amount: unknown, length: number) =>
    kafka.producer().sendMany(
      'clicks',
      Array.from({ length }, () => ({ value: JSON.stringify({ amount }) })),
    );
  await send(1, 1);
  await send('x', 299);
  const config = { 'format.class': 'parquet', columns: 'amount:long', 'flush.size': 50 };
  await using sink = await startExport(broker, directory, config);
  await waitUntil(() => sink.status.state === 'stalled');
  await send(2, 1);
  await waitUntil(() => sink.status.connectors[0]!.records === 301);
  await sink.close();
  const files = globSync('clicks/**/*.parquet', { cwd: directory })
    .toSorted()
    .map((name) => parquetReadObjects({ file: new Uint8Array(readFileSync(join(directory, name))).buffer }));
  assert.deepEqual((await Promise.all(files)).flat(), [{ amount: 1n }, { amount: 2n }]);
  assert.equal(sink.status.connectors[0]!.deadLetters, 299);
});
