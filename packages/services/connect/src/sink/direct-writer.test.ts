import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sinkRecord, writeAndFlush } from '../../test-support/open-sink.ts';
import { RecordError, RetriableError } from '../api/connector.ts';
import { toBufferingWriter } from './direct-writer.ts';
import { OverloadError } from '../toolkit/request-limit.ts';

/** Writes one batch, and rejects its first record. `findError` gets the size and the number of a request. */
async function deliver(length: number, findError: (size: number, request: number) => Error | undefined) {
  const sizes: number[] = [];
  const stored: number[] = [];
  const rejected: number[] = [];
  const records = Array.from({ length }, (_, offset) => sinkRecord(offset, null, {}));
  const writer = await toBufferingWriter({
    async write(part, { reject }) {
      if (part[0]!.offset === 0) reject(part[0]!, 'invalid');
      const error = findError(part.length, sizes.push(part.length));
      if (error !== undefined) throw error;
      stored.push(...part.map(({ offset }) => offset));
    },
  }).openPartition(records[0]!, new AbortController().signal);
  await writer.put(
    records,
    length,
    ({ offset }) => rejected.push(offset),
    async () => {},
  );
  let retries = 0;
  while ((await writer.flush(false).catch(() => 0)) !== length) assert.ok(++retries < 20, 'no progress');
  assert.deepEqual([stored, rejected], [[...records.keys()], [0]]);
  return { sizes, retries };
}

void test('halves the requests to a slow destination, and uses up no retries while it makes progress', async () => {
  const { sizes, retries } = await deliver(256, (size) => (size > 5 ? new OverloadError() : undefined));
  assert.deepEqual(sizes.slice(0, 7), [256, 128, 64, 32, 16, 8, 4]);
  assert.deepEqual([retries, sizes.slice(7).filter((size) => size > 4)], [6, [8, 8, 8]]);
});

void test('doubles the requests when the destination has recovered', async () => {
  const { sizes } = await deliver(127, (_, request) => (request <= 10 ? new OverloadError() : undefined));
  assert.deepEqual(sizes.slice(10), [1, 2, 4, 8, 16, 32, 64]);
});

void test('repeats only the failed request, with its size, when the destination is unreachable', async () => {
  const errors = [new OverloadError(), undefined, new RetriableError()];
  assert.deepEqual((await deliver(8, (_, request) => errors[request - 1])).sizes, [8, 4, 4, 4]);
});

void test('writes no further batch after another cluster has claimed the history', async () => {
  let history: string | undefined;
  const sink = toBufferingWriter({
    write: () => assert.fail('the former owner has written'),
    histories: {
      read: async () => history,
      update: async (_, change) => void (history = change(history) ?? history),
    },
  });
  const partition = { topic: 'clicks', partition: 0 };
  const { signal } = new AbortController();
  const former = await sink.openPartition(partition, signal);
  former.start!({ position: 0, baseVersion: 0n, history: () => '1/ epochs=0/0' });
  await sink.openPartition(partition, signal, { claim: () => '0/ epochs=1/-1', verify: async () => {} });
  await former.put(
    [sinkRecord(0, null, 1)],
    1,
    () => {},
    async () => {},
  );
  await assert.rejects(former.flush(true), { name: 'RewindError' });
});

void test('verifies the owner before it fences, and stores the history and the journal before a record', async () => {
  const steps: string[] = [];
  const step = (name: string) => async () => void steps.push(name);
  const record = sinkRecord(0, null, 1);
  const writer = await toBufferingWriter({
    acquire: step('fence'),
    write: step('record'),
    histories: { read: async () => undefined, update: step('history') },
    trackInserts: () => ({ add: step('journal'), undo: async () => undefined }),
  }).openPartition(record, new AbortController().signal, { claim: () => undefined, verify: step('verify') });
  writer.start!({ position: 0, baseVersion: 0n, history: () => 'history' });
  await writeAndFlush(writer, [record]);
  assert.deepEqual(steps, ['history', 'verify', 'fence', 'history', 'journal', 'record']);
});

void test('ignores the rejections of a request that has failed as a whole', async () => {
  const records = [0, 1].map((offset) => sinkRecord(offset, null, 1));
  const writer = await toBufferingWriter({
    async write(part, { reject }) {
      if (part.length === 1) return;
      reject(part[0]!, new RecordError('rolled back'));
      throw new RecordError('too large');
    },
  }).openPartition(records[0]!, new AbortController().signal);
  assert.deepEqual(await writeAndFlush(writer, records), []);
});
