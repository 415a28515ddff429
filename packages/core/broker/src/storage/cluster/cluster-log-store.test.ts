import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import {
  KB,
  TEST_CONFIG,
  appendMany,
  sliceBaseOffsets,
  batchAt,
  range,
  readAll,
} from '../../../test-support/storage/log-fixture.ts';
import type { LogError } from '../partition-log.ts';
import { ClusterFixture, partitionId } from '../../../test-support/storage/cluster/cluster-fixture.ts';

const ALL = { maxBytes: 1024 * KB, atLeastOneBatch: true, upToOffset: Infinity };

describe('ClusterLogStore', () => {
  it('commits the pending batches of all partitions together and notifies each observer', async () => {
    const fixture = new ClusterFixture();
    const process = fixture.start();
    const logs = [await process.lead(0), await process.lead(1)];
    for (const log of logs) appendMany(log, 3);
    assert.deepEqual(
      logs.map((log) => log.durableEndOffset),
      [0, 0],
    );
    await fixture.runFor();
    assert.equal(process.store.commitCount, 1);
    for (const [partition, log] of logs.entries()) {
      assert.equal(log.durableEndOffset, 3);
      assert.deepEqual(process.observers[partition]!.drainEvents(), ['restore nothing at 0', 'durable 3']);
      assert.deepEqual(sliceBaseOffsets(await log.read(1, ALL)), [1, 2]);
    }
    await fixture.materializeJournal();
    assert.equal(fixture.sequencer.partitions[0]!.rows.length, 1);
    assert.equal(fixture.objects.objects.size, 0, 'small batches need no object');
  });

  it('uploads large appends of many partitions as one object without delaying small appends of others', async () => {
    const fixture = new ClusterFixture({ objectBytes: 512 * KB });
    const process = fixture.start();
    const logs = [await process.lead(0), await process.lead(1), await process.lead(2)];
    appendMany(logs[0]!, 20, { size: 20 * KB });
    appendMany(logs[1]!, 20, { size: 20 * KB });
    logs[2]!.append([batchAt(0)]);
    await fixture.runFor(6);
    assert.deepEqual(
      logs.map((log) => log.durableEndOffset),
      [0, 0, 1],
    );
    // Even a small batch waits for an earlier upload of its partition.
    logs[0]!.append([batchAt(20)]);
    await fixture.runFor(6);
    assert.equal(logs[0]!.durableEndOffset, 0);
    await fixture.runFor(200);
    assert.deepEqual(
      logs.map((log) => log.durableEndOffset),
      [21, 20, 1],
    );
    assert.equal(fixture.objects.objects.size, 1);
    assert.deepEqual(await readAll(fixture, logs[0]!), range(0, 21));
  });

  it('gives the next leader all committed batches, from rows and objects', async () => {
    const fixture = new ClusterFixture();
    const first = await fixture.start().lead(0);
    for (let group = 0; group < 5; group++) {
      appendMany(first, 10, { size: group % 2 === 0 ? 300 : 30 * KB });
      await fixture.runFor(150);
    }
    const process = fixture.start({ firstReadBytes: 64 * KB, readAheadBytes: 100 * KB });
    const second = await process.lead(0, 1);
    assert.equal(second.durableEndOffset, 50);
    assert.equal(second.latestEpoch, 0);
    assert.deepEqual(process.observers[0]!.drainEvents(), [
      'restore nothing at 0',
      ...range(0, 50).map((offset) => `replay ${offset}`),
    ]);
    assert.deepEqual(await readAll(fixture, second), range(0, 50));
    assert.deepEqual(await readAll(fixture, second, 17), range(17, 50));
  });

  it('restores the next leader from the latest snapshot', async () => {
    const fixture = new ClusterFixture({ snapshotIntervalMs: 1000 });
    const process = fixture.start();
    const log = await process.lead(0, 3);
    process.observers[0]!.snapshot = Buffer.from('what producers did');
    appendMany(log, 5, { epoch: 3 });
    await fixture.runFor(3000);
    appendMany(log, 2, { epoch: 3 });
    await fixture.runFor();
    const next = fixture.start();
    const opened = await next.lead(0, 4);
    assert.deepEqual(next.observers[0]!.drainEvents(), [
      'restore what producers did at 5',
      'replay 5',
      'replay 6',
    ]);
    assert.deepEqual(opened.endOffsetForEpoch(3), { epoch: 3, endOffset: 7 });
  });

  it('fences a leader with a stale epoch and discards its uncommitted batches', async () => {
    const fixture = new ClusterFixture();
    const old = fixture.start();
    const before = await old.lead(0);
    const other = await old.lead(1);
    appendMany(before, 2);
    await fixture.runFor();
    old.observers[0]!.drainEvents();
    const after = await fixture.start().lead(0, 1);
    appendMany(before, 3);
    appendMany(other, 1);
    await fixture.runFor();
    assert.deepEqual(old.observers[0]!.drainEvents(), ['discarded 2 FENCED']);
    assert.equal(before.endOffset, 2);
    assert.throws(() => appendMany(before, 1), { code: 'FENCED' });
    assert.equal(other.durableEndOffset, 1, 'other partitions in the group are committed');
    assert.equal(after.endOffset, 2);
    appendMany(after, 1, { epoch: 1 });
    await fixture.runFor();
    assert.deepEqual(await readAll(fixture, after), range(0, 3));
    await assert.rejects(old.open(0, 0), { code: 'FENCED' });
  });

  it('resolves the outcome of a commit that got no response', async () => {
    for (const code of ['LOST', 'DROPPED', 'LATE'] as const) {
      const fixture = new ClusterFixture();
      const process = fixture.start();
      const log = await process.lead(0);
      fixture.faults.fail({ operation: 'commit', code });
      appendMany(log, 3);
      await fixture.runFor(7_000);
      appendMany(log, 1);
      assert.equal(log.durableEndOffset, 0, `${code}: nothing is acknowledged while the outcome is unknown`);
      await fixture.runFor(60_000);
      assert.equal(log.durableEndOffset, 4, code);
      assert.deepEqual(
        process.observers[0]!.drainEvents(),
        ['restore nothing at 0', 'durable 3', 'durable 4', 'snapshot 4'],
        code,
      );
      assert.deepEqual(await readAll(fixture, await fixture.start().lead(0, 1)), range(0, 4), code);
    }
  });

  it('ignores the outcome of a commit if the log was released while it was being resolved', async (t) => {
    for (const code of ['LOST', 'DROPPED'] as const) {
      const fixture = new ClusterFixture();
      const process = fixture.start();
      const [released, kept] = [await process.lead(0), await process.lead(1)];
      const claim = fixture.sequencer.claim.bind(fixture.sequencer);
      const releaseAndClaim: typeof claim = (...args) => {
        void process.store.release(partitionId(0));
        return claim(...args);
      };
      t.mock.method(fixture.sequencer, 'claim', releaseAndClaim, { times: 1 });
      fixture.faults.fail({ operation: 'commit', code });
      appendMany(released, 3);
      appendMany(kept, 3);
      await fixture.runFor(60_000);
      assert.deepEqual(process.fatal, [], code);
      assert.deepEqual([released.durableEndOffset, kept.durableEndOffset], [0, 3], code);
    }
  });

  it('buffers appends up to a limit during a PostgreSQL outage, then recovers', async () => {
    const fixture = new ClusterFixture({ unwrittenMaxBytes: 10 * KB, pressureBytes: 4 * KB });
    const process = fixture.start();
    const log = await process.lead(0);
    fixture.faults.setRates({ commit: 1, claim: 1 });
    appendMany(log, 11, { size: KB });
    assert.equal(process.store.pressure, true);
    assert.throws(() => appendMany(log, 1), { code: 'UNAVAILABLE' });
    await fixture.runFor(100_000);
    assert.equal(log.durableEndOffset, 0);
    assert.deepEqual(process.warnings.length, 1);
    fixture.faults.clear();
    await fixture.runFor(60_000);
    assert.equal(log.durableEndOffset, 11);
    assert.equal(process.store.pressure, false);
    assert.deepEqual(process.warnings, ['PostgreSQL is unavailable']);
    assert.deepEqual(process.infos, ['PostgreSQL is available again']);
    appendMany(log, 1);
  });

  it('uploads again under a new ID if the object was marked for deletion', async () => {
    const fixture = new ClusterFixture();
    const process = fixture.start();
    const log = await process.lead(0);
    fixture.objects.faults.fail({ operation: 'put', code: 'LATE' });
    appendMany(log, 20, { size: 20 * KB });
    await fixture.runFor(5_000);
    for (const object of fixture.sequencer.objects.values())
      if (object.state === 'intent') object.state = 'doomed';
    await fixture.runFor(100_000);
    assert.equal(log.durableEndOffset, 20);
    assert.deepEqual(await readAll(fixture, await fixture.start().lead(0, 1)), range(0, 20));
  });

  it('fails when PostgreSQL has lost a confirmed commit', async () => {
    const fixture = new ClusterFixture();
    const process = fixture.start();
    const log = await process.lead(0);
    appendMany(log, 5);
    await fixture.runFor();
    fixture.sequencer.loseLastCommit();
    appendMany(log, 1);
    await fixture.runFor();
    assert.deepEqual(
      process.fatal.map((reason: LogError) => reason.code),
      ['FAILED'],
    );
    assert.throws(() => appendMany(log, 1), { code: 'FAILED' });
  });

  it('discards pending batches on release and commits them on close', async () => {
    const fixture = new ClusterFixture();
    const process = fixture.start();
    const [released, kept] = [await process.lead(0), await process.lead(1)];
    appendMany(released, 1);
    appendMany(kept, 1);
    await fixture.run(process.store.release(partitionId(0)));
    assert.deepEqual(process.observers[0]!.drainEvents(), ['restore nothing at 0', 'discarded 0 FENCED']);
    await fixture.run(process.store.close());
    assert.deepEqual(process.observers[1]!.drainEvents(), [
      'restore nothing at 0',
      'durable 1',
      'snapshot 1',
    ]);
    assert.throws(() => appendMany(kept, 1), { code: 'CLOSED' });
  });

  it('stops waiting for PostgreSQL five seconds after it is closed', async () => {
    const fixture = new ClusterFixture();
    const process = fixture.start();
    const log = await process.lead(0);
    fixture.faults.setRates({ commit: 1, claim: 1 });
    appendMany(log, 1);
    let isClosed = false;
    void process.store.close().then(() => (isClosed = true));
    await fixture.runFor(4900);
    assert.equal(isClosed, false);
    await fixture.runFor(1000);
    assert.deepEqual([isClosed, log.durableEndOffset], [true, 0]);
  });
});

describe('ClusterPartitionLog', () => {
  it('uses no expired object ID after it was idle for hours', async () => {
    const fixture = new ClusterFixture({ mergeIntervalMs: 3_600_000, gcIntervalMs: 600_000 });
    fixture.cleaner = { backoffMs: 3_600_000 };
    const process = fixture.start({ inlineMaxBytes: KB });
    const log = await process.lead(0);
    for (const idleMs of [4 * 3_600_000, 0]) {
      const puts = fixture.objects.requests.put;
      appendMany(log, 10, { size: 30 * KB });
      await fixture.runFor(1000);
      assert.equal(fixture.objects.requests.put, puts + 1);
      await fixture.runFor(idleMs);
    }
    assert.deepEqual(await readAll(fixture, await fixture.start().lead(0, 1)), range(0, 20));
  });

  it('closes its read streams when it is closed', async () => {
    const fixture = new ClusterFixture();
    appendMany(await fixture.start().lead(0), 40, { size: 30 * KB });
    await fixture.runFor(500);
    const process = fixture.start();
    const log = await process.lead(0, 1);
    log.prefetch!(0, {});
    await fixture.runFor(500);
    assert(process.store.memoryUsage().read.usedBytes > 0);
    await fixture.run(process.store.close());
    assert.equal(process.store.memoryUsage().read.usedBytes, 0);
  });

  it('finds stored batches by timestamp', async () => {
    const fixture = new ClusterFixture();
    const first = await fixture.start().lead(0);
    for (const timestamp of [100, 300, 200, 500, 400]) {
      appendMany(first, 2, { timestamp });
      await fixture.runFor();
    }
    const log = await fixture.start().lead(0, 1);
    const found = async (timestamp: number): Promise<number | undefined> =>
      (await fixture.run(log.findByTimestamp(timestamp)))?.baseOffset;
    assert.deepEqual(
      [await found(0), await found(150), await found(301), await found(501)],
      [0, 2, 6, undefined],
    );
    assert.equal((await fixture.run(log.findMaxTimestamp()))?.baseOffset, 6);
    assert.equal((await fixture.run(log.findByTimestamp(150, 4)))?.baseOffset, 4);
    assert.equal((await fixture.run(log.findMaxTimestamp(8)))?.baseOffset, 8);
    await fixture.run(log.deleteBefore(7));
    assert.deepEqual([await found(0), (await fixture.run(log.findMaxTimestamp()))?.baseOffset], [7, 7]);
  });

  it('needs no query for the aborted transactions of a log that has none', async () => {
    const fixture = new ClusterFixture();
    const first = fixture.start();
    appendMany(await first.lead(0), 10);
    await fixture.run(first.store.close());
    assert.deepEqual((await fixture.start().lead(0, 1)).abortedTransactions(0, 5), []);
  });

  it('returns aborted transactions, including those saved by the previous leader', async () => {
    const fixture = new ClusterFixture({ snapshotIntervalMs: 1000 });
    const log = await fixture.start().lead(0);
    const aborted = range(0, 600).map((i) => ({
      producerId: i % 7,
      firstOffset: 2 * i,
      lastOffset: 2 * i + 1,
      lastStableOffset: 2 * i + 2,
    }));
    const append = async (entries: typeof aborted): Promise<void> => {
      for (const entry of entries) {
        appendMany(log, 2);
        log.recordAborted(entry);
      }
      await fixture.runFor(3000);
    };
    await append(aborted.slice(0, 400));
    await append(aborted.slice(400));
    for (const reader of [log, await fixture.start().lead(0, 1)]) {
      assert.deepEqual(await fixture.run(Promise.resolve(reader.abortedTransactions(0, 1200))), aborted);
      assert.deepEqual(
        await fixture.run(Promise.resolve(reader.abortedTransactions(100, 104))),
        aborted.slice(50, 52),
      );
    }
    await fixture.run(log.deleteBefore(1100).catch(() => {}));
  });

  it('deletes rows below a new start offset, which the next leader inherits', async () => {
    const fixture = new ClusterFixture();
    const process = fixture.start();
    const log = await process.lead(0);
    for (let group = 0; group < 4; group++) {
      appendMany(log, 5, { size: 100 });
      await fixture.runFor();
      await fixture.materializeJournal();
    }
    await fixture.run(log.deleteBefore(12));
    assert.deepEqual([log.startOffset, log.sizeInBytes], [12, 1000]);
    assert.equal(process.observers[0]!.drainEvents().at(-1), 'start 12');
    assert.equal(fixture.sequencer.partitions[0]!.rows.length, 2);
    const next = await fixture.start().lead(0, 1);
    assert.deepEqual([next.startOffset, next.sizeInBytes], [12, 1000]);
    assert.deepEqual(await readAll(fixture, next), range(12, 20));
    await assert.rejects(fixture.run(log.deleteBefore(15)), { code: 'FENCED' });
  });

  it('applies time and size retention', async () => {
    const fixture = new ClusterFixture();
    const now = fixture.scheduler.clock.now();
    const process = fixture.start();
    const log = await process.lead(0, 0, { ...TEST_CONFIG, retentionMs: 1000 });
    for (const age of [5000, 2000, 500, 3000, 0]) {
      appendMany(log, 2, { timestamp: now - age, size: 100 });
      await fixture.runFor(2);
      await fixture.runFor();
      await fixture.materializeJournal();
    }
    assert.equal(await fixture.run(log.applyRetention(now)), 2);
    assert.equal(log.startOffset, 4);
    log.configure({ ...TEST_CONFIG, retentionBytes: 250 });
    assert.equal(await fixture.run(log.applyRetention(now)), 1);
    assert.equal(log.startOffset, 6);
    log.configure({ ...TEST_CONFIG, retentionBytes: 0, deletes: false });
    assert.equal(await fixture.run(log.applyRetention(now)), 0);
  });
});

it('reports no leftover partitions and no capacity', async () => {
  const process = new ClusterFixture().start();
  await process.lead(0);
  assert.deepEqual(await process.store.listPartitions(), []);
  assert.deepEqual(await process.store.space(), { free: -1, total: -1 });
});
