// Recovery from WAL frames that a test builds by hand, because a healthy store writes them rarely or never.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  appendMany,
  batchAt,
  DIRECTORY,
  KB,
  LocalLogFixture,
  range,
  readAll,
  TOPIC_ID,
} from '../../../test-support/storage/local-log-fixture.ts';
import { readCheckpoint } from './checkpoint-file.ts';
import { removedDirectoryName } from './partition/partition-files.ts';
import { FrameWriter, type WalPartition } from './wal/wal-frame.ts';

const SEGMENT = 'topic-0/00000000000000000000.log';
const WAL = 'wal/00000099.wal';
const BATCH_BYTES = 200;

type Section = (frame: FrameWriter, partitions: readonly WalPartition[]) => void;

/** A section with the batches from `from` up to `to`. */
const batches =
  (from: number, to: number, { partition = 0, beginsSegment = false } = {}): Section =>
  (frame, partitions) => {
    frame.beginBatchSection(partitions[partition]!);
    for (const offset of range(from, to)) frame.batch(batchAt(offset), beginsSegment && offset === from);
  };

/** A section that says that one batch was written directly to the first segment of partition 0. */
const directWrite =
  (offset: number, position = offset * BATCH_BYTES): Section =>
  (frame, partitions) => {
    frame.beginDirectWriteSection(partitions[0]!, 0, position);
    frame.addBatchEntry(batchAt(offset), false);
  };

/** Omits the definition of the section's partition. */
const undefinedPartition =
  (section: Section): Section =>
  (frame, partitions) =>
    section(frame, [{ ...partitions[0]!, walNumber: 7, definedInEpoch: partitions[2]!.definedInEpoch }]);

/** Each frame confirms the previous one as durable. `undefined` skips a sequence number. */
type Frames = readonly (readonly Section[] | undefined)[];

/** Returns a stopped store whose partitions 0 and 1 have five batches each, and whose WAL has the frames. */
async function storeWith(...frames: Frames): Promise<LocalLogFixture> {
  const fixture = await LocalLogFixture.start();
  for (const partition of [0, 1]) appendMany(await fixture.open(partition), 5);
  await fixture.runFor(20);
  await fixture.run(fixture.store.close());
  for (const name of await fixture.names('wal'))
    await fixture.run(fixture.disk.remove(`${DIRECTORY}/wal/${name}`));
  await writeWal(fixture, WAL, frames);
  return fixture;
}

/** Writes a WAL file whose first frame follows the checkpoint. */
async function writeWal(
  fixture: LocalLogFixture,
  path: string,
  frames: Frames,
  { laterEpochs = 0, confirms = true } = {},
) {
  const { walSequence, walEpoch } = (await fixture.run(readCheckpoint(fixture.disk, DIRECTORY)))!;
  const partitions = [0, 1, 2].map((partition) => ({
    id: { topic: 'topic', topicId: TOPIC_ID, partition },
    walNumber: partition + 1,
    definedInEpoch: partition === 2 ? walEpoch : 0,
  }));
  const encoded = frames.flatMap((sections, i) => {
    if (sections === undefined) return [];
    const frame = new FrameWriter();
    frame.begin(walSequence + i, confirms ? walSequence + i - 1 : 0, walEpoch + laterEpochs);
    for (const section of sections) section(frame, partitions);
    return frame.finish().buffers;
  });
  const file = await fixture.run(fixture.disk.open(`${DIRECTORY}/${path}`, { mode: 'create' }));
  await fixture.run(file.writeDurably(encoded, 0));
  await fixture.run(file.close());
}

/** Appends the batch to the first segment of partition 0, as a direct write does. */
const writeToSegment = (fixture: LocalLogFixture, offset: number, position = offset * BATCH_BYTES) =>
  fixture.overwrite(SEGMENT, position, batchAt(offset).bytes);

async function assertHolds(fixture: LocalLogFixture, partition: number, endOffset: number): Promise<void> {
  assert.deepEqual(await readAll(fixture, await fixture.open(partition)), range(0, endOffset));
}

/** Starts the store while the partitions in `path` are inaccessible, so that their frames are retained. */
async function deferRecovery(fixture: LocalLogFixture, path = '/topic-0/'): Promise<void> {
  fixture.disk.faults.fail({ operation: 'open', path, code: 'DENIED', times: Infinity });
  await fixture.kill();
  await fixture.run(fixture.store.close());
  fixture.disk.faults.clear();
}

describe('a frame', () => {
  it('with a header larger than the first read is replayed', async () => {
    const fixture = await storeWith([batches(5, 2500)]);
    await fixture.kill();
    assert.equal((await fixture.open()).endOffset, 2500);
  });

  it('is torn if its first section is corrupt, although the second is intact', async () => {
    const fixture = await storeWith([batches(5, 6), batches(5, 6, { partition: 1 })]);
    const position = (await fixture.content(WAL)).indexOf(batchAt(5).bytes);
    await fixture.overwrite(WAL, position + 100, Buffer.from([0xee]));
    await fixture.kill();
    for (const partition of [0, 1]) await assertHolds(fixture, partition, 5);
  });

  it('of a failed commit is ignored if a later file starts with its sequence number', async () => {
    const fixture = await storeWith([batches(5, 8)]);
    await writeWal(fixture, 'wal/00000001.wal', [[batches(5, 6)]], { laterEpochs: 1 });
    await fixture.kill();
    await assertHolds(fixture, 0, 6);
  });

  it('that is missing between two others fails the startup', async () => {
    const fixture = await storeWith([batches(5, 6)], undefined, [batches(7, 8)]);
    await assert.rejects(fixture.kill(), { code: 'CORRUPT', message: /00000099.wal at byte 4096/ });
  });

  for (const [kind, section] of [
    ['batches', batches(5, 6)],
    ['a direct write', directWrite(5)],
  ] as const)
    it(`with ${kind} of an undefined partition fails the startup`, async () => {
      const fixture = await storeWith([undefinedPartition(section)], []);
      await assert.rejects(fixture.kill(), { code: 'CORRUPT', message: /number 7, which no frame defines/ });
    });

  it('that skips offsets takes its partition offline, and keeps its batches', async () => {
    const fixture = await storeWith([batches(7, 8), batches(5, 6, { partition: 1 })]);
    await fixture.kill();
    assert.match((await fixture.open()).offlineError!.message, /ends at offset 5, .* continues at 7/);
    assert.deepEqual(
      await fixture.content('topic-0/00000000000000000007.kept'),
      Buffer.from(batchAt(7).bytes),
    );
    await assertHolds(fixture, 1, 6);
  });
});

describe('a direct write', () => {
  it('that the checkpoint covers is not verified, because compaction may have moved it', async () => {
    const fixture = await storeWith([directWrite(4, 0)], [batches(5, 6)]);
    await fixture.kill();
    await assertHolds(fixture, 0, 6);
  });

  it('of a removed partition is ignored', async () => {
    const fixture = await storeWith([directWrite(5), batches(5, 6, { partition: 1 })]);
    const removed = removedDirectoryName({ topic: 'topic', topicId: TOPIC_ID, partition: 0 });
    await fixture.run(fixture.disk.rename(`${DIRECTORY}/topic-0`, `${DIRECTORY}/${removed}`));
    await fixture.kill();
    await assertHolds(fixture, 0, 0);
    await assertHolds(fixture, 1, 6);
  });

  it('takes its partition offline if the segment is missing', async () => {
    const fixture = await storeWith([directWrite(5)], [batches(5, 6, { partition: 1 })]);
    await fixture.run(fixture.disk.remove(`${DIRECTORY}/${SEGMENT}`));
    await fixture.kill();
    assert.match((await fixture.open()).offlineError!.message, /0\.log is missing/);
    await assertHolds(fixture, 1, 6);
  });

  it('takes its partition offline if it does not continue the segment', async () => {
    const fixture = await storeWith([directWrite(5, 1200)], [batches(5, 6, { partition: 1 })]);
    await writeToSegment(fixture, 5, 1200);
    await fixture.kill();
    assert.match((await fixture.open()).offlineError!.message, /ends at byte 1000 .* byte 1200, offset 5/);
    await assertHolds(fixture, 1, 6);
  });

  it('is recovered whichever file of its partition fails to open once', async () => {
    for (const after of range(0, 4)) {
      const fixture = await storeWith([directWrite(5)], [batches(6, 7)]);
      await writeToSegment(fixture, 5);
      fixture.disk.faults.fail({ operation: 'open', path: '/topic-0/', after });
      await fixture.kill();
      fixture.disk.faults.clear();
      await assertHolds(fixture, 0, 7);
    }
  });
});

describe('a deferred recovery', () => {
  it('applies a direct write to a segment that a later frame rolls', async () => {
    const fixture = await storeWith([directWrite(5)], [batches(6, 7, { beginsSegment: true })]);
    await writeToSegment(fixture, 5);
    await deferRecovery(fixture);
    await fixture.kill();
    await assertHolds(fixture, 0, 7);
    assert.equal((await fixture.content('topic-0/00000000000000000006.log')).length, BATCH_BYTES);
  });

  it('takes only its partition offline if a retained frame is corrupt', async () => {
    const fixture = await storeWith([batches(5, 6)], [batches(6, 7), batches(5, 6, { partition: 1 })]);
    await deferRecovery(fixture);
    await fixture.overwrite(WAL, 200, Buffer.from([0xee]));
    await fixture.kill();
    assert.match((await fixture.open()).offlineError!.message, /WAL frame \d+ is missing or corrupt/);
    await assertHolds(fixture, 1, 6);
  });

  it('drops a torn direct write that the carry-over frame of a killed recovery follows', async () => {
    const carried = batches(5, 6, { partition: 1 });
    const fixture = await storeWith([batches(5, 6), carried], [directWrite(6)]);
    await writeWal(fixture, 'wal/00000100.wal', [undefined, undefined, [carried]], {
      laterEpochs: 1,
      confirms: false,
    });
    await deferRecovery(fixture);
    await fixture.kill();
    await assertHolds(fixture, 0, 6);
    await assertHolds(fixture, 1, 6);
  });

  it('reports a missing last frame although another partition has lost a direct write', async () => {
    const fixture = await storeWith(
      [directWrite(5)],
      [batches(5, 6, { partition: 1 })],
      [batches(6, 7, { partition: 1 })],
    );
    await deferRecovery(fixture, '/topic-');
    await fixture.overwrite(WAL, 2 * 4 * KB, new Uint8Array(4 * KB));
    await fixture.kill();
    assert.match(String((await fixture.open(1)).offlineError), /WAL frame \d+ is missing or corrupt/);
  });

  it('logs the device error that ends its retries', async () => {
    const fixture = await storeWith([batches(5, 6)]);
    await deferRecovery(fixture);
    fixture.disk.faults.fail({ operation: 'open', path: '/topic-0/', times: Infinity });
    await fixture.kill();
    await fixture.open();
    assert.match(fixture.warnings.join(), /recovery of an inaccessible partition failed: .*device/);
  });

  it('can be repeated whichever read of the WAL fails', async () => {
    for (let after = 0, hasFailed = true; hasFailed; after++) {
      const fixture = await storeWith([batches(5, 6)], [batches(6, 7)]);
      await deferRecovery(fixture);
      fixture.disk.faults.fail({ operation: 'read', path: WAL, after });
      hasFailed = (await Promise.allSettled([fixture.kill()]))[0].status === 'rejected';
      fixture.disk.faults.clear();
      if (hasFailed) await fixture.kill();
      await assertHolds(fixture, 0, 7);
    }
  });
});

it('an error that is not from the disk fails the startup, instead of taking a partition offline', async () => {
  const fixture = await storeWith([batches(5, 6)]);
  fixture.onCall = () => {
    if (fixture.calls.at(-1) === `write ${DIRECTORY}/${SEGMENT}`) throw new TypeError('a bug');
  };
  await assert.rejects(fixture.kill(), /a bug/);
});

describe('a corrupt WAL file', () => {
  it('is copied to quarantine/ by the next startup if the first copy has failed', async () => {
    const fixture = await storeWith([batches(5, 6)], []);
    await fixture.overwrite(WAL, 200, Buffer.from([0xee]));
    fixture.disk.faults.fail({ operation: 'write', path: '/quarantine/' });
    await assert.rejects(fixture.kill(), { code: 'CORRUPT', message: /could not be copied/ });
    await assert.rejects(fixture.kill(), { code: 'CORRUPT', message: /A copy is in/ });
    assert((await fixture.content('quarantine/wal-00000099.wal')).equals(await fixture.content(WAL)));
    assert.deepEqual(await fixture.names('quarantine'), ['wal-00000099.wal']);
  });

  it('is reported if its first frame is missing', async () => {
    const fixture = await storeWith(undefined, [batches(6, 7)]);
    await assert.rejects(fixture.kill(), { code: 'CORRUPT', message: /00000099.wal at byte 0/ });
  });
});

it('a WAL file whose allocation was interrupted is deleted', async () => {
  const fixture = await storeWith();
  await fixture.overwrite(WAL, 0, new Uint8Array(KB));
  await fixture.kill();
  assert.deepEqual(await fixture.names('wal'), []);
});
