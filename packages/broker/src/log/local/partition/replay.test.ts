// Counts the disk operations needed to open a log with many small segments.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { LogWorld, TEST_CONFIG, appendMany, basesOf, range } from '../log-fixture.ts';

const SEGMENTS = 200;

/** Creates a log with one batch per segment, restarts, and opens it while recording disk operations. */
async function startAgain(snapshotLost: boolean) {
  const world = await LogWorld.start({ flushBytes: 0, tailMaxBytes: 0 });
  const config = { ...TEST_CONFIG, segmentBytes: 1 };
  const before = await world.open(0, config);
  world.witnesses[0]!.snapshot = Buffer.from('producers');
  appendMany(before, SEGMENTS);
  await world.settle(1000);
  await world.reopen();
  for (const name of await world.names('topic-0'))
    if (snapshotLost && name.endsWith('.snapshot'))
      await world.run(world.disk.remove(`/data/log/topic-0/${name}`));
  world.calls.length = 0;
  const log = await world.open(0, config);
  return { world, log };
}

describe('opening a log with many small segments', () => {
  it('reads each segment once and no indexes if the snapshot is lost', async () => {
    const { world } = await startAgain(true);
    const events = world.witnesses[0]!.take().filter((event) => event.startsWith('replay'));
    assert.deepEqual(
      events,
      range(0, SEGMENTS).map((offset) => `replay ${offset}`),
    );
    assert.equal(world.count('open '), SEGMENTS);
    assert.equal(world.count('read '), SEGMENTS);
    assert.equal(world.calls.filter((call) => call.endsWith('index')).length, 0);
  });

  it('gets file sizes concurrently when the oldest offset is read', async () => {
    const { world, log } = await startAgain(false);
    const fileSize = world.disk.fileSize.bind(world.disk);
    let asked = 0;
    let atOnce = 0;
    world.disk.fileSize = async (path) => {
      asked += 1;
      atOnce = Math.max(atOnce, asked);
      const size = await fileSize(path);
      asked -= 1;
      return size;
    };
    const limits = { maxBytes: 1, atLeastOneBatch: true, upToOffset: Infinity };
    assert.deepEqual(basesOf(await world.run(Promise.resolve(log.read(0, limits)))), [0]);
    assert.equal(world.count('fileSize '), SEGMENTS - 1);
    assert(atOnce >= 8 && atOnce <= 32, `concurrency was ${atOnce}`);
  });
});
