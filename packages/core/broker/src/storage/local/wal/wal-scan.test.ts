import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  appendMany,
  DIRECTORY,
  KB,
  LocalLogFixture,
} from '../../../../test-support/storage/local-log-fixture.ts';

test('closes the WAL files if a read fails during the scan', async () => {
  // The first reads open the files, and the later ones scan the frames.
  for (let after = 0; ; after++) {
    const fixture = await LocalLogFixture.start();
    appendMany(await fixture.open(), 3, { size: KB });
    await fixture.runFor(20);
    fixture.disk.processCrash();
    fixture.disk = fixture.disk.restart();
    fixture.calls.length = 0;
    fixture.disk.faults.fail({ operation: 'read', path: `${DIRECTORY}/wal/`, after });
    const [opened] = await Promise.allSettled([fixture.openStore()]);
    if (opened.status === 'fulfilled') return assert(after > 2, `the scan needed only ${after} reads`);
    const counts = ['open', 'close'].map((call) => fixture.count(`${call} ${DIRECTORY}/wal/`));
    assert.equal(counts[1], counts[0], `after ${after} successful reads`);
  }
});
