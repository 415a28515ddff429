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

const CONFIG = { reserveBytes: 300 * KB, diskFullReserveBytes: 400 * KB, flushBytes: 50 * KB };

async function leaveFree(fixture: LocalLogFixture, bytes: number): Promise<void> {
  const { free, total } = await fixture.run(fixture.disk.space(DIRECTORY));
  fixture.disk.setCapacity(total - free + bytes);
}

it('after a crash on a full disk, serves all reads and resumes appends once there is space', async () => {
  for (const end of ['kill', 'powerCut'] as const) {
    const fixture = await LocalLogFixture.start(CONFIG);
    const log = await fixture.open();
    appendMany(log, 10, { size: KB });
    await fixture.runFor(6000);
    await leaveFree(fixture, 20 * KB);
    for (let i = 0; i < 200; i++) {
      try {
        appendMany(log, 1, { size: KB });
      } catch {
        break;
      }
      await fixture.runFor();
    }
    const acknowledged = log.durableEndOffset;
    assert(
      acknowledged > 50,
      `expected more WAL data than fits in the segments, got ${acknowledged} batches`,
    );
    await leaveFree(fixture, 0);
    for (let start = 0; start < 3; start++) {
      await fixture[end]();
      const again = await fixture.open();
      assert.deepEqual(await readAll(fixture, again), range(0, acknowledged));
      assert.throws(() => again.append([batchAt(again.endOffset)]), { code: 'NO_SPACE' });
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

it('grows the space reserve in small steps so that producers are not delayed', async () => {
  const fixture = await LocalLogFixture.start({ reserveBytes: 3000 * KB, walFileBytes: 100 * KB });
  const log = await fixture.open();
  appendMany(log, 1);
  await fixture.runFor(4000);
  const { free } = await fixture.run(fixture.disk.space(DIRECTORY));
  const usedBytes = async (): Promise<number> =>
    free - (await fixture.run(fixture.disk.space(DIRECTORY))).free;
  await fixture.runFor(1100);
  assert.equal(await usedBytes(), 1024 * KB);
  await fixture.runFor(250);
  assert.equal(await usedBytes(), 2048 * KB);
  await fixture.runFor(250);
  assert.equal(await usedBytes(), 3000 * KB);
  await fixture.runFor(1000);
  assert.equal(await usedBytes(), 3000 * KB);
});
