// What a failed disk call does to the store, for the calls of its background work.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedDisk } from '@moldau/runtime/simulated';
import {
  appendMany,
  createCompactedLog,
  DIRECTORY,
  FILES_ONLY,
  KB,
  LocalLogFixture,
  range,
  readAll,
  RecordingObserver,
  TEST_CONFIG,
  TOPIC_ID,
} from '../../../test-support/storage/local-log-fixture.ts';
import { COMPACTED, readContent } from '../../../test-support/storage/compaction-fixture.ts';
import { LogError } from '../partition-log.ts';
import { DEFAULT_LOCAL_LOG_CONFIG, type LocalLogConfig } from './config.ts';
import { recoverStore } from './recovery.ts';

const ID = { topic: 'topic', topicId: TOPIC_ID, partition: 0 };
const SMALL_SEGMENTS = { ...TEST_CONFIG, segmentBytes: 1000 };

type Fault = Parameters<SimulatedDisk['faults']['fail']>[0];

/** Returns a store that has restarted cleanly, and whose partition 0 has 20 batches in four segments. */
async function restarted(config: Partial<LocalLogConfig> = {}) {
  const fixture = await LocalLogFixture.start(config);
  appendMany(await fixture.open(0, SMALL_SEGMENTS), 20);
  await fixture.runFor(20);
  await fixture.reopen();
  return { fixture, log: await fixture.open() };
}

/** Injects the fault when a call starts that matches the pattern. */
function failAt({ disk }: LocalLogFixture, call: RegExp, fault: Fault): void {
  disk.faults.at(call, 0, () => (disk.faults.fail(fault), 0));
}

async function assertRecovers(fixture: LocalLogFixture, from: number, to: number): Promise<void> {
  fixture.disk.faults.clear();
  await fixture.powerCut();
  assert.deepEqual(await readAll(fixture, await fixture.open()), range(from, to));
}

describe('the store stops, and loses nothing acknowledged,', () => {
  for (const [condition, config, fault, endOffset] of [
    ['if a background flush fails', FILES_ONLY, { operation: 'write', path: '/topic-0/' }, 21],
    [
      'if the frame that confirms the last commit fails',
      {},
      { operation: 'sync', path: '.wal', after: 1 },
      21,
    ],
    ['if a direct write fails', { directMinBytes: 1 }, { operation: 'write', path: '/topic-0/' }, 20],
  ] as const)
    it(condition, async () => {
      const { fixture, log } = await restarted(config);
      fixture.disk.faults.fail(fault);
      appendMany(log, 1);
      await fixture.runFor(200);
      assert.deepEqual([fixture.fatal.length, log.durableEndOffset], [1, endOffset]);
      await assertRecovers(fixture, 0, endOffset);
    });

  it('if the batches of an offline partition cannot be saved', async () => {
    const { fixture, log } = await restarted(FILES_ONLY);
    await fixture.run(fixture.disk.removeTree(`${DIRECTORY}/topic-0`));
    fixture.disk.faults.fail({ operation: 'write', path: '.kept' });
    appendMany(log, 1);
    await fixture.runFor(200);
    assert.equal(fixture.fatal.length, 1);
    await fixture.powerCut();
    assert.equal((await fixture.content('topic-0/00000000000000000020.kept')).length, 200);
  });

  it('if a segment below the start offset cannot be renamed', async () => {
    const { fixture, log } = await restarted();
    failAt(fixture, /rename .*0\.log/, { operation: 'metadata', path: '0.log' });
    await fixture.run(log.deleteBefore(10));
    await fixture.runFor(200);
    assert.equal(fixture.fatal.length, 1);
    await assertRecovers(fixture, 10, 20);
  });

  it('if the directory of a removed partition cannot be renamed', async () => {
    const { fixture } = await restarted();
    failAt(fixture, /rename .*topic-0/, { operation: 'metadata', path: '/topic-0' });
    await assert.rejects(fixture.run(fixture.store.remove(ID)), { code: 'FAILED' });
    await assertRecovers(fixture, 0, 20);
  });
});

describe('the store warns and continues', () => {
  it('if the background check of a partition fails', async () => {
    const { fixture, log } = await restarted();
    fixture.disk.faults.fail({ operation: 'metadata', path: '/topic-0/' });
    await fixture.runFor(2000);
    assert.match(fixture.warnings.join(), /^partition file check failed/);
    assert.deepEqual(await readAll(fixture, log), range(0, 20));
  });

  for (const [condition, call, warning] of [
    ['if retention cannot list the segments', /list .*topic-0/, /^log retention failed/],
    ['if an expired segment cannot be deleted', /remove .*\.deleted/, /^failed to delete segment files/],
  ] as const)
    it(condition, async () => {
      const { fixture, log } = await restarted({ retentionCheckIntervalMs: 10_000 });
      log.configure({ ...SMALL_SEGMENTS, retentionBytes: 2000 });
      failAt(fixture, call, { operation: 'metadata', path: '/topic-0' });
      await fixture.runFor(100_000);
      assert.match(fixture.warnings.join(), warning);
      assert.deepEqual([fixture.fatal, await readAll(fixture, log)], [[], range(10, 20)]);
    });
});

describe('the files of a removed partition', () => {
  for (const code of ['DENIED', 'IO'] as const)
    it(`are deleted by a later startup after the error ${code}`, async () => {
      const { fixture } = await restarted();
      fixture.disk.faults.fail({ operation: 'metadata', path: '-delete', code, times: Infinity });
      const outcomes = [
        ...(await Promise.allSettled([fixture.run(fixture.store.remove(ID))])),
        ...(await Promise.allSettled([fixture.kill()])),
      ];
      for (const { status } of outcomes) assert.equal(status, code === 'IO' ? 'rejected' : 'fulfilled');
      await assertRecovers(fixture, 0, 0);
      assert(!(await fixture.names()).some((name) => name.endsWith('-delete')));
    });
});

describe('commits continue', () => {
  it('if a partition is deleted from the disk between its flush and the checkpoint', async () => {
    const { fixture, log } = await restarted(FILES_ONLY);
    appendMany(log, 1);
    await fixture.runFor(200);
    await fixture.run(fixture.disk.removeTree(`${DIRECTORY}/topic-0`));
    await assert.rejects(readAll(fixture, log), { code: 'OFFLINE' });
    await fixture.reopen();
    appendMany(await fixture.open(1), 1);
    await fixture.runFor(20);
    assert.deepEqual([fixture.fatal, fixture.observers[1]!.events.at(-1)], [[], 'durable 1']);
    assert.equal((await fixture.open()).offlineError?.code, 'OFFLINE');
  });

  it('after the disk was too full for the WAL directory', async () => {
    const fixture = await LocalLogFixture.start({ reserveBytes: 0 });
    const log = await fixture.open();
    fixture.disk.faults.fail({ operation: 'metadata', path: '/wal', code: 'NO_SPACE' });
    for (const endOffset of [0, 1]) {
      appendMany(log, 1);
      await fixture.runFor(2000);
      assert.equal(log.durableEndOffset, endOffset);
    }
  });

  for (const delayMs of [0, 1000])
    it(`if preparing the next WAL file fails ${delayMs === 0 ? 'before' : 'after'} it is needed`, async () => {
      const fixture = await LocalLogFixture.start({ walFileBytes: 64 * KB, reserveBytes: 0 });
      const log = await fixture.open();
      fixture.disk.faults.fail({ operation: 'open', path: '2.wal' });
      fixture.disk.faults.at(/^open .*2\.wal/, 0, () => delayMs);
      for (let commit = 0; commit < 2; commit++) {
        appendMany(log, 1, { size: 40 * KB });
        await fixture.runFor(20);
      }
      await fixture.runFor(delayMs);
      assert.deepEqual([fixture.fatal, log.durableEndOffset], [[], 2]);
      await assertRecovers(fixture, 0, 2);
    });
});

describe('a compaction keeps the latest value', () => {
  for (const [condition, call, fault, code] of [
    ['if the disk is full', /^write .*cleaned/, { operation: 'write', code: 'NO_SPACE' }, 'NO_SPACE'],
    ['if a write fails', /^write .*cleaned/, { operation: 'write' }, 'FAILED'],
    ['if the swap record has no space', /^open .*swap/, { operation: 'open', code: 'NO_SPACE' }, 'NO_SPACE'],
    ['if the swap record cannot be written', /^write .*swap/, { operation: 'write' }, 'FAILED'],
    ['if the swap record cannot be synced', /rename .*swap/, { operation: 'metadata', after: 1 }, 'FAILED'],
    ['if the new segment cannot be renamed', /rename .*cleaned/, { operation: 'metadata' }, 'FAILED'],
    ['if a source cannot be read', /^read /, { operation: 'read', path: '0'.repeat(20), after: 1 }, 'IO'],
  ] as const)
    it(condition, async () => {
      const { fixture, log, writer } = await createCompactedLog(COMPACTED, 1, {
        ...FILES_ONLY,
        reserveBytes: 0,
      });
      for (const value of range(0, 40)) writer.write({ records: [['key', `${value}`]] });
      writer.write({ records: [['other', '.'.repeat(KB)]] });
      await fixture.runFor(200);
      failAt(fixture, call, fault);
      await assert.rejects(fixture.run(log.compact(fixture.scheduler.clock.now())), { code });
      assert.equal(fixture.fatal.length, code === 'FAILED' ? 1 : 0);
      if (code !== 'FAILED') assert.doesNotMatch((await fixture.names('topic-0')).join(), /cleaned|swap/);
      await fixture.powerCut();
      const { records } = await readContent(fixture, await fixture.open(0, COMPACTED));
      assert.deepEqual(
        records.slice(-2).map(({ offset }) => offset),
        [39, 40],
      );
    });
});

describe('startup', () => {
  it('closes the WAL files if the reserve cannot be allocated', async () => {
    const { fixture } = await restarted();
    await fixture.run(fixture.disk.remove(`${DIRECTORY}/reserve`));
    fixture.disk.faults.fail({ operation: 'resize', path: '/reserve' });
    fixture.calls.length = 0;
    await assert.rejects(fixture.kill(), { code: 'IO' });
    assert(fixture.count(`close ${DIRECTORY}/wal/`) > 0);
  });

  it('treats a missing directory as an empty store', async () => {
    const { clock } = (await LocalLogFixture.start()).scheduler;
    const options = { disk: new SimulatedDisk(), clock, config: DEFAULT_LOCAL_LOG_CONFIG };
    assert.equal((await recoverStore({ ...options, directory: '/missing' })).partitions.size, 0);
  });

  it('keeps each carried-over batch once if the replay of the second one fails', async () => {
    const fixture = await LocalLogFixture.start({ maxFlushedAtStartup: 0 });
    appendMany(await fixture.open(), 3);
    await fixture.runFor(20);
    await fixture.kill();
    const observer = new RecordingObserver();
    observer.replay = () => {
      if (observer.events.push('replay') > 2) throw new LogError('CORRUPT', 'unreadable');
    };
    const log = await fixture.run(fixture.store.open(ID, TEST_CONFIG, observer));
    assert.equal(log.endOffset, 3);
    appendMany(await fixture.open(1), 1);
    await fixture.reopen();
    assert.equal((await fixture.content('topic-0/00000000000000000000.kept')).length, 3 * 200);
  });
});

it('shuts down if the store fails while its last frame waits for a free WAL file', async () => {
  const fixture = await LocalLogFixture.start({ walFileBytes: 8 * KB, walMaxBytes: 8 * KB, idleMarkMs: 1 });
  // The commit and its idle mark fill the only file.
  appendMany(await fixture.open(), 1);
  await fixture.runFor(20);
  fixture.disk.faults.fail({ operation: 'sync', path: '/topic-0/' });
  await fixture.run(fixture.store.close());
  assert.equal(fixture.fatal.length, 1);
});
