import assert from 'node:assert/strict';
import { it } from 'node:test';

import {
  DIRECTORY,
  KB,
  LocalLogFixture,
  appendMany,
  batchAt,
  range,
  readAll,
} from '../../../test-support/storage/local-log-fixture.ts';

const CONFIG = { reserveBytes: 300 * KB, walSmallFileBytes: 16 * KB, flushBytes: 50 * KB };

async function leaveFree(fixture: LocalLogFixture, bytes: number): Promise<void> {
  const { free, total } = await fixture.run(fixture.disk.space(DIRECTORY));
  fixture.disk.setCapacity(total - free + bytes);
}

it('after a crash on a full disk, serves all reads and resumes appends once there is space', async () => {
  for (const end of ['kill', 'powerCut'] as const) {
    const fixture = await LocalLogFixture.start(CONFIG);
    let log = await fixture.open();
    appendMany(log, 40, { size: KB });
    await fixture.runFor(20);
    await leaveFree(fixture, 20 * KB);
    for (let start = 0; start < 3; start++) {
      while (!fixture.store.isDiskFull) {
        appendMany(log, 1, { size: KB });
        await fixture.runFor();
      }
      assert.throws(() => log.append([batchAt(log.endOffset)]), { code: 'NO_SPACE' });
      const acknowledged = log.durableEndOffset;
      await leaveFree(fixture, 0);
      await fixture[end]();
      log = await fixture.open();
      assert.deepEqual(await readAll(fixture, log), range(0, acknowledged));
    }
    await leaveFree(fixture, 1000 * KB);
    await fixture.runFor(2000);
    const last = await fixture.open(1);
    appendMany(last, 1);
    await fixture.runFor();
    assert.equal(last.durableEndOffset, 1);
    assert.deepEqual(fixture.fatal, []);
  }
});

it('ends backpressure while the disk is full, so that clients receive the error', async () => {
  const fixture = await LocalLogFixture.start({ ...CONFIG, pressureBytes: 20 * KB });
  const log = await fixture.open();
  appendMany(log, 30, { size: KB });
  await fixture.runFor(20);
  const changes: boolean[] = [];
  fixture.store.onPressure((pressure) => changes.push(pressure));
  await leaveFree(fixture, 0);
  appendMany(log, 30, { size: KB });
  await fixture.runFor(20);
  assert.deepEqual([fixture.store.isDiskFull, fixture.store.pressure, changes.at(-1)], [true, false, false]);
});

it('frees the space of a removed partition whose files are open', async () => {
  const fixture = await LocalLogFixture.start(CONFIG);
  const log = await fixture.open();
  appendMany(log, 200, { size: KB });
  await fixture.runFor(100);
  const before = await fixture.run(fixture.disk.space(DIRECTORY));
  await fixture.run(fixture.store.remove(log.id));
  const after = await fixture.run(fixture.disk.space(DIRECTORY));
  assert(after.free - before.free >= 200 * KB, `${after.free - before.free} bytes were freed`);
});

it('stops the engine if an fsync reports a full disk', async () => {
  const fixture = await LocalLogFixture.start(CONFIG);
  const log = await fixture.open();
  fixture.disk.faults.fail({ operation: 'sync', path: '.log', code: 'NO_SPACE' });
  for (let commit = 0; commit < 50 && fixture.fatal.length === 0; commit++) {
    appendMany(log, 100, { size: KB });
    await fixture.runFor(20);
  }
  assert.equal(fixture.fatal.length, 1);
});

it('restarts repeatedly on a full disk although it carries over more than the margin of the reserve', async () => {
  const fixture = await LocalLogFixture.start({
    ...CONFIG,
    walFileBytes: 1024 * KB,
    flushBytes: 1024 * KB,
    directMaxPartitions: 0,
    maxFlushedAtStartup: 0,
  });
  appendMany(await fixture.open(), 400, { size: KB });
  await fixture.runFor(20);
  for (let start = 0; start < 4; start++) {
    await leaveFree(fixture, 0);
    await fixture.kill();
    assert.deepEqual(await readAll(fixture, await fixture.open()), range(0, 400));
  }
});

it('reports a full disk at startup, although the reserve is complete and no write has failed', async () => {
  const fixture = await LocalLogFixture.start(CONFIG);
  await leaveFree(fixture, 20 * KB);
  await fixture.kill();
  assert.equal(fixture.store.isDiskFull, true);
  await leaveFree(fixture, 1000 * KB);
  await fixture.kill();
  assert.equal(fixture.store.isDiskFull, false);
});

it('commits at a moderate rate do not wait while the reserve grows', async () => {
  const fixture = await LocalLogFixture.start({ ...CONFIG, walFileBytes: 1024 * KB, flushBytes: 1024 * KB });
  const log = await fixture.open();
  appendMany(log, 1);
  await fixture.runFor(20);
  fixture.disk.faults.setLatencies({ resize: { minMs: 200, maxMs: 200 } });
  for (let commit = 0; commit < 200; commit++) {
    appendMany(log, 1, { size: KB });
    await fixture.runFor(20);
    assert.equal(log.durableEndOffset, log.endOffset);
  }
});

it('restarts on a full disk although the checkpoint file is larger than the margin of the reserve', async () => {
  const fixture = await LocalLogFixture.start({ ...CONFIG, reserveBytes: 16 * KB });
  for (let partition = 0; partition < 200; partition++)
    appendMany(await fixture.open(partition), 1, { size: 70 });
  await fixture.runFor(20);
  await fixture.reopen();
  appendMany(await fixture.open(), 1);
  await fixture.runFor(20);
  await leaveFree(fixture, 0);
  await fixture.kill();
  assert.deepEqual(await readAll(fixture, await fixture.open()), range(0, 2));
});

it('stops the engine if the device fails while the reserve is refilled', async () => {
  const fixture = await LocalLogFixture.start(CONFIG);
  const log = await fixture.open();
  await leaveFree(fixture, 0);
  appendMany(log, 1);
  await fixture.runFor(20);
  assert(fixture.store.isDiskFull);
  fixture.disk.faults.fail({ operation: 'resize', path: '/reserve' });
  await leaveFree(fixture, 2000 * KB);
  await fixture.runFor(3000);
  assert.equal(fixture.fatal.length, 1);
});

it('deletes a small WAL file at startup only once the checkpoint that replaces it is durable', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const fixture = await LocalLogFixture.start(CONFIG, seed);
    await leaveFree(fixture, 400 * KB);
    appendMany(await fixture.open(), 5);
    await fixture.runFor(20);
    fixture.onCall = () => {
      if (fixture.calls.at(-2)?.startsWith(`rename ${DIRECTORY}/checkpoint`)) throw new Error('killed');
    };
    await assert.rejects(fixture.kill(), /killed/);
    await fixture.kill();
    assert.deepEqual(await fixture.names('wal'), []);
    await fixture.powerCut();
    assert.deepEqual(await readAll(fixture, await fixture.open()), range(0, 5));
  }
});

it('stops the engine if the reserve fails to grow in the background', async () => {
  const fixture = await LocalLogFixture.start(CONFIG);
  const log = await fixture.open();
  fixture.disk.faults.fail({ operation: 'resize', path: '/reserve' });
  appendMany(log, 45, { size: KB });
  await fixture.runFor(20);
  assert.equal(fixture.fatal.length, 1);
});

it('closes once space is freed, if a commit is waiting for a checkpoint on a full disk', async () => {
  const limits = { walFileBytes: 64 * KB, walMaxBytes: 128 * KB, commitMaxBytes: KB, reserveBytes: 0 };
  const fixture = await LocalLogFixture.start({ ...limits, diskFullProbeMs: 10 });
  const logs = [];
  for (const partition of range(0, 4)) logs.push(await fixture.open(partition));
  fixture.disk.faults.fail({ operation: 'write', path: '/checkpoint', code: 'NO_SPACE', times: Infinity });
  for (const log of logs) appendMany(log, 1, { size: 40 * KB });
  await fixture.runFor(100);
  const closing = fixture.store.close();
  await fixture.runFor(100);
  fixture.disk.faults.clear();
  await fixture.run(closing);
});
