// Tests the per-send `compression` option in transactions. The underlying client fixes the compression per
// producer.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { connect } from '@moldau/client';
import * as facade from '@moldau/kafkajs';

import { clusterForFile } from '../cluster-under-test.ts';
import { readAll, createExampleFixture } from './example-fixture.ts';

const { CompressionTypes } = facade;

const cluster = await clusterForFile();
const fixture = cluster.use(createExampleFixture(facade, cluster));
const client = cluster.use(connect({ brokers: cluster.brokers }));

describe('compression within transactions', () => {
  /** Returns the size of the only partition of the topic, in bytes. */
  async function partitionSize(topic: string): Promise<number> {
    const described = await client.admin.logDirs.describe('all', { partitions: [{ topic, partition: 0 }] });
    return Math.max(
      ...[...described].flatMap(({ value = [] }) =>
        value.flatMap(({ replicas }) =>
          replicas.filter((each) => each.topic === topic).map(({ size }) => size),
        ),
      ),
    );
  }

  it('uses the compression of the first send, regardless of the previous transaction', async () => {
    const producer = fixture.kafka.producer({ transactionalId: fixture.uniqueName('tx'), idempotent: true });
    await producer.connect();
    const value = 'x'.repeat(50_000);
    const sizes: number[] = [];
    for (const compression of [CompressionTypes.None, CompressionTypes.GZIP, CompressionTypes.GZIP]) {
      const topic = await fixture.topic();
      const transaction = await producer.transaction();
      await Promise.all([
        transaction.send({ topic, compression, messages: [{ key: 'a', value }] }),
        transaction.send({ topic, messages: [{ key: 'b', value: 'second' }] }),
      ]);
      await transaction.commit();
      const read = await readAll(fixture, topic, 2);
      assert.equal(read.length, 2);
      sizes.push(await partitionSize(topic));
    }
    await producer.disconnect();
    const [plain = 0, first = 0, second = 0] = sizes;
    assert.ok(plain > 50_000 && first < 2_000 && second < 2_000, sizes.join(', '));
  });

  it('starts a new transaction after an aborted or empty one', async () => {
    const topic = await fixture.topic();
    const producer = fixture.kafka.producer({ transactionalId: fixture.uniqueName('tx'), idempotent: true });
    await producer.connect();
    const aborted = await producer.transaction();
    await aborted.send({ topic, compression: CompressionTypes.LZ4, messages: [{ value: 'never read' }] });
    await aborted.abort();
    await (await producer.transaction()).commit();
    await (await producer.transaction()).abort();
    const last = await producer.transaction();
    await last.send({ topic, compression: CompressionTypes.ZSTD, messages: [{ value: 'read' }] });
    await last.commit();
    await producer.disconnect();
    const read = await readAll(fixture, topic, 1);
    assert.equal(read.length, 1);
  });
});
