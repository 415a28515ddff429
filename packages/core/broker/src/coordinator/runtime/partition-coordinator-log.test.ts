// Tests the coordinator log on a real partition and a simulated disk.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { LocalLogFixture, TEST_CONFIG, TOPIC_ID } from '../../../test-support/storage/local-log-fixture.ts';
import { LogError } from '../../storage/partition-log.ts';
import { Partition } from '../../partition/partition.ts';
import { buildTopicConfig } from '../../config/topic-config.ts';
import type { CoordinatorRecord } from './coordinator-log.ts';
import { PartitionCoordinatorLog } from './partition-coordinator-log.ts';

async function open() {
  const fixture = await LocalLogFixture.start();
  const id = { topic: 'topic', topicId: TOPIC_ID, partition: 0 };
  const config = { ...buildTopicConfig(undefined, []), log: TEST_CONFIG };
  const partition = new Partition(id, config, fixture.scheduler.clock);
  partition.attach(await fixture.run(fixture.store.open(id, config.log, partition)));
  return { fixture, partition };
}

const record = (key: string): CoordinatorRecord => ({ key: Buffer.from(key), value: Buffer.from('value') });

/** Loads the log and returns a description of each entry, in order. */
async function loadEntries(log: PartitionCoordinatorLog): Promise<string[]> {
  const found: string[] = [];
  await log.load({
    record: ({ key }, offset, _timestampMs, producer) =>
      found.push(
        `${offset} ${Buffer.from(key).toString()}${producer === undefined ? '' : ` of ${producer.producerId}`}`,
      ),
    marker: (producerId, committed, offset) =>
      found.push(`${offset} ${committed ? 'commit' : 'abort'} of ${producerId}`),
  });
  return found;
}

const marker = {
  producerId: 7,
  producerEpoch: 1,
  coordinatorEpoch: 0,
  committed: true,
  transactionVersion: 2,
};

test("a new leader loads the previous leader's appends that were not yet durable", async () => {
  const { fixture, partition } = await open();
  const before = new PartitionCoordinatorLog(partition, 0, fixture.scheduler.clock);
  const completed: string[] = [];
  before.append([record('a'), record('b')], 0, () => completed.push('a, b'), {
    producerId: 7,
    producerEpoch: 0,
  });
  before.appendMarker(marker, 0, () => completed.push('commit'));
  const found = await fixture.run(
    loadEntries(new PartitionCoordinatorLog(partition, 1, fixture.scheduler.clock)),
  );
  assert.deepEqual(found, ['0 a of 7', '1 b of 7', '2 commit of 7']);
  assert.deepEqual(completed, ['a, b', 'commit']);
});

test('a new leader does not load appends that are discarded while it waits for them', async () => {
  const { fixture, partition } = await open();
  const before = new PartitionCoordinatorLog(partition, 0, fixture.scheduler.clock);
  before.append([record('a')], 0, () => {});
  await fixture.runFor();
  fixture.disk.faults.fail({ operation: 'write', path: '/wal/', code: 'NO_SPACE', times: Infinity });
  before.append([record('b')], 0, () => {});
  assert.deepEqual(
    await fixture.run(loadEntries(new PartitionCoordinatorLog(partition, 1, fixture.scheduler.clock))),
    ['0 a'],
  );
});

test('loading retries during a storage outage and fails on a permanent error', async () => {
  const { fixture, partition } = await open();
  const log = new PartitionCoordinatorLog(partition, 0, fixture.scheduler.clock);
  log.append([record('a')], 0, () => {});
  await fixture.runFor();
  const read = partition.read.bind(partition);
  const failures = ['UNAVAILABLE', 'OUTCOME_UNKNOWN'];
  partition.read = (offset, limits) => {
    const code = failures.shift();
    if (code === undefined) return read(offset, limits);
    throw new LogError('IO', 'cannot be read', { cause: Object.assign(new Error('away'), { code }) });
  };
  assert.deepEqual(await fixture.run(loadEntries(log)), ['0 a']);
  failures.push('NOT_FOUND');
  await assert.rejects(fixture.run(loadEntries(log)), { code: 'IO' });
});

test('confirmations of the leadership share a query, but never one that began before the call', async () => {
  const { fixture, partition } = await open();
  const queries: PromiseWithResolvers<void>[] = [];
  partition.log.confirmLeadership = () => queries[queries.push(Promise.withResolvers()) - 1]!.promise;
  const log = new PartitionCoordinatorLog(partition, 0, fixture.scheduler.clock);
  const early = [log.confirmLeadership(), log.confirmLeadership()];
  await setImmediate();
  const late = [log.confirmLeadership(), log.confirmLeadership()];
  await setImmediate();
  assert.equal(queries.length, 1);

  queries[0]!.reject(new LogError('IO', 'the query failed'));
  await Promise.all(early.map((confirmation) => assert.rejects(confirmation, { code: 'IO' })));
  await setImmediate();
  assert.equal(queries.length, 2);
  queries[1]!.resolve();
  await Promise.all(late);
});
