import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import {
  KB,
  LocalLogFixture,
  appendMany,
  range,
  readAll,
} from '../../../../test-support/storage/local-log-fixture.ts';
import type { PartitionLog } from '../../partition-log.ts';

const CONFIG = { walFileBytes: 128 * KB, walCheckpointBytesPerPartition: 128 * KB };

/** Commits one batch of `size` bytes at a time, to each of the logs in turn. */
async function commit(fixture: LocalLogFixture, logs: PartitionLog[], count: number, size: number) {
  for (let i = 0; i < count; i++) {
    appendMany(logs[i % logs.length]!, 1, { size });
    await fixture.runFor(10);
  }
}

describe('WAL files', () => {
  it('are reused after every file while one partition is active', async () => {
    const fixture = await LocalLogFixture.start(CONFIG);
    await commit(fixture, [await fixture.open()], 200, 3 * KB);
    assert.equal((await fixture.names('wal')).length, 2);
    await fixture.powerCut();
    assert.deepEqual(await readAll(fixture, await fixture.open()), range(0, 200));
  });

  it('accumulate without a checkpoint while many partitions are active', async () => {
    const fixture = await LocalLogFixture.start(CONFIG);
    const logs = [];
    for (let i = 0; i < 10; i++) logs.push(await fixture.open(i));
    await commit(fixture, logs, 200, 3 * KB);
    assert(!(await fixture.names()).includes('checkpoint'));
  });

  it('are filled with zeros only while commits are small', async () => {
    const fixture = await LocalLogFixture.start({
      walFileBytes: 128 * KB,
      walZeroFillMaxCommitBytes: 16 * KB,
    });
    const log = await fixture.open();
    await commit(fixture, [log], 20, 30 * KB);
    assert((await fixture.names('wal')).length > 4);
    assert.equal(fixture.count('allocate /data/log/wal'), 1, 'only the first file');
    await commit(fixture, [log], 80, KB);
    assert(fixture.count('allocate /data/log/wal') > 1);
    await fixture.powerCut();
    assert.deepEqual(await readAll(fixture, await fixture.open()), range(0, 100));
  });

  it('end before the frame of a failed commit if the next file reuses its sequence number', async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const fixture = await LocalLogFixture.start(
        { walFileBytes: 128 * KB, diskFullProbeMs: 10, reserveBytes: 0 },
        seed,
      );
      const log = await fixture.open();
      await commit(fixture, [log], 1, 60 * KB);
      // The write stops at a random byte. That byte is usually in the padding, which leaves a valid frame.
      fixture.disk.faults.fail({ operation: 'write', path: '00000001.wal', code: 'NO_SPACE' });
      await commit(fixture, [log], 1, 100);
      assert.equal(log.endOffset, 1);
      await fixture.runFor(20);
      appendMany(log, 2, { size: 40 * KB });
      await fixture.runFor(10);
      assert.equal(log.durableEndOffset, 3);
      await fixture.kill();
      assert.deepEqual(await readAll(fixture, await fixture.open()), [0, 1, 2]);
    }
  });
});
