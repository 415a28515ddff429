// Tier: slow, because it takes many seconds.
// Adoption with interruptions and with corrupted input, on a simulated disk.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom, SimulatedDisk } from '@moldau/runtime/simulated';
import {
  KAFKA_LOG_DIR,
  KafkaLogDirBuilder,
  batchAt,
  snapshotDirectory,
} from '../../test-support/kafka-log-dir.ts';
import { AdoptError } from './adopt-error.ts';
import { adopt } from './adopt.ts';
import {
  DATA,
  adoptOptions,
  runAdopt,
  readAdoptedImage,
  readAdoptedBatches,
} from '../../test-support/adoptions.ts';

describe('interrupted adoption', () => {
  const createSource = async (seed: number): Promise<SimulatedDisk> => {
    const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
    const kafka = new KafkaLogDirBuilder(disk);
    kafka.topic('orders', { partitions: 2 });
    kafka.segment('orders-0', 0, [batchAt(0, 5)]);
    kafka.segment('orders-0', 5, [batchAt(5, 5)], 10);
    kafka.segment('orders-1', 0, [batchAt(0, 2)], 2);
    kafka.topic('other');
    kafka.segment('other-0', 0, [batchAt(0, 3)], 3);
    await kafka.write();
    return disk;
  };

  it('leaves all topics or none after a power failure at any point, and can be repeated', async () => {
    let none = 0;
    let all = 0;
    for (let seed = 0; seed < 120; seed++) {
      const disk = await createSource(seed);
      const before = disk.operations;
      const adoption = { done: false };
      void adopt(adoptOptions(disk, { link: seed % 2 === 0 })).then(
        () => (adoption.done = true),
        (error) => assert.fail(error as Error),
      );
      const stopAfter = before + 5 + seed * 3;
      while (!adoption.done && disk.operations < stopAfter) await Promise.resolve();
      if (seed % 3 === 0) disk.processCrash();
      else disk.powerCut();
      const next = disk.restart();
      const { topics } = (await next.exists(`${DATA}/metadata`))
        ? await readAdoptedImage(next)
        : { topics: new Map() };
      assert.ok(topics.size === 0 || topics.size === 2, `seed ${seed}: ${topics.size} topics`);
      if (topics.size === 0) {
        none += 1;
        await adopt(adoptOptions(next));
      } else {
        all += 1;
      }
      assert.deepEqual(await readAdoptedBatches(next, 'orders', 0), ['0-4', '5-9'], `seed ${seed}`);
      assert.deepEqual(await readAdoptedBatches(next, 'orders', 1), ['0-1'], `seed ${seed}`);
      assert.deepEqual(await readAdoptedBatches(next, 'other'), ['0-2'], `seed ${seed}`);
    }
    assert.ok(
      none > 20 && all > 5,
      `crash points should cover both outcomes: ${none} before the commit, ${all} after`,
    );
  });

  it('leaves the target unchanged if a write fails', async () => {
    for (const operation of ['write', 'sync', 'metadata'] as const) {
      for (let after = 0; after < 40; after += 3) {
        const disk = await createSource(1);
        disk.faults.fail({ operation, code: 'NO_SPACE', path: DATA, after });
        const failed = await adopt(adoptOptions(disk)).then(
          () => false,
          () => true,
        );
        const { topics } = (await disk.exists(`${DATA}/metadata`))
          ? await readAdoptedImage(disk)
          : { topics: new Map() };
        if (failed) assert.equal(topics.size, 0, `${operation} number ${after}`);
      }
    }
  });
});

describe('random corruption of the source', () => {
  it('causes either an AdoptError or a readable adoption', async () => {
    const random = new SeededRandom(7);
    for (let round = 0; round < 150; round++) {
      const disk = new SimulatedDisk();
      const kafka = new KafkaLogDirBuilder(disk);
      kafka.topic('orders');
      kafka.segment('orders-0', 0, [batchAt(0, 3), batchAt(3, 2)]);
      kafka.segment('orders-0', 5, [batchAt(5, 3), batchAt(8, 2)], 10);
      if (round % 2 === 1) kafka.recoveryPoints.set('orders-0', random.integer(11));
      kafka.file('orders-0/00000000000000000000.txnindex', Buffer.alloc(34, round));
      kafka.file('orders-0/00000000000000000010.snapshot', Buffer.alloc(60, round));
      await kafka.write(round % 2 === 0);
      const files = [...(await snapshotDirectory(disk, KAFKA_LOG_DIR)).keys()].filter(
        (path) => !path.endsWith('/'),
      );
      const path = files[random.integer(files.length)]!;
      const file = await disk.open(path, { mode: 'write' });
      const size = await file.size();
      if (random.chance(0.3)) await file.truncate(random.integer(size + 1));
      else await file.write([random.bytes(1 + random.integer(4))], random.integer(size + 1));
      await file.close();
      try {
        await runAdopt(disk, { link: random.chance(0.5) });
        await readAdoptedBatches(disk, 'orders').catch((error: unknown) => {
          // The corruption may have changed the topic's name or ID.
          assert.match(path, /metadata/, String(error));
        });
      } catch (error) {
        assert.ok(error instanceof AdoptError, `${path}: ${(error as Error).stack}`);
      }
    }
  });
});
