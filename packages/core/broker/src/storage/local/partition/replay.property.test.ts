// Tier: slow, because the rarest known fault needs about 80 cases, and each starts a store three times.
// Opens a log in the states that several crashes can leave: any snapshot can be lost or missing from the
// checkpoint, and any deleted segment or snapshot can be back. A simulation rarely combines these.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replaceFileAtomically } from '@moldau/runtime';
import { shortOrLong } from '@moldau/runtime/test-support';
import fc from 'fast-check';
import {
  appendMany,
  DIRECTORY,
  FILES_ONLY,
  LocalLogFixture,
  range,
  TEST_CONFIG,
} from '../../../../test-support/storage/local-log-fixture.ts';
import { readCheckpoint, writeCheckpoint } from '../checkpoint-file.ts';

const CONFIG = { ...TEST_CONFIG, segmentBytes: 1 };
const histories = fc.record({
  rounds: fc.array(fc.record({ appended: fc.integer({ min: 1, max: 3 }), retained: fc.nat(3) }), {
    minLength: 1,
    maxLength: 3,
  }),
  /** Decides for each file whether it is lost or back. */
  changes: fc.infiniteStream(fc.boolean()),
  isSnapshotNamed: fc.boolean(),
});

test('every batch after the restored state is replayed once', () =>
  fc.assert(
    fc.asyncProperty(histories, async ({ rounds, changes, isSnapshotNamed }) => {
      const fixture = await LocalLogFixture.start(FILES_ONLY);
      const log = await fixture.open(0, CONFIG);
      fixture.observers[0]!.snapshot = Buffer.from('producers');
      const contents = new Map<string, Buffer>();
      const saveFiles = async (): Promise<void> => {
        for (const name of await fixture.names('topic-0'))
          if (/\.(log|snapshot)$/.test(name)) contents.set(name, await fixture.content(`topic-0/${name}`));
      };
      for (const { appended, retained } of rounds) {
        appendMany(log, appended);
        await fixture.runFor(1000);
        await saveFiles();
        await fixture.run(log.deleteBefore(Math.max(log.startOffset, log.endOffset - retained)));
        await fixture.runFor(1000);
      }
      await fixture.reopen();
      await saveFiles();

      const { disk } = fixture;
      const existing = await fixture.names('topic-0');
      for (const [name, content] of contents) {
        const path = `${DIRECTORY}/topic-0/${name}`;
        if (!changes.next().value) continue;
        if (!existing.includes(name)) await fixture.run(replaceFileAtomically(disk, path, content));
        else if (name.endsWith('.snapshot')) await fixture.run(disk.remove(path));
      }
      if (!isSnapshotNamed) {
        const checkpoint = (await fixture.run(readCheckpoint(disk, DIRECTORY)))!;
        const partitions = checkpoint.partitions.map((entry) => ({ ...entry, snapshot: undefined }));
        await fixture.run(writeCheckpoint(disk, DIRECTORY, { ...checkpoint, partitions }));
      }
      await fixture.kill();

      const reopened = await fixture.open(0, CONFIG);
      assert.deepEqual([reopened.startOffset, reopened.endOffset], [log.startOffset, log.endOffset]);
      const [restored, ...replayed] = fixture.observers[0]!.events;
      const offset = Number(restored!.split(' at ')[1]);
      assert.deepEqual(
        replayed,
        range(offset, log.endOffset).map((at) => `replay ${at}`),
      );
    }),
    { numRuns: shortOrLong(300, 1000) },
  ));
