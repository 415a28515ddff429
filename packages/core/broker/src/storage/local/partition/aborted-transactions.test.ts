import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { AbortedTransaction } from '../../aborted-transaction.ts';
import type { PartitionLog } from '../../partition-log.ts';
import {
  createCompactedLog,
  DIRECTORY,
  KB,
  LocalLogFixture,
  TEST_CONFIG,
  batchAt,
} from '../../../../test-support/storage/local-log-fixture.ts';
import type { LocalPartitionLog } from './local-partition-log.ts';
import { ABORTED_ENTRY_BYTES, decodeAborted, encodeAborted } from '../segment/transaction-index.ts';

/** Appends two batches and records the second as the abort marker of the first. */
function abort(log: PartitionLog, producerId = 1): AbortedTransaction {
  const firstOffset = log.endOffset;
  log.append([batchAt(firstOffset)]);
  const lastOffset = log.endOffset;
  log.append([batchAt(lastOffset)]);
  const aborted = { producerId, firstOffset, lastOffset, lastStableOffset: lastOffset + 1 };
  log.recordAborted(aborted);
  return aborted;
}

function find(
  fixture: LocalLogFixture,
  log: PartitionLog,
  from: number,
  upTo: number,
): Promise<readonly AbortedTransaction[]> {
  return fixture.run(Promise.resolve(log.abortedTransactions(from, upTo)));
}

const startCheckpoint = (log: PartitionLog): Promise<void> =>
  (log as LocalPartitionLog).state.context.awaitCheckpoint(log as LocalPartitionLog);
const checkpoint = (fixture: LocalLogFixture, log: PartitionLog): Promise<void> =>
  fixture.run(startCheckpoint(log));

test("encodes entries in Kafka's 34-byte format", () => {
  const entry = { producerId: 4000, firstOffset: 5, lastOffset: 300, lastStableOffset: 299 };
  assert.equal(
    Buffer.from(encodeAborted([entry])).toString('hex'),
    ['0000', '0000000000000fa0', '0000000000000005', '000000000000012c', '000000000000012b'].join(''),
  );
});

test('finds entries in files and in memory, and needs no file near the end of the log', async () => {
  const fixture = await LocalLogFixture.start();
  const log = await fixture.open(0, { ...TEST_CONFIG, segmentBytes: 250 * KB });
  const all: AbortedTransaction[] = [];
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < 400; i++) all.push(abort(log, i));
    await fixture.runFor();
    if (round < 2) await checkpoint(fixture, log);
  }
  const segments = (await fixture.names('topic-0')).filter((name) => name.endsWith('.txnindex'));
  assert(segments.length > 1, segments.join());
  const end = log.endOffset;
  for (const [from, upTo] of [
    [0, end],
    [0, 1],
    [1199, 1201],
    [1200, 1200],
    [end - 1, end],
    [end - 1000, end - 990],
  ] as const) {
    const expected = all.filter(({ firstOffset, lastOffset }) => lastOffset >= from && firstOffset < upTo);
    assert.deepEqual(await find(fixture, log, from, upTo), expected, `from ${from} to ${upTo}`);
  }
  assert.deepEqual(log.abortedTransactions(end - 100, end), all.slice(-50));
  await fixture.reopen();
  const again = await fixture.open(0, { ...TEST_CONFIG, segmentBytes: 250 * KB });
  assert.deepEqual(await find(fixture, again, 0, end), all);
});

test('finds transactions by overlap with the range, regardless of marker position', async () => {
  const fixture = await LocalLogFixture.start();
  const log = await fixture.open();
  for (let i = 0; i < 10; i++) log.append([batchAt(log.endOffset)]);
  log.recordAborted({ producerId: 2, firstOffset: 6, lastOffset: 8, lastStableOffset: 1 });
  log.recordAborted({ producerId: 1, firstOffset: 1, lastOffset: 9, lastStableOffset: 10 });
  await fixture.runFor();
  const producers = async (from: number, upTo: number): Promise<number[]> =>
    (await find(fixture, log, from, upTo)).map(({ producerId }) => producerId);
  assert.deepEqual(await producers(0, 3), [1], 'its marker follows that of a later transaction');
  assert.deepEqual(await producers(0, 1), []);
  assert.deepEqual(await producers(7, 8), [2, 1]);
  assert.deepEqual(await producers(9, 10), [1]);
});

test('deletes an index together with its segment', async () => {
  const fixture = await LocalLogFixture.start();
  const config = { ...TEST_CONFIG, segmentBytes: 20 * KB };
  const log = await fixture.open(0, config);
  for (let i = 0; i < 200; i++) abort(log, i);
  await fixture.runFor();
  await checkpoint(fixture, log);
  const indexes = async () => (await fixture.names('topic-0')).filter((name) => name.includes('.txnindex'));
  const before = await indexes();
  await fixture.run(log.deleteBefore(log.endOffset - 10));
  await fixture.runFor(50);
  const dropped = (await indexes()).filter((name) => name.endsWith('.deleted'));
  assert.equal(dropped.length, before.length - 1);
  await fixture.runFor(config.fileDeleteDelayMs + 100);
  assert.deepEqual(await indexes(), before.slice(-1));
  assert.deepEqual(
    (await find(fixture, log, log.startOffset, log.endOffset)).map(({ producerId }) => producerId),
    [195, 196, 197, 198, 199],
  );
});

test('keeps the entries of an earlier index when a crash has emptied a later one', async () => {
  const fixture = await LocalLogFixture.start();
  const config = { ...TEST_CONFIG, segmentBytes: 20 * KB };
  const log = await fixture.open(0, config);
  const all = [abort(log)];
  await fixture.runFor();
  await checkpoint(fixture, log);
  for (let i = 0; i < 200; i++) all.push(abort(log, i));
  await fixture.runFor();
  // The indexes of several segments become durable, but no checkpoint covers them.
  fixture.disk.faults.fail({ operation: 'open', path: `${DIRECTORY}/checkpoint`, code: 'IO' });
  await assert.rejects(checkpoint(fixture, log));
  await fixture.kill();
  const replayed = await fixture.open(0, config);
  // The fixture's observer does not replay abort markers.
  for (const aborted of all.slice(1)) replayed.recordAborted(aborted);
  await checkpoint(fixture, replayed);
  assert.deepEqual(await find(fixture, replayed, 0, replayed.endOffset), all);
});

test('drops the entries of a failed commit', async () => {
  const fixture = await LocalLogFixture.start({
    diskFullProbeMs: 50,
    diskFullResumeBytes: 1,
    reserveBytes: 0,
  });
  const log = await fixture.open();
  const kept = abort(log, 1);
  await fixture.runFor();
  fixture.disk.faults.fail({
    operation: 'write',
    path: `${DIRECTORY}/wal/`,
    code: 'NO_SPACE',
    times: Infinity,
  });
  abort(log, 2);
  await fixture.runFor(20);
  fixture.disk.faults.clear();
  await fixture.runFor(200);
  const next = abort(log, 3);
  await fixture.runFor();
  assert.deepEqual(await find(fixture, log, 0, log.endOffset), [kept, next]);
});

test('decodes arbitrary bytes to a valid entry or to undefined', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), fc.nat(), (bytes, from) => {
      const entry = decodeAborted(bytes, 0, from);
      if (entry === undefined) return;
      assert(entry.firstOffset < entry.lastOffset && entry.lastOffset >= from);
      assert.deepEqual(
        Buffer.from(encodeAborted([entry])),
        Buffer.from(bytes.subarray(0, ABORTED_ENTRY_BYTES)),
      );
    }),
  );
  const entry = { producerId: 1, firstOffset: 2, lastOffset: 3, lastStableOffset: 4 };
  const bytes = encodeAborted([entry]);
  assert.deepEqual(decodeAborted(bytes, 0, 3), entry);
  assert.equal(decodeAborted(bytes, 0, 4), undefined, 'out of order');
  assert.equal(decodeAborted(bytes.subarray(0, 33), 0, 0), undefined, 'truncated');
  for (const at of [1, 2, 10, 18, 26])
    assert.equal(decodeAborted(bytes.with(at, 0xff), 0, 0), undefined, `corrupt at byte ${at}`);
});

test('makes the name of an index durable that a killed process has created', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const fixture = await LocalLogFixture.start({}, seed);
    const config = { ...TEST_CONFIG, segmentBytes: 500 };
    const first = await fixture.open(0, config);
    const all = [abort(first, 1), abort(first, 2), abort(first, 3)];
    await fixture.runFor(20);
    const replayAfterKill = async (): Promise<LocalPartitionLog> => {
      await fixture.kill();
      const log = await fixture.open(0, config);
      for (const aborted of all) log.recordAborted(aborted);
      return log as LocalPartitionLog;
    };
    const second = await replayAfterKill();
    await fixture.run(Promise.race([fixture.stallAt(/^metadata sync .*topic-0$/), second.sync(true)]));
    await checkpoint(fixture, await replayAfterKill());
    await fixture.powerCut();
    assert.deepEqual(await find(fixture, await fixture.open(0, config), 0, 6), all, `seed ${seed}`);
  }
});

test('syncs an index that a killed process has rebuilt, before a newer index exists', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const config = { ...TEST_CONFIG, segmentBytes: 1 };
    const { fixture, writer } = await createCompactedLog(config, seed);
    const abortOne = async (): Promise<void> => {
      writer.write({ records: [['key', 'aborted']], producerId: 1, transactional: true });
      writer.end(1, 'abort');
      await fixture.runFor(20);
      await checkpoint(fixture, writer.log);
    };
    const open = async () => writer.reopened(await fixture.open(0, config), fixture.observers[0]!);
    await abortOne();
    await fixture.reopen();
    const index = (await fixture.names('topic-0')).find((name) => name.endsWith('.txnindex'))!;
    await fixture.run(fixture.disk.remove(`${DIRECTORY}/topic-0/${index}`));
    await open();
    const killed = fixture.stallAt(/^sync sync .*\.txnindex$/);
    await fixture.run(Promise.race([writer.log.abortedTransactions(0, 2), killed]));
    await fixture.kill();
    await open();
    await abortOne();
    await fixture.powerCut();
    await open();
    assert.equal((await find(fixture, writer.log, 0, 4)).length, 2, `seed ${seed}`);
  }
});

test('does not restore a snapshot whose index entries a killed process has truncated', async () => {
  const { fixture, writer } = await createCompactedLog(TEST_CONFIG, 1, { maxFlushedAtStartup: 0 });
  fixture.observers[0]!.snapshot = Buffer.from('producers');
  for (const isLast of [false, true]) {
    writer.write({ records: [['key', 'aborted']], producerId: 1, transactional: true });
    writer.end(1, 'abort');
    await fixture.runFor(20);
    const killed = isLast ? [fixture.stallAt(/checkpoint\.tmp/)] : [];
    await fixture.run(Promise.race([...killed, startCheckpoint(writer.log)]));
  }
  // The recovery carries the batches over, so the second snapshot is beyond the end of the segments.
  await fixture.kill();
  writer.reopened(await fixture.open(), fixture.observers[0]!);
  assert.equal((await find(fixture, writer.log, 0, 4)).length, 2);
  // A new start offset makes the next recovery flush the batches.
  void fixture.stallAt(/checkpoint\.tmp/);
  await fixture.run(writer.log.deleteBefore(1));
  await fixture.kill();
  writer.reopened(await fixture.open(), fixture.observers[0]!);
  assert.equal((await find(fixture, writer.log, 2, 4)).length, 1);
});
