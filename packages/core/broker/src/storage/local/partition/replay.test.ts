// Counts the disk operations needed to open a log with many small segments.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { readFileIfExists, replaceFileAtomically } from '@moldau/runtime';

import {
  DIRECTORY,
  FILES_ONLY,
  LocalLogFixture,
  TEST_CONFIG,
  appendMany,
  sliceBaseOffsets,
  range,
} from '../../../../test-support/storage/local-log-fixture.ts';
import { readCheckpoint, writeCheckpoint } from '../checkpoint-file.ts';

const SEGMENTS = 200;

/** Creates a log with one batch per segment, restarts, and opens it while recording disk operations. */
async function restartWithManySegments(snapshotLost: boolean) {
  const fixture = await LocalLogFixture.start(FILES_ONLY);
  const config = { ...TEST_CONFIG, segmentBytes: 1 };
  const before = await fixture.open(0, config);
  fixture.observers[0]!.snapshot = Buffer.from('producers');
  appendMany(before, SEGMENTS);
  await fixture.runFor(1000);
  await fixture.reopen();
  for (const name of await fixture.names('topic-0'))
    if (snapshotLost && name.endsWith('.snapshot'))
      await fixture.run(fixture.disk.remove(`/data/log/topic-0/${name}`));
  fixture.calls.length = 0;
  const log = await fixture.open(0, config);
  return { fixture, log };
}

describe('opening a log with many small segments', () => {
  it('reads each segment once and no indexes if the snapshot is lost', async () => {
    const { fixture } = await restartWithManySegments(true);
    const events = fixture.observers[0]!.drainEvents().filter((event) => event.startsWith('replay'));
    assert.deepEqual(
      events,
      range(0, SEGMENTS).map((offset) => `replay ${offset}`),
    );
    assert.equal(fixture.count('open '), SEGMENTS);
    assert.equal(fixture.count('read '), SEGMENTS);
    assert.equal(fixture.calls.filter((call) => call.endsWith('index')).length, 0);
  });

  it('gets file sizes concurrently when the oldest offset is read', async () => {
    const { fixture, log } = await restartWithManySegments(false);
    const fileSize = fixture.disk.fileSize.bind(fixture.disk);
    let inProgress = 0;
    let concurrency = 0;
    fixture.disk.fileSize = async (path) => {
      inProgress += 1;
      concurrency = Math.max(concurrency, inProgress);
      const size = await fileSize(path);
      inProgress -= 1;
      return size;
    };
    const limits = { maxBytes: 1, atLeastOneBatch: true, upToOffset: Infinity };
    assert.deepEqual(sliceBaseOffsets(await fixture.run(Promise.resolve(log.read(0, limits)))), [0]);
    assert.equal(fixture.count('fileSize '), SEGMENTS - 1);
    assert(concurrency >= 8 && concurrency <= 32, `concurrency was ${concurrency}`);
  });
});

describe('opening a log whose newest snapshot is lost', () => {
  async function openAfterRetention(restoresFirstSegment: boolean, isNamed = true): Promise<string[]> {
    const fixture = await LocalLogFixture.start(FILES_ONLY);
    const config = { ...TEST_CONFIG, segmentBytes: 1, retentionMs: 1 };
    const log = await fixture.open(0, config);
    fixture.observers[0]!.snapshot = Buffer.from('producers');
    appendMany(log, 3);
    await fixture.runFor(1000);
    const firstPath = '/data/log/topic-0/00000000000000000000.log';
    const first = await fixture.run(readFileIfExists(fixture.disk, firstPath));
    await fixture.run(log.applyRetention(Number.MAX_SAFE_INTEGER));
    await fixture.reopen();
    assert((await fixture.names('topic-0')).includes('00000000000000000002.snapshot'));
    await fixture.run(fixture.disk.remove('/data/log/topic-0/00000000000000000003.snapshot'));
    if (restoresFirstSegment) await fixture.run(replaceFileAtomically(fixture.disk, firstPath, first!));
    if (!isNamed) {
      const checkpoint = (await fixture.run(readCheckpoint(fixture.disk, DIRECTORY)))!;
      const partitions = checkpoint.partitions.map((entry) => ({ ...entry, snapshot: undefined }));
      await fixture.run(writeCheckpoint(fixture.disk, DIRECTORY, { ...checkpoint, partitions }));
      await fixture.kill();
    }
    await fixture.open(0, config);
    return fixture.observers[0]!.events;
  }

  it('does not restore an older snapshot if the batches after it were deleted', async () => {
    assert.deepEqual(await openAfterRetention(false), ['restore nothing at 3']);
  });

  it('does not restore it either if a power failure has undone the deletion of the first segment', async () => {
    assert.deepEqual(await openAfterRetention(true), ['restore nothing at 3']);
  });

  it('does not restore it either if no checkpoint has named a snapshot', async () => {
    assert.deepEqual(await openAfterRetention(true, false), ['restore nothing at 3']);
  });
});

describe('opening a log whose first records were deleted before its first checkpoint', () => {
  const config = { ...TEST_CONFIG, segmentBytes: 1 };
  const ALL = ['restore nothing at 0', 'replay 0', 'replay 1', 'replay 2'];

  async function killAt(diskCall: RegExp): Promise<LocalLogFixture> {
    const fixture = await LocalLogFixture.start();
    const log = await fixture.open(0, config);
    fixture.observers[0]!.snapshot = Buffer.from('producers');
    appendMany(log, 3);
    await fixture.runFor(20);
    await fixture.run(Promise.all([log.deleteBefore(2), fixture.stallAt(diskCall)]));
    await fixture.kill();
    return fixture;
  }

  it('replays the deleted batches', async () => {
    for (const diskCall of [/\.snapshot/, /checkpoint\.tmp/]) {
      const fixture = await killAt(diskCall);
      await fixture.open(0, config);
      assert.deepEqual(fixture.observers[0]!.events, ALL);
    }
  });

  for (const damage of ['corrupt', 'unreadable'])
    it(`skips a deleted segment that is ${damage}, and stays online`, async () => {
      const fixture = await killAt(/\.snapshot/);
      const name = 'topic-0/00000000000000000000.log';
      const content = Buffer.concat([await fixture.content(name), Buffer.alloc(100)]);
      if (damage === 'unreadable') fixture.disk.faults.fail({ operation: 'read', path: name, times: 10 });
      else await fixture.run(replaceFileAtomically(fixture.disk, `${DIRECTORY}/${name}`, content));
      assert.equal((await fixture.open(0, config)).offlineError, undefined);
      assert.deepEqual(fixture.observers[0]!.events, ['restore nothing at 1', 'replay 1', 'replay 2']);
    });
});

it('does not keep a snapshot that a killed process has left as the fallback of a newer one', async () => {
  const fixture = await LocalLogFixture.start();
  const log = await fixture.open();
  fixture.observers[0]!.snapshot = Buffer.from('producers');
  appendMany(log, 1);
  await fixture.runFor(20);
  await fixture.reopen();
  const path = `${DIRECTORY}/topic-0/00000000000000000002.snapshot`;
  await fixture.run(replaceFileAtomically(fixture.disk, path, Buffer.from('lost batches')));
  appendMany(await fixture.open(), 2);
  fixture.observers[0]!.snapshot = Buffer.from('producers');
  await fixture.runFor(20);
  await fixture.reopen();
  const snapshots = (await fixture.names('topic-0')).filter((name) => name.endsWith('.snapshot'));
  assert.deepEqual(
    snapshots.map((name) => parseInt(name)),
    [1, 3],
  );
});
