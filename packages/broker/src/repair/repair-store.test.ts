import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { batchRecordCount } from '@moldau/protocol/records/batch-header.ts';
import { batchPositions } from '@moldau/protocol/records/batch-positions.ts';
import { FOLDER, LogWorld, TEST_CONFIG, appendMany, range, readAll } from '../log/local/log-fixture.ts';
import type { PartitionLog } from '../log/partition-log.ts';
import { repairLogs, type StoreReport } from './repair-store.ts';

/** Five single-record batches fit in a segment. */
const CONFIG = { ...TEST_CONFIG, segmentBytes: 1000 };
const segment = (base: number): string => `topic-0/${String(base).padStart(20, '0')}.log`;

/** Writes offsets 0 to 49 to `topic-0` and kills the process. The last ten are only in the WAL. */
async function killed(): Promise<LogWorld> {
  const world = await LogWorld.start();
  appendMany(await world.open(0, CONFIG), 40);
  appendMany(await world.open(1, CONFIG), 7);
  await world.settle(20);
  await world.reopen();
  appendMany(await world.open(0, CONFIG), 10);
  await world.settle(20);
  world.disk.processCrash();
  world.disk = world.disk.restart();
  return world;
}

const remove = (world: LogWorld, path: string): Promise<void> =>
  world.run(world.disk.remove(`${FOLDER}/${path}`));

function repair({ disk, scheduler }: LogWorld, giveUp: boolean): Promise<StoreReport> {
  return scheduler.run(repairLogs({ disk, clock: scheduler.clock, logs: FOLDER, giveUp: () => giveUp }));
}

/** Reads the whole log and returns the offsets that have records. */
async function recordsOf(world: LogWorld, log: PartitionLog): Promise<number[]> {
  const found: number[] = [];
  const bases = await readAll(world, log);
  for (const offset of bases) {
    const limits = { maxBytes: 1, atLeastOneBatch: true, upToOffset: Infinity };
    const slice = await world.run(Promise.resolve(log.read(offset, limits)));
    const [bytes] = slice.buffers;
    const [at] = batchPositions(bytes!);
    if (batchRecordCount(bytes!, at!) > 0) found.push(offset);
  }
  return found;
}

describe('repairLogs', () => {
  it('reports and changes nothing in an intact directory', async () => {
    const world = await killed();
    assert.deepEqual(await repair(world, true), { partitions: ['topic-0', 'topic-1'], damaged: [] });
    await world.openStore();
    assert.deepEqual(await recordsOf(world, await world.open()), range(0, 50));
  });

  for (const [what, harm, lost] of [
    ['a segment in the middle', (world) => remove(world, segment(10)), [[10, 15]]],
    [
      'the oldest and the newest segment',
      (world) => remove(world, segment(0)).then(() => remove(world, segment(35))),
      [
        [0, 5],
        [35, 40],
      ],
    ],
    ['one batch', (world) => world.overwrite(segment(20), 2 * 200 + 100, Buffer.from([0xee])), [[22, 23]]],
    ['the whole directory', (world) => world.run(world.disk.removeTree(`${FOLDER}/topic-0`)), [[0, 40]]],
  ] as [string, (world: LogWorld) => Promise<void>, [number, number][]][]) {
    it(`reports the offsets of ${what} as lost and keeps all others`, async () => {
      const world = await killed();
      await harm(world);
      const before = (await repair(world, false)).damaged;
      const isLost = (offset: number): boolean => lost.some(([from, to]) => offset >= from && offset < to);
      assert.deepEqual(
        before.map(({ partition, lost: ranges }) => [partition, ranges]),
        [['topic-0', lost.map(([from, to]) => ({ from, to }))]],
      );
      assert.equal((await repair(world, true)).damaged[0]!.givenUp, true);
      assert.deepEqual((await repair(world, false)).damaged, [], 'the log is intact after the repair');
      for (let start = 0; start < 2; start++) {
        await world.openStore();
        const log = await world.open(0, CONFIG);
        assert.equal(log.damage, undefined);
        assert.deepEqual(
          await recordsOf(world, log),
          range(0, 50 + start).filter((offset) => !isLost(offset)),
        );
        appendMany(log, 1);
        await world.settle(20);
        await world.run(world.store.close());
        world.disk.processCrash();
        world.disk = world.disk.restart();
      }
    });
  }

  it('quarantines corrupt files', async () => {
    const world = await killed();
    await world.overwrite(segment(20), 500, Buffer.from([0xee]));
    const damaged = await world.content(segment(20));
    const { problems } = (await repair(world, true)).damaged[0]!;
    assert.match(
      problems.join(),
      /topic-0\/0+20.log is corrupt at byte 400: batch checksum mismatch/,
    );
    assert.deepEqual(await world.names('quarantine'), [segment(20).replace('/', '-')]);
    assert.deepEqual(await world.content(`quarantine/${segment(20).replace('/', '-')}`), damaged);
  });

  it('can be interrupted at any point', async () => {
    for (let calls = 1; ; calls += 9) {
      const world = await killed();
      await remove(world, segment(10));
      await world.overwrite(segment(20), 500, Buffer.from([0xee]));
      await repair(world, false);
      const { disk, scheduler } = world;
      let left = calls;
      const failing = new Proxy(disk, {
        get(target, property) {
          const value = Reflect.get(target, property) as unknown;
          if (typeof value !== 'function') return value;
          return (...args: unknown[]) => {
            left -= 1;
            if (left < 0) throw new Error('simulated power failure');
            return (value as (...args: unknown[]) => unknown).apply(target, args);
          };
        },
      });
      const work = repairLogs({ disk: failing, clock: scheduler.clock, logs: FOLDER, giveUp: () => true });
      const ended = await world.run(
        work.then(
          () => true,
          () => false,
        ),
      );
      world.disk.powerCut();
      world.disk = world.disk.restart();
      await repair(world, true);
      await world.openStore();
      const expected = range(0, 50).filter((offset) => (offset < 10 || offset >= 15) && offset !== 22);
      assert.deepEqual(await recordsOf(world, await world.open(0, CONFIG)), expected, `after ${calls} calls`);
      if (ended) return;
    }
  });
});
