// Missing or corrupt segments take their own partition offline and no other.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { FOLDER, KB, LogWorld, TEST_CONFIG, appendMany, batchAt, range, readAll } from '../log-fixture.ts';

const SEGMENT = 'topic-0/00000000000000000000.log';

async function remove(world: LogWorld, path: string): Promise<void> {
  await world.run(world.disk.remove(`${FOLDER}/${path}`));
}

async function truncate(world: LogWorld, path: string, size: number): Promise<void> {
  const file = await world.run(world.disk.open(`${FOLDER}/${path}`, { mode: 'write' }));
  await world.run(file.truncate(size));
  await world.run(file.close());
}

/** Creates two partitions with 20 batches each and restarts cleanly. */
async function restarted(): Promise<LogWorld> {
  const world = await LogWorld.start();
  for (const partition of [0, 1]) appendMany(await world.open(partition), 20);
  await world.settle(20);
  await world.reopen();
  return world;
}

/** Like `restarted`, then appends 5 more batches that are only in the WAL and kills the process. */
async function killed(): Promise<LogWorld> {
  const world = await restarted();
  for (const partition of [0, 1]) appendMany(await world.open(partition), 5);
  await world.settle(20);
  world.disk.processCrash();
  world.disk = world.disk.restart();
  return world;
}

async function assertOthersServe(world: LogWorld): Promise<void> {
  const other = await world.open(1);
  assert.equal(other.damage, undefined);
  const end = other.endOffset;
  appendMany(other, 5);
  await world.settle(20);
  assert.deepEqual(await readAll(world, other), range(0, end + 5));
  assert.deepEqual(world.fatal, []);
}

describe('takes only the affected partition offline', () => {
  for (const [what, harm] of [
    ['when its directory is missing', (world) => world.run(world.disk.removeTree(`${FOLDER}/topic-0`))],
    ['when its active segment is missing', (world) => remove(world, SEGMENT)],
    ['when its active segment is truncated', (world) => truncate(world, SEGMENT, 1000)],
  ] as [string, (world: LogWorld) => Promise<void>][]) {
    it(what, async () => {
      const world = await killed();
      await harm(world);
      await world.openStore();
      for (let start = 0; start < 3; start++) {
        const log = await world.open();
        assert.match(log.damage!.message, /^Partition topic-0 is offline: .*topic-0/);
        assert.throws(() => log.append([batchAt(log.endOffset)]), { code: 'DAMAGED' });
        assert.throws(() => log.read(0, { maxBytes: KB, atLeastOneBatch: true, upToOffset: Infinity }), {
          code: 'DAMAGED',
        });
        await assertOthersServe(world);
        assert.equal(log.endOffset, 25);
        const kept = await world.content('topic-0/00000000000000000020.kept');
        assert.deepEqual(kept, Buffer.concat(range(20, 25).map((offset) => batchAt(offset).bytes)));
        await (start === 0 ? world.kill() : world.reopen());
      }
    });
  }

  it('when the background check after a clean startup finds a truncated segment', async () => {
    const world = await restarted();
    await truncate(world, SEGMENT, 1000);
    const log = await world.open();
    assert.equal(log.damage, undefined);
    await world.settle(2000);
    assert.match(log.damage!.message, /has 1000 bytes, but 4000 were acknowledged/);
    assert.equal(world.errors.length, 1);
    await assertOthersServe(world);
  });

  it('when directly written data is corrupt', async () => {
    const world = await LogWorld.start({ directMinBytes: KB });
    const log = await world.open();
    appendMany(log, 1);
    appendMany(await world.open(1), 1);
    await world.settle(20);
    appendMany(log, 20);
    await world.settle(20);
    appendMany(log, 20);
    await world.settle(100);
    world.disk.processCrash();
    world.disk = world.disk.restart();
    await world.overwrite(SEGMENT, 30 * 200 + 100, Buffer.from([0xee]));
    await world.openStore();
    assert.match(
      (await world.open()).damage!.message,
      /the batch with offsets 30 to 30 in .* is corrupt/,
    );
    await assertOthersServe(world);
  });

  it('when its files are deleted during writes', async () => {
    const world = await restarted();
    const log = await world.open();
    await remove(world, SEGMENT);
    appendMany(log, 3);
    await world.settle(20);
    assert.equal(log.durableEndOffset, 23);
    await world.reopen();
    assert.notEqual((await world.open()).damage, undefined);
    assert.equal((await world.content('topic-0/00000000000000000020.kept')).length, 3 * 200);
    await assertOthersServe(world);
  });
});

describe('a read that finds corruption in an older segment takes the partition offline across restarts', () => {
  const SECOND = 'topic-0/00000000000000000005.log';
  for (const [what, harm, message] of [
    ['when the first segment is missing', (world) => remove(world, SEGMENT), /from 0 to 4: a file is missing/],
    ['when a later segment is missing', (world) => remove(world, SECOND), /from 5 to 9: a file is missing/],
    ['when a byte is corrupt', (world) => world.overwrite(SECOND, 300, Buffer.from([0xee])), /corrupt at byte 200/],
  ] as [string, (world: LogWorld) => Promise<void>, RegExp][]) {
    it(what, async () => {
      const world = await LogWorld.start({ tailMaxBytes: 0, flushBytes: 0 });
      appendMany(await world.open(0, { ...TEST_CONFIG, segmentBytes: 1000 }), 20);
      await world.settle(50);
      await world.run(world.store.close());
      world.disk.processCrash();
      world.disk = world.disk.restart();
      await harm(world);
      await world.openStore();
      const log = await world.open();
      assert.deepEqual(await readAll(world, log, 10), range(10, 20));
      await assert.rejects(readAll(world, log), { code: 'DAMAGED', message });
      assert.throws(() => log.append([batchAt(log.endOffset)]), { code: 'DAMAGED' });
      assert.equal(world.errors.length, 1);
      await assertOthersServe(world);
      await world.settle(200);
      await world.kill();
      assert.match((await world.open()).damage!.message, message);
    });
  }
});

it('flushed but unsynced data of an offline partition survives a power failure', async () => {
  const world = await LogWorld.start({ tailMaxBytes: 0, flushBytes: 0 });
  appendMany(await world.open(0, { ...TEST_CONFIG, segmentBytes: 1000 }), 18);
  await world.settle(50);
  await world.reopen();
  await world.overwrite(SEGMENT, 300, Buffer.from([0xee]));
  const log = await world.open();
  for (let commit = 0; commit < 10; commit++) {
    appendMany(log, 5);
    await world.settle(20);
  }
  await assert.rejects(readAll(world, log), { code: 'DAMAGED' });
  await world.run(world.store.close());
  world.disk.powerCut();
  world.disk = world.disk.restart();
  const newest = await world.content('topic-0/00000000000000000015.log');
  assert(Buffer.concat(range(15, 68).map((offset) => batchAt(offset).bytes)).equals(newest));
});
