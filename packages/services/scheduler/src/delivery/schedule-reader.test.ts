import assert from 'node:assert/strict';
import { test } from 'node:test';
import { overrideLimits } from '@moldau/primitives';
import { MemoryCluster, TOPIC } from '../../test-support/memory-cluster.ts';
import { ScheduleLog } from '../log/schedule-log.ts';
import { NO_FLOOR } from '../log/schedule-window.ts';
import { ScheduleReader } from './schedule-reader.ts';

const HOUR = 3_600_000;

async function open(cluster: MemoryCluster, maxBytes = 1_000_000, floor = NO_FLOOR) {
  const log = await ScheduleLog.open(cluster.kafka, TOPIC, cluster.signal);
  const reader = new ScheduleReader(cluster.kafka, log, floor, () => maxBytes);
  const follow = () => cluster.run(reader.follow());
  return { reader, follow, lastWaitMs: () => cluster.fetches.at(-1)!.request.maxWaitMs };
}

test('is loaded once it has read what the log had at the start, and then uses long polls', async () => {
  using _limits = overrideLimits(({ name, usual }) => (name === 'client.state-fetch-bytes' ? 1 : usual));
  const cluster = new MemoryCluster();
  for (const id of 'ab') cluster.schedule(id, HOUR);
  const { reader, follow, lastWaitMs } = await open(cluster);
  const steps = [];
  for (const id of 'cde') {
    await follow();
    cluster.schedule(id, HOUR);
    steps.push([reader.isLoaded, lastWaitMs()]);
  }
  assert.deepEqual(steps, [
    [false, 0],
    [true, 500],
    [true, 30_000],
  ]);
});

test('reports a transaction that has blocked it for ten seconds at one offset', async () => {
  const cluster = new MemoryCluster();
  const { reader, follow } = await open(cluster);
  await follow();
  for (const producerId of [1, 2]) cluster.append([cluster.toRecord('a', 0)], { producerId });
  const isReported = async (): Promise<boolean> => {
    await follow();
    return reader.problem !== undefined;
  };
  assert.deepEqual([await isReported(), await isReported(), await isReported()], [false, false, true]);
  cluster.endTransaction(1, 'commit');
  assert.equal(await isReported(), false);
});

test('rejects a floor that is beyond the log or excludes a pending schedule', async () => {
  const cluster = new MemoryCluster();
  cluster.schedule('a', 1000);
  const dueMs = cluster.clock.now() + 1000;
  const load = async (floorMs: number, endOffset: number) =>
    (await open(cluster, 10_000, { point: { dueMs: floorMs, offset: 0 }, endOffset })).follow();
  await load(dueMs, 1);
  await assert.rejects(load(dueMs, 2), { code: 'WRONG_FLOOR' });
  await assert.rejects(load(dueMs + 1, 1), { code: 'WRONG_FLOOR' });
});

test('keeps the floor below the schedules that are set aside', async () => {
  const cluster = new MemoryCluster();
  const nowMs = cluster.clock.now();
  for (const id of '123') cluster.schedule(id, Number(id));
  const { reader, follow } = await open(cluster);
  await follow();
  assert.partialDeepStrictEqual(reader.describe(), { pending: 3, isExact: true, floor: { endOffset: 3 } });
  const [first, second, third] = reader.window.findDue(Infinity, 3);
  for (const schedule of [second, first, third]) {
    reader.setAside(schedule!);
    assert.equal(reader.nextDueMs, nowMs + 1);
  }
  assert.partialDeepStrictEqual(reader.describe(), { pending: 3, isExact: false });
});

test('refills a minute before the horizon, once half of the window is free', async () => {
  using _limits = overrideLimits(({ name, usual }) => (name === 'scheduler.garbage-slack-bytes' ? 0 : usual));
  const cluster = new MemoryCluster();
  for (let index = 0; index < 100; index++) cluster.schedule(`${index}`, HOUR + index);
  const { reader, follow } = await open(cluster, 4000);
  const { window } = reader;
  await follow();
  const { horizon } = window;
  while (window.bytes > 2000) {
    assert.equal(reader.refillAtMs, undefined);
    window.remove(window.findDue(Infinity, 1)[0]!);
  }
  // The first pass took 1 ms.
  assert.equal(reader.refillAtMs, horizon.dueMs - 60_000 - 4);
  cluster.schedule('unread', HOUR + 50);
  await cluster.run(reader.refill(cluster.signal));
  assert(window.horizon.dueMs > horizon.dueMs + 10 && window.bytes <= 8000);
  assert(window.findDue(Infinity, 100).every(({ offset }) => offset < 100));
  assert.equal(reader.bytes, window.bytes);
  cluster.startOffset = 101;
  await assert.rejects(cluster.run(reader.refill(cluster.signal)), { code: 'OFFSET_REMOVED' });
  cluster.topicId = new Uint8Array(16).fill(2);
  await assert.rejects(cluster.run(reader.refill(cluster.signal)), { code: 'TOPIC_DELETED' });
});

test('reads the whole record of a stub, unless compaction has removed it', async () => {
  const cluster = new MemoryCluster();
  for (const id of 'abc') cluster.schedule(id, 0, { value: Buffer.alloc(300, id) });
  const { reader, follow } = await open(cluster, 2000);
  await follow();
  const stub = reader.window.findDue(Infinity, 3)[1]!;
  const whole = await cluster.run(reader.readWhole(stub, cluster.signal));
  assert.deepEqual([stub.isStub, stub.value.length, whole.value], [true, 200, Buffer.alloc(300, 'b')]);
  cluster.batches.splice(1, 1);
  await assert.rejects(cluster.run(reader.readWhole(stub, cluster.signal)), { code: 'OFFSET_REMOVED' });
});
