// Truncates a log under a real partition, so that the producer state and the aborted transactions count.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBatch } from '@moldau/protocol/records';
import {
  appendMany,
  LocalLogFixture,
  range,
  readAll,
  TEST_CONFIG,
  TOPIC_ID,
} from '../../test-support/storage/local-log-fixture.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { getTopicConfig } from '../config/topic-config.ts';
import { emptyImage } from '../metadata-image/apply-change.ts';
import { Partition } from './partition.ts';

const ID = { topic: 'topic', topicId: TOPIC_ID, partition: 0 };
const TOPIC_CONFIG = getTopicConfig(emptyImage(), parseBrokerConfig('', []).config, ID.topic);
/** A segment has four batches. */
const LOG_CONFIG = { ...TEST_CONFIG, segmentBytes: 320, indexIntervalBytes: 0 };
const PRODUCER = { producerId: 3, producerEpoch: 0 };

async function open(fixture: LocalLogFixture): Promise<Partition> {
  const partition = new Partition(ID, TOPIC_CONFIG, fixture.scheduler.clock);
  partition.attach(await fixture.run(fixture.store.open(ID, LOG_CONFIG, partition)));
  return partition;
}

/** Appends a batch for each letter: transactional data, a commit or an abort. Its epoch is its offset. */
async function write(fixture: LocalLogFixture, partition: Partition, letters: string): Promise<void> {
  for (const letter of letters) {
    const epoch = partition.log.endOffset;
    const records = [{ timestamp: epoch, value: Buffer.from('v') }];
    const marker = { ...PRODUCER, coordinatorEpoch: 0, committed: letter === 'c', transactionVersion: 0 };
    if (letter !== 'd') partition.appendMarker(marker, epoch, () => {});
    else
      partition.appendFromCoordinator(
        buildBatch({ ...PRODUCER, transactional: true, records }),
        epoch,
        () => {},
      );
  }
  await fixture.run(partition.drain());
}

async function listAborts(fixture: LocalLogFixture, { log }: Partition): Promise<number[]> {
  const found = await fixture.run(Promise.resolve(log.abortedTransactions(0, log.endOffset)));
  return found.map(({ lastOffset }) => lastOffset);
}

const truncate = (fixture: LocalLogFixture, offset: number) => fixture.store.truncate(ID, offset, () => {});

test('a crash during a truncation leaves the old or the new log, and nothing removed comes back', async () => {
  const ends = new Set<number>();
  for (let calls = 0, isDone = false; !isDone; calls += 7) {
    const fixture = await LocalLogFixture.start({ walFileBytes: 16_384 }, calls);
    // This partition would keep the removed batches in the write-ahead log.
    appendMany(await fixture.open(1), 1);
    await write(fixture, await open(fixture), 'dadcdadada');
    const crashed = new Promise<boolean>((resolve) =>
      fixture.disk.faults.at(/./, calls, () => {
        resolve(false);
        return 1000;
      }),
    );
    isDone = await fixture.run(Promise.race([crashed, truncate(fixture, 5).then(() => true)]));
    await (calls % 2 === 0 ? fixture.powerCut() : fixture.kill());

    let partition = await open(fixture);
    ends.add(partition.highWatermark);
    if (!isDone && partition.highWatermark === 10) {
      assert.deepEqual(await listAborts(fixture, partition), [1, 5, 7, 9]);
      await fixture.run(truncate(fixture, 5));
      partition = await open(fixture);
    }
    const { highWatermark, lastStableOffset, log } = partition;
    assert.deepEqual([highWatermark, lastStableOffset, log.latestEpoch], [5, 4, 4]);
    assert.equal(await fixture.run(log.findByTimestamp(5, 4)), undefined);
    await write(fixture, partition, 'cdcdcd');
    await fixture.reopen();
    partition = await open(fixture);
    assert.deepEqual(await readAll(fixture, partition.log), range(0, 11));
    assert.deepEqual(await listAborts(fixture, partition), [1]);
  }
  assert.deepEqual([...ends], [10, 5]);
});

test('truncates at the start of a segment and of the log, without a replay if there is no producer', async () => {
  const fixture = await LocalLogFixture.start();
  let log = await fixture.open(0, LOG_CONFIG);
  for (const offset of [2, 0]) {
    appendMany(log, 4);
    await fixture.runFor(50);
    await fixture.run(log.deleteBefore(offset === 0 ? 3 : 0));
    await fixture.run(truncate(fixture, offset));
    log = await fixture.open(0, LOG_CONFIG);
    assert.deepEqual(fixture.observers[0]!.events, [`restore nothing at ${offset}`]);
    appendMany(log, 1);
    await fixture.runFor(50);
    await fixture.powerCut();
    log = await fixture.open(0, LOG_CONFIG);
    assert.deepEqual(await readAll(fixture, log), range(0, offset + 1));
    assert.equal(log.sizeInBytes, 200 * (offset + 1));
  }
});

test('rejects a deleted offset, an offset inside a batch, and a log that receives appends', async () => {
  const fixture = await LocalLogFixture.start();
  const log = await fixture.open();
  appendMany(log, 3, { records: 2 });
  await assert.rejects(fixture.run(truncate(fixture, 2)), { code: 'UNAVAILABLE' });
  await fixture.runFor(50);
  await fixture.run(log.deleteBefore(2));
  await assert.rejects(fixture.run(truncate(fixture, 1)), /deleted or compacted/);
  await assert.rejects(fixture.run(truncate(fixture, 3)), RangeError);
  assert.deepEqual(await readAll(fixture, await fixture.open()), [2, 4]);
});
