// Recovery after a clean shutdown, a crash or corruption.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { LogError } from '../partition-log.ts';
import {
  FOLDER,
  KB,
  LogWorld,
  OTHER_TOPIC_ID,
  TEST_CONFIG,
  TOPIC_ID,
  appendMany,
  range,
  readAll,
} from './log-fixture.ts';

describe('recovery', () => {
  it('keeps all acknowledged batches and no partial commit after a power failure', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const world = await LogWorld.start({}, seed);
      const log = await world.open();
      appendMany(log, 10);
      await world.settle();
      appendMany(log, 30, { size: 3 * KB });
      world.scheduler.clock.runOne();
      await world.powerCut();
      const again = await world.open();
      assert(
        [10, 40].includes(again.endOffset),
        `seed ${seed}: commits must be atomic, but the log ends at ${again.endOffset}`,
      );
      assert.deepEqual(await readAll(world, again), range(0, again.endOffset));
    }
  });

  it('continues at the end offset across repeated restarts', async () => {
    const world = await LogWorld.start();
    for (let round = 0; round < 6; round++) {
      const log = await world.open();
      assert.deepEqual(await readAll(world, log), range(0, round * 25));
      appendMany(log, 25, { size: 5 * KB });
      await world.settle(20);
      if (round % 3 === 0) await world.powerCut();
      else if (round % 3 === 1) await world.kill();
      else await world.reopen();
    }
    assert.deepEqual(await readAll(world, await world.open()), range(0, 150));
  });

  it('reads no partition files after a clean shutdown', async () => {
    const operations: number[] = [];
    for (const partitions of [10, 100]) {
      const world = await LogWorld.start();
      for (let i = 0; i < partitions; i++) appendMany(await world.open(i), 1);
      await world.settle(20);
      await world.run(world.store.close());
      world.disk.processCrash();
      world.disk = world.disk.restart();
      const before = world.disk.operations;
      await world.openStore();
      const ends = new Set<number>();
      for (let i = 0; i < partitions; i++) ends.add((await world.open(i)).endOffset);
      assert.deepEqual([...ends], [1]);
      operations.push(world.disk.operations - before);
      assert.equal((await world.run(world.store.stored())).length, partitions);
    }
    assert.equal(operations[0], operations[1]);
  });

  it('flushes many partitions concurrently after a crash, with few disk operations each', async () => {
    const partitions = 100;
    const world = await LogWorld.start();
    for (let i = 0; i < partitions; i++) appendMany(await world.open(i), 1);
    await world.settle(20);
    world.disk.processCrash();
    world.disk = world.disk.restart();
    world.calls.length = 0;
    const makeDirectory = world.disk.makeDirectory.bind(world.disk);
    const syncDirectory = world.disk.syncDirectory.bind(world.disk);
    let begun = 0;
    let atOnce = 0;
    world.disk.makeDirectory = (path) => {
      if (path.includes('/topic-')) begun += 1;
      atOnce = Math.max(atOnce, begun);
      return makeDirectory(path);
    };
    world.disk.syncDirectory = async (path) => {
      await syncDirectory(path);
      if (path.includes('/topic-')) begun -= 1;
    };
    await world.openStore();
    const perPartition = world.calls.length / partitions;
    assert(perPartition <= 16, `${perPartition} calls for each partition`);
    assert(atOnce >= 8 && atOnce <= 32, `concurrency was ${atOnce}`);
    for (let i = 0; i < partitions; i++) assert.deepEqual(await readAll(world, await world.open(i)), [0]);
  });

  it('carries batches over in the WAL when a crash affects too many partitions', async () => {
    const partitions = 300;
    const world = await LogWorld.start();
    for (let i = 0; i < partitions; i++) appendMany(await world.open(i), 2);
    await world.settle(20);
    const files = new Set<number>();
    for (const again of [false, true]) {
      world.disk.processCrash();
      world.disk = world.disk.restart();
      world.calls.length = 0;
      await world.openStore();
      assert(world.calls.length < 60, `${world.calls.length} calls${again ? ' on the second recovery' : ''}`);
      files.add((await world.names('wal')).length);
    }
    assert.equal(files.size, 1, 'the previous carry-over file is deleted');
    assert.equal((await world.run(world.store.stored())).length, partitions);
    // Open and write to some partitions. Their checkpoint must not drop the data of the unopened ones.
    for (let i = 0; i < 10; i++) {
      const log = await world.open(i);
      assert.equal(world.witnesses[i]!.events.filter((event) => event.startsWith('replay')).length, 2);
      appendMany(log, 3);
    }
    await world.run(world.store.remove({ topic: 'topic', topicId: TOPIC_ID, partition: 299 }));
    await world.settle(20);
    await world.reopen();
    await world.powerCut();
    for (let i = 0; i < partitions - 1; i++)
      assert.deepEqual(await readAll(world, await world.open(i)), range(0, i < 10 ? 5 : 2));
    const last = await world.open(299);
    assert.equal(last.endOffset, 0);
    appendMany(last, 1);
    await world.reopen();
    assert.equal((await world.names()).filter((name) => name.startsWith('topic-')).length, partitions);
  });

  it('loses nothing if the power fails during recovery', async () => {
    const partitions = 40;
    for (let seed = 1; seed <= 10; seed++) {
      const carries = seed % 2 === 0;
      const settings = carries ? { settledAtStart: 0 } : { flushBytes: 4 * KB };
      const world = await LogWorld.start(settings, seed);
      for (let i = 0; i < partitions; i++) appendMany(await world.open(i), 3);
      await world.settle(20);
      world.disk.processCrash();
      world.disk = world.disk.restart();
      let left = seed * (carries ? 3 : 50);
      world.onCall = () => {
        if (--left === 0) world.disk.powerCut();
      };
      await assert.rejects(world.openStore());
      world.onCall = () => {};
      world.disk = world.disk.restart();
      await world.openStore();
      for (let i = 0; i < partitions; i++)
        assert.deepEqual(await readAll(world, await world.open(i)), range(0, 3));
    }
  });

  it('loses nothing if shutdown had no time to flush', async () => {
    const world = await LogWorld.start({ closeBudgetMs: 0 });
    for (let i = 0; i < 20; i++) appendMany(await world.open(i), 5);
    await world.settle(20);
    await world.reopen();
    for (let i = 0; i < 20; i++) assert.deepEqual(await readAll(world, await world.open(i)), range(0, 5));
  });

  it('restores the latest snapshot and replays the batches after it', async () => {
    const world = await LogWorld.start();
    const log = await world.open(0, { ...TEST_CONFIG, segmentBytes: 1000 });
    world.witnesses[0]!.snapshot = Buffer.from('state');
    appendMany(log, 7);
    await world.settle(20);
    const told = world.witnesses[0]!.take();
    assert.deepEqual(
      told.filter((event) => event.startsWith('snapshot')),
      ['snapshot 5'],
      'the snapshot is taken before the first batch of the new segment',
    );
    await world.reopen();
    const again = await world.open();
    assert.deepEqual(
      world.witnesses[0]!.take(),
      ['restore state at 7'],
      'a clean shutdown leaves nothing to replay',
    );
    appendMany(again, 3);
    await world.settle();
    await world.powerCut();
    await world.open();
    assert.deepEqual(world.witnesses[0]!.take(), ['restore state at 7', 'replay 7', 'replay 8', 'replay 9']);
  });
});

describe('WAL corruption', () => {
  /** Writes two frames of ten batches. If `idle` is true, the second frame is also confirmed as durable. */
  async function twoFrames(idle: boolean): Promise<LogWorld> {
    const world = await LogWorld.start({ idleMarkMs: 10 });
    const log = await world.open();
    appendMany(log, 10);
    await world.settle();
    appendMany(log, 10);
    await world.settle(idle ? 50 : 3);
    return world;
  }

  async function damageAndRestart(world: LogWorld, position: number): Promise<void> {
    world.disk.processCrash();
    world.disk = world.disk.restart();
    await world.overwrite('wal/00000001.wal', position, Buffer.from([0xee]));
    await world.openStore();
  }

  it('at the very end is treated as a torn write and truncated', async () => {
    const world = await twoFrames(false);
    await damageAndRestart(world, 4096 + 1000);
    const log = await world.open();
    assert.equal(log.endOffset, 10);
    appendMany(log, 5);
    await world.settle();
    await world.powerCut();
    assert.deepEqual(await readAll(world, await world.open()), range(0, 15));
  });

  for (const [what, idle, position] of [
    ['in the body of an earlier frame', false, 1000],
    ['in the header of an earlier frame', false, 20],
    ['in a last frame that is known to be durable', true, 4096 + 1000],
  ] as const) {
    it(`${what} is reported with its position, and nothing is changed`, async () => {
      const world = await twoFrames(idle);
      const frame = position < 4096 ? 0 : 4096;
      await assert.rejects(damageAndRestart(world, position), (error) => {
        assert(error instanceof LogError);
        assert.equal(error.code, 'CORRUPT');
        assert.match(
          error.message,
          new RegExp(
            `/data/log/wal/00000001.wal at byte ${frame}: .*copy is in ${FOLDER}/quarantine/wal-00000001.wal`,
            's',
          ),
        );
        return true;
      });
      assert.deepEqual(
        await world.content('quarantine/wal-00000001.wal'),
        await world.content('wal/00000001.wal'),
      );
      await assert.rejects(
        world.openStore(),
        { code: 'CORRUPT' },
        'the error persists until an operator repairs the store',
      );
    });
  }
});

describe('segment corruption', () => {
  async function storedAndDamaged(path: string, position: number, bytes: Uint8Array): Promise<LogWorld> {
    const world = await LogWorld.start();
    appendMany(await world.open(), 100, { size: KB });
    await world.settle(20);
    await world.run(world.store.close());
    world.disk.processCrash();
    world.disk = world.disk.restart();
    await world.overwrite(path, position, bytes);
    await world.openStore();
    return world;
  }

  for (const [what, offsetInBatch] of [
    ['a record', 500],
    ['the base offset', 7],
    ['the length', 10],
  ] as const) {
    it(`in ${what} prevents the batch from being served`, async () => {
      const world = await storedAndDamaged(
        'topic-0/00000000000000000000.log',
        50 * KB + offsetInBatch,
        Buffer.from([0x77]),
      );
      const log = await world.open();
      await assert.rejects(readAll(world, log, 50), (error) => {
        assert(error instanceof LogError);
        assert.equal(error.code, 'DAMAGED');
        assert.match(error.message, /topic-0\/00000000000000000000.log is corrupt at byte 51200/);
        return true;
      });
    });
  }

  it('in the index causes the index to be rebuilt', async () => {
    const world = await storedAndDamaged(
      'topic-0/00000000000000000000.index',
      8 * 5 + 3,
      Buffer.from([0x55]),
    );
    const log = await world.open();
    for (const offset of [30, 99, 0, 55]) assert.equal((await readAll(world, log, offset))[0], offset);
  });

  it('in the checkpoint fails startup', async () => {
    await assert.rejects(storedAndDamaged('checkpoint', 60, Buffer.from([0x55])), { code: 'CORRUPT' });
  });
});

describe('a topic recreated with the same name', () => {
  it('never sees the old data, regardless of when the power fails', async () => {
    for (let seed = 1; seed <= 15; seed++) {
      const world = await LogWorld.start({ flushBytes: 2 * KB }, seed);
      appendMany(await world.open(), 20, { size: KB });
      await world.settle(10);
      await world.run(world.store.remove({ topic: 'topic', topicId: TOPIC, partition: 0 }));
      const anew = await world.open(0, TEST_CONFIG, OTHER_TOPIC_ID);
      assert.equal(anew.endOffset, 0);
      appendMany(anew, 3, { fill: 9 });
      await world.settle(seed % 5);
      await world.powerCut();
      const again = await world.open(0, TEST_CONFIG, OTHER_TOPIC_ID);
      assert([0, 3].includes(again.endOffset));
      assert.deepEqual(await readAll(world, again), range(0, again.endOffset));
      const old = await world.run(world.store.stored());
      assert(old.every((id) => id.topicId === OTHER_TOPIC_ID));
    }
  });

  it('starts at offset 0 if the store was never written', async () => {
    const world = await LogWorld.start();
    await world.open();
    await world.run(world.store.remove({ topic: 'topic', topicId: TOPIC, partition: 0 }));
    await world.settle(20);
    assert.deepEqual(world.fatal, []);
    appendMany(await world.open(0, TEST_CONFIG, OTHER_TOPIC_ID), 3);
    await world.settle(20);
    await world.powerCut();
    assert.equal((await world.open(0, TEST_CONFIG, OTHER_TOPIC_ID)).endOffset, 3);
  });

  it('removes leftover partitions of the old topic', async () => {
    const world = await LogWorld.start();
    appendMany(await world.open(), 5);
    await world.settle(10);
    await world.reopen();
    const anew = await world.open(0, TEST_CONFIG, OTHER_TOPIC_ID);
    assert.deepEqual([anew.endOffset, anew.sizeInBytes], [0, 0]);
    await world.settle(20);
    assert.deepEqual(
      (await world.names()).filter((name) => name.startsWith('topic-0')),
      [],
    );
  });
});

const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAQ';
