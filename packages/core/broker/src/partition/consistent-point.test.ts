import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findPartition, put } from '../../test-support/backup/backup-fixture.ts';
import { recordsIn } from '../../test-support/batches.ts';
import { createTopic, deleteTopic } from '../../test-support/requests/topics.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import { type PartitionPoint, readAtPoint, takeConsistentPoint } from './consistent-point.ts';

/** Runs `body` with a point at which the topic `t` has the records `a` and `b`, each in its own segment. */
function withPoint(
  policy: string,
  body: (cluster: SimulatedCluster, point: PartitionPoint) => Promise<void>,
) {
  return simulate({ config: ['log.cleaner.backoff.ms=100000000'] }, async (cluster) => {
    await createTopic(await cluster.connect(), 't', 1, {
      'cleanup.policy': policy,
      'segment.ms': '1',
      'delete.retention.ms': '0',
    });
    for (const value of ['a', 'b']) await putInNewSegment(cluster, value);
    const { metadata, partitions } = cluster.running.brokers[0]!.context;
    const attempt = takeConsistentPoint(metadata.image, partitions, cluster.now());
    assert(attempt.state === 'taken');
    await body(cluster, attempt.point.partitions[0]!);
  });
}

async function putInNewSegment(cluster: SimulatedCluster, value: string): Promise<void> {
  await cluster.sleep(5);
  await put(cluster, 't', value);
}

async function read(point: PartitionPoint, offset: number, cleanedAtStart = 0): Promise<string> {
  const result = await readAtPoint(point, offset, 1, cleanedAtStart);
  if (result.state === 'lost') return result.state;
  return [result.state, ...recordsIn(result.slice.buffers).map(({ value }) => value)].join(' ');
}

test('returns deleted records until their segment is dropped', () =>
  withPoint('delete', async (cluster, point) => {
    await putInNewSegment(cluster, 'later');
    await cluster.stop().then(() => cluster.start());
    const partition = findPartition(cluster, 't');
    const reopened = { ...point, partition };
    await partition.log.deleteBefore(1);
    assert.equal(await read(reopened, 0), 'exact a');
    await cluster.sleep(1000);
    assert.equal(await read(reopened, 0), 'lost');
    assert.equal(await read(reopened, 1), 'exact b');
    assert.equal(await read(reopened, 2), 'exact');
  }));

test('reports the records of a deleted topic as lost', () =>
  withPoint('delete', async (cluster, point) => {
    await deleteTopic(await cluster.connect(), 't');
    await cluster.sleep(1000);
    assert.equal(await read(point, 0), 'lost');
  }));

test('distinguishes compaction within the point, with newer records, and of an expired tombstone', () =>
  withPoint('compact', async (cluster, point) => {
    const { log } = point.partition;
    await log.compact(cluster.now());
    assert.equal(await read(point, 0), 'exact a');
    await put(cluster, 't', null, 'a');
    await putInNewSegment(cluster, 'c');
    await log.compact(cluster.now());
    assert.equal(await read(point, 0), 'newer b');
    const { cleanedTo } = log;
    await putInNewSegment(cluster, 'd');
    await log.compact(cluster.now());
    assert.equal(await read(point, 0), 'lost');
    assert.equal(await read(point, 0, cleanedTo), 'newer b');
  }));

test('takes no point while a partition is not open', () =>
  withPoint('delete', async (cluster) => {
    const { image } = cluster.running.brokers[0]!.context.metadata;
    const attempt = takeConsistentPoint(image, { get: () => undefined }, cluster.now());
    assert.deepEqual(attempt, { state: 'unavailable', partition: 't-0' });
  }));
