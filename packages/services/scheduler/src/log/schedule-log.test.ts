import assert from 'node:assert/strict';
import { test } from 'node:test';
import { overrideLimits } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { MemoryCluster, TOPIC } from '../../test-support/memory-cluster.ts';
import { FetchLimits } from './fetch-limits.ts';
import { ScheduleLog } from './schedule-log.ts';

const HOUR = 3_600_000;

async function open(cluster = new MemoryCluster()) {
  const log = await ScheduleLog.open(cluster.kafka, TOPIC, cluster.signal);
  const read = async (waitMs = 0, endOffset?: () => number): Promise<string> => {
    let ids = '';
    await cluster.run(log.read((record) => (ids += String(Buffer.from(record.key!))), waitMs, endOffset));
    return ids;
  };
  const append = (ids: string, options = {}): void =>
    cluster.append(
      Array.from(ids, (id) => cluster.toRecord(id, 0)),
      options,
    );
  return { cluster, log, read, append };
}

test('visits the committed records that have a key, and stops at an open transaction', async () => {
  const { cluster, log, read, append } = await open();
  append('a');
  cluster.append([{ key: null, value: null }]);
  append('b', { producerId: 1 });
  append('c', { producerId: 2 });
  cluster.endTransaction(1, 'abort');
  cluster.endTransaction(2, 'commit');
  append('d', { producerId: 1 });
  assert.equal(log.isBlocked, false);
  assert.deepEqual([await read(), log.position, log.isBlocked], ['ac', 6, true]);
  cluster.endTransaction(1, 'commit');
  assert.deepEqual([await read(), log.position, log.isBlocked], ['d', 8, false]);
});

test('stops within a batch at the end offset, and continues there', async () => {
  const { log, read, append } = await open();
  append('abc');
  append('d');
  assert.deepEqual([await read(0, () => 2), log.position], ['ab', 2]);
  assert.deepEqual([await read(0, () => 2), await read()], ['', 'cd']);
});

test('reads many batches with one fetch, and pauses only after much work', async (t) => {
  const { cluster, read, append } = await open();
  const defer = t.mock.method(cluster.clock, 'defer');
  for (const id of 'abc') append(id.repeat(100));
  assert.deepEqual([(await read()).length, defer.mock.callCount()], [300, 0]);
  // Each of these records has 1,000 bytes, and counts as about 1,200.
  const large = cluster.toRecord('x', 0, { value: new Uint8Array(1000) });
  cluster.append(Array.from({ length: 2000 }, () => large));
  assert.deepEqual([(await read()).length, defer.mock.callCount()], [2000, 2]);
});

test('remembers the strongest codec', async () => {
  const { cluster, log, append } = await open();
  for (const [codec, strongest] of [
    ['none', 'none'],
    ['lz4', 'lz4'],
    ['snappy', 'lz4'],
  ] as const) {
    append('a', { codec });
    // The decompression needs no timer, but can run outside the event loop.
    let visits = 0;
    await Promise.all([log.read(() => visits++, 0), cluster.runFor(10)]);
    assert.deepEqual([visits, log.codec], [1, strongest]);
  }
});

test('retries a transient error for a limited time, and no other error', async () => {
  const { cluster, read, append } = await open();
  append('a');
  cluster.fetchErrors.push(...Array<number>(100).fill(ErrorCode.NOT_LEADER_OR_FOLLOWER));
  await assert.rejects(read(), { code: 'NOT_LEADER_OR_FOLLOWER' });
  cluster.fetchErrors.length = 9;
  assert.equal(await read(), 'a');
  cluster.fetchErrors.push(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  await assert.rejects(read(), { code: 'TOPIC_AUTHORIZATION_FAILED' });
  assert.partialDeepStrictEqual(cluster.fetches[0], {
    request: { isolationLevel: 1, minBytes: 1 },
    options: { disconnectOnTimeout: true, timeout: 10_000 },
  });
});

test('rejects a corrupt batch', async () => {
  const { cluster, read, append } = await open();
  append('a');
  cluster.batches[0]![70]! ^= 1;
  await assert.rejects(read(), { code: 'CORRUPT_MESSAGE' });
});

for (const [change, code, apply] of [
  ['deleted', 'TOPIC_DELETED', (cluster) => (cluster.topicId = undefined)],
  ['recreated', 'TOPIC_DELETED', (cluster) => (cluster.topicId = new Uint8Array(16).fill(2))],
  ['truncated', 'OFFSET_REMOVED', (cluster) => (cluster.startOffset = 1)],
  ['not read for 13 hours', 'READER_TOO_SLOW', (cluster) => cluster.clock.advance(13 * HOUR)],
  ['not read during a suspension', 'READER_TOO_SLOW', (cluster) => cluster.clock.jump(13 * HOUR)],
] satisfies [string, string, (cluster: MemoryCluster) => unknown][])
  test(`demands a reload if the topic was ${change}`, async () => {
    const { cluster, read } = await open();
    apply(cluster);
    await assert.rejects(read(), { name: 'ReloadError', code });
  });

test('counts as slow only since it last reached the end', async () => {
  const { cluster, read, append } = await open();
  const readLater = (endOffset?: () => number): Promise<string> => {
    cluster.clock.advance(11 * HOUR);
    return read(0, endOffset);
  };
  await readLater();
  await readLater();
  append('ab');
  await readLater(() => 1);
  await assert.rejects(readLater(), { code: 'READER_TOO_SLOW' });
});

test('without a long poll, fetches when the end moves, when it is woken, or after the wait', async () => {
  using _limits = overrideLimits(({ name, usual }) => (name === 'scheduler.long-polls' ? 0 : usual));
  const { cluster, log, read, append } = await open();
  const measure = async (event: () => void): Promise<number> => {
    const startMs = cluster.clock.monotonic();
    cluster.clock.setTimer(1100, event);
    await read(5000);
    assert.equal(cluster.fetches.at(-1)!.request.maxWaitMs, 0);
    return Math.floor((cluster.clock.monotonic() - startMs) / 1000);
  };
  await read();
  assert.deepEqual(
    [await measure(() => append('a')), await measure(() => log.wake()), await measure(() => {})],
    [1, 1, 5],
  );
});

test('without a long poll, fetches at once at its start and while it has a backlog', async (t) => {
  using _limits = overrideLimits(({ name, usual }) => (name === 'scheduler.long-polls' ? 0 : usual));
  const { cluster, read, append } = await open();
  const watch = t.mock.method(FetchLimits.of(cluster.kafka), 'watch');
  append('ab');
  assert.equal(await read(5000, () => 1), 'a');
  assert.equal(await read(5000), 'b');
  assert.equal(watch.mock.callCount(), 0);
  await read(5000);
  assert.equal(watch.mock.callCount(), 1);
});
