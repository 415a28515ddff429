// Tests the `files` sink against a real broker. It must store each record once and in order across worker
// restarts.
import assert from 'node:assert/strict';
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { connect, json, string, topic } from '@moldau/client';
import { startBroker, type TestBroker } from '@moldau/testing';
import { parquetReadObjects } from 'hyparquet';
import { runConnectors, type RunningConnectors } from '../run-connectors.ts';

const clicks = topic('clicks', { key: string(), value: json<{ n: number }>() });

function folderFor(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'moldau-files-'));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

async function send(broker: TestBroker, from: number, to: number): Promise<void> {
  await using kafka = connect({ brokers: broker.brokers });
  const records = Array.from({ length: to - from }, (_, at) => ({
    key: `k${at % 7}`,
    value: { n: from + at },
  }));
  await kafka.producer().sendMany(clicks, records);
}

function archive(broker: TestBroker, folder: string, more: object = {}): Promise<RunningConnectors> {
  return runConnectors({
    kafka: { brokers: broker.brokers },
    connectors: { archive: { 'connector.class': 'files', topics: 'clicks', folder, ...more } },
  });
}

async function until(done: () => boolean): Promise<void> {
  while (!done()) await new Promise((resolve) => setTimeout(resolve, 10));
}

/** Returns the names of the published files and the numbers in them, ordered by file name. */
function read(folder: string): { readonly names: string[]; readonly numbers: number[] } {
  const names = globSync('clicks/**/*.jsonl', { cwd: folder }).sort();
  const numbers = names.flatMap((name) =>
    readFileSync(join(folder, name), 'utf8')
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { n: number }).n),
  );
  return { names, numbers };
}

void test('stores each record once, in partition order, in files named by offsets', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  const folder = folderFor(t);
  await send(broker, 0, 25);
  const running = await archive(broker, folder, { 'flush.size': 10 });
  await until(() => running.status[0]!.records === 25);
  await running.close();
  const { names, numbers } = read(folder);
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

void test('resumes after the archive\'s last record even if the group has no committed offsets', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 3 } });
  const folder = folderFor(t);
  await send(broker, 0, 100);
  const first = await archive(broker, folder);
  await until(() => first.status[0]!.records === 100);
  await first.close();
  await send(broker, 100, 150);
  const second = await archive(broker, folder, { 'group.id': 'another' });
  await until(() => second.status[0]!.records === 150);
  await second.close();
  const { numbers } = read(folder);
  assert.deepEqual(
    numbers.toSorted((a, b) => a - b),
    Array.from({ length: 150 }, (_, n) => n),
  );
});

void test('fails if the topic was deleted and recreated, instead of skipping the new records', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  const folder = folderFor(t);
  await send(broker, 0, 20);
  const first = await archive(broker, folder);
  await until(() => first.status[0]!.records === 20);
  await first.close();
  await using another = await startBroker({ topics: { clicks: 1 } });
  await send(another, 0, 5);
  const second = await archive(another, folder);
  await second.ended();
  assert.match(
    second.status[0]!.trouble!,
    /has clicks-0 up to offset 20, but the partition ends at offset 5. The topic was probably deleted and recreated/,
  );
  await second.close();
});

void test('a number that Parquet cannot hold rejects one record, not the whole file', async (t) => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  const folder = folderFor(t);
  const amounts = Array.from({ length: 501 }, (_, n) => (n === 250 ? '18446744073709551611' : n));
  await kafka.producer().sendMany(
    'clicks',
    amounts.map((amount) => ({ value: `{"amount":${amount}}` })),
  );
  const config = { 'format.class': 'parquet', columns: 'amount:long' };
  const strict = await archive(broker, folder, config);
  await strict.ended();
  await strict.close();
  assert.match(strict.status[0]!.trouble!, /offset 250.*"amount".*outside the range of int64/);
  assert.deepEqual(await kafka.admin.groups.committed('connect-archive'), []);
  assert.deepEqual(globSync('clicks/*', { cwd: folder }), []);

  const tolerant = await archive(broker, folder, { ...config, 'errors.tolerance': 'all' });
  await until(() => tolerant.status[0]!.records === 501);
  await tolerant.close();
  const file = new Uint8Array(readFileSync(join(folder, 'clicks/clicks+0+0000000000+0000000500.parquet')))
    .buffer;
  assert.deepEqual([(await parquetReadObjects({ file })).length, tolerant.status[0]!.passedOver], [500, 1]);
});
