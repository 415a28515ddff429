import assert from 'node:assert/strict';
import { it } from 'node:test';

import { FOLDER, KB, LogWorld, appendMany, batchAt, range, readAll } from './log-fixture.ts';

const SETTINGS = { reserveBytes: 300 * KB, diskFullReserveBytes: 400 * KB, flushBytes: 50 * KB };

async function leaveFree(world: LogWorld, bytes: number): Promise<void> {
  const { free, total } = await world.run(world.disk.space(FOLDER));
  world.disk.setCapacity(total - free + bytes);
}

it('after a crash on a full disk, serves all reads and resumes appends once there is space', async () => {
  for (const end of ['kill', 'powerCut'] as const) {
    const world = await LogWorld.start(SETTINGS);
    const log = await world.open();
    appendMany(log, 10, { size: KB });
    await world.settle(6000);
    await leaveFree(world, 20 * KB);
    for (let i = 0; i < 200; i++) {
      try {
        appendMany(log, 1, { size: KB });
      } catch {
        break;
      }
      await world.settle();
    }
    const acknowledged = log.durableEndOffset;
    assert(acknowledged > 50, `expected more WAL data than fits in the segments, got ${acknowledged} batches`);
    await leaveFree(world, 0);
    for (let start = 0; start < 3; start++) {
      await world[end]();
      const again = await world.open();
      assert.deepEqual(await readAll(world, again), range(0, acknowledged));
      assert.throws(() => again.append([batchAt(again.endOffset)]), { code: 'NO_SPACE' });
    }
    await leaveFree(world, 1000 * KB);
    await world.settle(2000);
    const last = await world.open(1);
    appendMany(last, 1);
    await world.settle();
    assert.equal(last.durableEndOffset, 1);
    assert.deepEqual(world.fatal, []);
  }
});

it('grows the space reserve in small steps so that producers are not delayed', async () => {
  const world = await LogWorld.start({ reserveBytes: 3000 * KB, walFileBytes: 100 * KB });
  const log = await world.open();
  appendMany(log, 1);
  await world.settle(4000);
  const { free } = await world.run(world.disk.space(FOLDER));
  const taken = async (): Promise<number> => free - (await world.run(world.disk.space(FOLDER))).free;
  await world.settle(1100);
  assert.equal(await taken(), 1024 * KB);
  await world.settle(250);
  assert.equal(await taken(), 2048 * KB);
  await world.settle(250);
  assert.equal(await taken(), 3000 * KB);
  await world.settle(1000);
  assert.equal(await taken(), 3000 * KB);
});
