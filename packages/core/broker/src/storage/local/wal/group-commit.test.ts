import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { LogError } from '../../partition-log.ts';
import {
  KB,
  LocalLogFixture,
  appendMany,
  batchAt,
  sliceBaseOffsets,
  range,
  readAll,
} from '../../../../test-support/storage/local-log-fixture.ts';

const ALL = { maxBytes: 1e9, atLeastOneBatch: true, upToOffset: Infinity };

describe('group commit', () => {
  it('neither acknowledges nor serves a batch before its write completes', async () => {
    const fixture = await LocalLogFixture.start();
    const log = await fixture.open();
    fixture.observers[0]!.drainEvents();
    log.append([batchAt(0, { records: 3 })]);
    assert.deepEqual([log.endOffset, log.durableEndOffset], [3, 0]);
    assert.deepEqual(sliceBaseOffsets(await log.read(0, ALL)), []);
    assert.deepEqual(fixture.observers[0]!.drainEvents(), []);
    await fixture.runFor();
    assert.deepEqual(fixture.observers[0]!.drainEvents(), ['durable 3']);
    assert.deepEqual(
      sliceBaseOffsets(await log.read(1, ALL)),
      [0],
      'returns the entire batch that contains the offset',
    );
  });

  it('uses one durable write for all appends of an event loop tick', async () => {
    const fixture = await LocalLogFixture.start();
    const logs = [];
    for (let i = 0; i < 1000; i++) logs.push(await fixture.open(i));
    logs[0]!.append([batchAt(0)]);
    await fixture.runFor();
    assert.deepEqual(
      await fixture.names(),
      ['reserve', 'wal'],
      'partitions have no directory before their first flush',
    );
    const before = fixture.count('writeDurably');
    for (const log of logs) appendMany(log, 2);
    await fixture.runFor();
    assert.equal(fixture.count('writeDurably') - before, 1);
    assert(logs.every((log) => log.durableEndOffset === log.endOffset));
  });

  it('puts appends made during a write into the next commit', async () => {
    const fixture = await LocalLogFixture.start();
    const log = await fixture.open();
    appendMany(log, 1);
    await fixture.runFor();
    const before = fixture.count('writeDurably');
    fixture.observers[0]!.drainEvents();
    appendMany(log, 1);
    fixture.scheduler.clock.runOne();
    appendMany(log, 5);
    await fixture.runFor();
    assert.deepEqual(fixture.observers[0]!.drainEvents(), ['durable 2', 'durable 7']);
    assert.equal(fixture.count('writeDurably') - before, 2);
  });

  it('with os durability never syncs, and survives a killed process', async () => {
    const fixture = await LocalLogFixture.start({ durability: 'os' });
    const log = await fixture.open();
    appendMany(log, 50);
    await fixture.runFor(100);
    assert.equal(log.durableEndOffset, 50);
    assert.equal(fixture.count('writeDurably'), 0);
    await fixture.kill();
    assert.deepEqual(await readAll(fixture, await fixture.open()), range(0, 50));
  });
});

describe('a lingering commit', () => {
  const LINGER = { commitLingerMs: 50, directMinBytes: 10 * KB };

  it('starts when the linger of its first batch has passed', async () => {
    const fixture = await LocalLogFixture.start(LINGER);
    const log = await fixture.open();
    for (let round = 0; round < 2; round++) {
      appendMany(log, 1);
      await fixture.runFor(40);
      appendMany(log, 1);
      await fixture.runFor(9);
      assert.equal(log.durableEndOffset, 2 * round);
      await fixture.runFor(10);
      assert.equal(log.durableEndOffset, 2 * round + 2);
    }
  });

  it('starts as soon as it has enough bytes per partition for direct writes', async () => {
    const fixture = await LocalLogFixture.start(LINGER);
    const [a, b] = [await fixture.open(0), await fixture.open(1)];
    appendMany(a, 9, { size: KB });
    appendMany(b, 9, { size: KB });
    await fixture.runFor(10);
    assert.equal(a.durableEndOffset, 0);
    appendMany(b, 2, { size: KB });
    await fixture.runFor(10);
    assert.deepEqual([a.durableEndOffset, b.durableEndOffset], [9, 11]);
  });

  it('does not wait if it has too many partitions for direct writes', async () => {
    const fixture = await LocalLogFixture.start({ ...LINGER, directMaxPartitions: 1 });
    const logs = [await fixture.open(0), await fixture.open(1)];
    for (const log of logs) appendMany(log, 1);
    await fixture.runFor(10);
    assert(logs.every((log) => log.durableEndOffset === 1));
  });
});

describe('a failed sync', () => {
  it('fails the pending batches of every partition and stops the store', async () => {
    const fixture = await LocalLogFixture.start();
    const [a, b] = [await fixture.open(0), await fixture.open(1)];
    appendMany(a, 2);
    await fixture.runFor();
    for (const observer of fixture.observers) observer.drainEvents();
    fixture.disk.faults.fail({ operation: 'sync', path: 'wal' });
    appendMany(a, 1);
    fixture.scheduler.clock.runOne();
    appendMany(b, 1);
    await fixture.runFor();
    assert.deepEqual(fixture.observers[0]!.drainEvents(), ['discarded 2 FAILED']);
    assert.deepEqual(fixture.observers[1]!.drainEvents(), ['discarded 0 FAILED']);
    assert.deepEqual([a.endOffset, b.endOffset], [2, 0]);
    assert.equal(fixture.fatal.length, 1);
    assert.match(fixture.fatal[0]!.message, /Writing to \/data\/log failed: .*sync/);
    assert.throws(() => a.append([batchAt(2)]), { code: 'FAILED' });
    await fixture.run(fixture.store.close());
    await fixture.powerCut();
    assert.deepEqual((await readAll(fixture, await fixture.open(0))).slice(0, 2), [0, 1]);
  });
});

describe('a full disk', () => {
  it('fails the commit, rejects appends immediately, and resumes once there is space', async () => {
    const fixture = await LocalLogFixture.start({
      diskFullProbeMs: 100,
      diskFullResumeBytes: 512 * KB,
      reserveBytes: 0,
    });
    const log = await fixture.open();
    fixture.disk.setCapacity(100 * KB);
    appendMany(log, 2);
    await fixture.runFor();
    assert.deepEqual(fixture.observers[0]!.drainEvents(), ['restore nothing at 0', 'discarded 0 NO_SPACE']);
    assert.equal(log.endOffset, 0);
    assert.throws(
      () => log.append([batchAt(0)]),
      (error) => error instanceof LogError && error.code === 'NO_SPACE' && /full/.test(error.message),
    );
    await fixture.runFor(500);
    assert.throws(() => log.append([batchAt(0)]), { code: 'NO_SPACE' });
    fixture.disk.setCapacity(10_000 * KB);
    await fixture.runFor(200);
    appendMany(log, 2);
    await fixture.runFor();
    assert.deepEqual(fixture.observers[0]!.drainEvents(), ['durable 2']);
    assert.deepEqual(fixture.fatal, []);
  });
});

describe('backpressure', () => {
  it('starts when flushing lags, rejects appends beyond the limit, and ends after a flush', async () => {
    const fixture = await LocalLogFixture.start({
      pressureBytes: 20 * KB,
      flushBytes: 10 * KB,
      unwrittenMaxBytes: 40 * KB,
      tailMaxBytes: 20 * KB,
    });
    const log = await fixture.open();
    const changes: boolean[] = [];
    fixture.store.onPressure((pressure) => changes.push(pressure));
    appendMany(log, 21, { size: KB });
    assert.equal(fixture.store.pressure, true);
    appendMany(log, 20, { size: KB });
    assert.throws(() => log.append([batchAt(log.endOffset)]), { code: 'NO_SPACE' });
    await fixture.runFor(50);
    assert.equal(fixture.store.pressure, false);
    assert.deepEqual(changes, [true, false]);
    assert(fixture.store.memoryUse.tails <= 20 * KB, `${fixture.store.memoryUse.tails} bytes are held`);
    assert.deepEqual(await readAll(fixture, log), range(0, 41));
  });
});
