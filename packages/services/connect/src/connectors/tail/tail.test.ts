// Tests the `tail` source with a real broker and real files.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdtempSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker, type TestBroker } from '@moldau/testing';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import { startConnectors, type RunningConnectors } from '../../process/start-connectors.ts';

function logFile(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-tail-'));
  t.after(() => rmSync(directory, { recursive: true }));
  return join(directory, 'shop.log');
}

function startTail(broker: TestBroker, file: string, overrides: object = {}): Promise<RunningConnectors> {
  const log = { 'connector.class': 'tail', topic: 'lines', file, 'poll.interval.ms': 10, ...overrides };
  return startConnectors({ kafka: { brokers: broker.brokers }, connectors: { log } });
}

async function read(broker: TestBroker, count: number): Promise<readonly string[]> {
  await using kafka = connect({ brokers: broker.brokers });
  const values: string[] = [];
  for await (const { value } of kafka.consumer({
    assign: [{ topic: 'lines', partition: 0 }],
    from: 'earliest',
  })) {
    values.push(Buffer.from(value!).toString());
    if (values.length === count) break;
  }
  return values;
}

void test('resumes from the stored offset if the log was rotated during a restart', async (t) => {
  await using broker = await startBroker({ topics: { lines: 1 } });
  const file = logFile(t);
  appendFileSync(file, 'one\ntwo\n');
  const first = await startTail(broker, file);
  assert.deepEqual(await read(broker, 2), ['one', 'two']);
  await first.close();
  appendFileSync(file, 'three\n');
  renameSync(file, `${file}.1`);
  appendFileSync(file, 'four\n');
  await using _second = await startTail(broker, file);
  assert.deepEqual(await read(broker, 4), ['one', 'two', 'three', 'four']);
});

void test('fails with a remedy at a malformed line, or skips it with errors.tolerance=all', async (t) => {
  await using broker = await startBroker({ topics: { lines: 1 } });
  const file = logFile(t);
  appendFileSync(file, '{"n":1}\nstarted\n{"n":2}\n');
  await using strict = await startTail(broker, file, { format: 'json' });
  await assert.rejects(strict.stopped);
  assert.equal(strict.status.connectors[0]!.state, 'failed');
  assert.match(
    strict.status.connectors[0]!.reason,
    /Cannot send a line of .*shop.log: .*started.*errors.tolerance=all/,
  );
  await using _tolerant = await startTail(broker, file, { format: 'json', 'errors.tolerance': 'all' });
  assert.deepEqual(await read(broker, 2), ['{"n":1}', '{"n":2}']);
});

void test('skips a line that the broker rejects, and keeps the lines around it', async (t) => {
  await using broker = await startBroker({ topics: { lines: 1 } });
  const file = logFile(t);
  const line = (year: number, path: string): string =>
    `::1 - - [20/Dec/${year}:09:00:00 +0000] "GET ${path} HTTP/1.1" 200 5\n`;
  const lines = [
    line(2020, '/a'),
    line(9999, '/future'),
    line(2020, `/${'x'.repeat(900_000)}`),
    line(2020, '/b'),
  ];
  appendFileSync(file, lines.join(''));
  await using _running = await startTail(broker, file, { format: 'common', 'errors.tolerance': 'all' });
  const paths = (await read(broker, 2)).map((value) => (JSON.parse(value) as { path: string }).path);
  assert.deepEqual(paths.sort(), ['/a', '/b']);
});

void test(
  'reads each regular file once, despite FIFOs, link loops and links that lead elsewhere',
  POSIX_ONLY,
  async (t) => {
    await using broker = await startBroker({ topics: { lines: 1 } });
    const [file, outside] = [logFile(t), logFile(t)];
    const directory = dirname(file);
    appendFileSync(file, 'one\n');
    appendFileSync(outside, 'outside\n');
    appendFileSync(join(directory, 'z.log'), 'last\n');
    execFileSync('mkfifo', [join(directory, 'a.log')]);
    symlinkSync('b.log', join(directory, 'b.log'));
    symlinkSync(file, join(directory, 'current.log'));
    symlinkSync(outside, join(directory, 'd.log'));
    symlinkSync('/dev/zero', join(directory, 'e.log'));
    const confined = await startTail(broker, join(directory, '*.log'));
    assert.deepEqual(await read(broker, 2), ['one', 'last']);
    await confined.close();
    await using _following = await startTail(broker, join(directory, '*.log'), { 'follow.symlinks': true });
    assert.deepEqual(await read(broker, 3), ['one', 'last', 'outside']);
  },
);
