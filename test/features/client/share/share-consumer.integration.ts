// Tests share groups on Kafka 4.2 or later, and the error on brokers without them.

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { bytes, nullable, string, topic, type Topic } from '@moldau/client';
import { createAdmin } from '@moldau/client/admin';
import { openCluster } from '@moldau/client/cluster';
import {
  type AcknowledgeResult,
  createProducer,
  createShareConsumer,
} from '@moldau/client/test-support/internals';
import { eventually } from '@moldau/runtime/test-support';
import { clusterForFile } from '../cluster-under-test.ts';

const testCluster = await clusterForFile();
const cluster = testCluster.use(openCluster({ brokers: testCluster.brokers, clientId: 'share-test' }));
const admin = createAdmin(cluster);
const producer = testCluster.use(createProducer(cluster));
const features = await admin.cluster.features();
const supportsShareGroups = features.some(({ name, level }) => name === 'share.version' && level >= 1);

type Texts = Topic<string, Uint8Array | null, string>;

/**
 * Creates a topic with the values 0 to count - 1, and a group that starts at the earliest offset. The group
 * config is set first, so any broker that knows the topic also knows the config.
 */
async function prepare(count: number, partitions = 1): Promise<{ texts: Texts; group: string }> {
  const name = testCluster.uniqueName('share');
  const group = testCluster.uniqueName('share-group');
  const resource = { type: 'group', name: group } as const;
  await admin.configs.alter({ ...resource, set: { 'share.auto.offset.reset': 'earliest' } });
  await eventually(async () => {
    const configs = await admin.configs.describe(resource);
    assert.equal(configs.get('share.auto.offset.reset')?.value, 'earliest');
  });
  await admin.topics.create({ topic: name, partitions });
  for (let value = 0; value < count; value++) await send(name, value % partitions, String(value));
  return { texts: topic(name, { key: nullable(bytes()), value: string() }), group };
}

/** Sends one record in its own batch, because brokers acquire entire batches by default. */
async function send(name: string, partition: number, value: string): Promise<void> {
  await producer.send(name, { partition, value });
}

describe('share groups', () => {
  test('reports the requirements if the broker does not support them', async (t) => {
    if (supportsShareGroups) return t.skip('this broker has share groups');
    await using consumer = createShareConsumer(cluster, { group: 'g', topics: ['t'] });
    await assert.rejects(consumer[Symbol.asyncIterator]().next(), {
      code: 'UNSUPPORTED_BY_BROKER',
      message: /Kafka 4\.1 or later with the feature share\.version/,
    });
    assert.equal(consumer.status.state, 'failed');
  });

  test('accepts records one by one across several partitions', async (t) => {
    if (!supportsShareGroups) return t.skip('no share groups');
    const { texts, group } = await prepare(20, 3);
    const results: AcknowledgeResult[] = [];
    const consumer = createShareConsumer(cluster, {
      group,
      topics: [texts],
      onAcknowledged: (batch) => results.push(...batch),
    });
    const seen: number[] = [];
    for await (const record of consumer) {
      assert.equal(record.deliveryCount, 1);
      seen.push(Number(record.value));
      if (seen.length === 20) {
        record.accept();
        break;
      }
    }
    await consumer.close();
    assert.deepEqual(
      seen.toSorted((a, b) => a - b),
      Array.from({ length: 20 }, (_, value) => value),
    );
    assert.deepEqual(
      results.filter(({ error }) => error !== undefined),
      [],
    );
    assert.equal(results.flatMap(({ offsets }) => offsets).length, 20);
    const described = await admin.groups.describe(group);
    assert.deepEqual([described.type, described.state], ['share', 'Empty']);
    // Kafka advances the start offset only at its next snapshot, so check the lag instead.
    const offsets = await admin.shareGroups.offsets(group);
    assert.deepEqual(
      offsets.map(({ lag }) => lag),
      [0, 0, 0],
    );
  });

  test('redelivers released records but not accepted or rejected ones', async (t) => {
    if (!supportsShareGroups) return t.skip('no share groups');
    const { texts, group } = await prepare(3);
    await using consumer = createShareConsumer(cluster, { group, topics: [texts], acknowledge: 'explicit' });
    const deliveries: string[] = [];
    for await (const record of consumer) {
      deliveries.push(`${record.value}:${record.deliveryCount}`);
      if (record.value === '0') record.accept();
      else if (record.value === '1' && record.deliveryCount === 1) record.release();
      else if (record.value === '1') record.accept();
      else record.reject();
      assert.throws(() => record.accept(), { code: 'INVALID_STATE' });
      if (deliveries.length === 4) break;
    }
    assert.deepEqual(deliveries, ['0:1', '1:1', '2:1', '1:2']);
    const results = await consumer.commit();
    assert.ok(results.every(({ error }) => error === undefined));
    await send(texts.name, 0, 'last');
    for await (const record of consumer) {
      assert.equal(record.value, 'last');
      break;
    }
  });

  test('releases the current record when a loop exits, and undelivered records on close', async (t) => {
    if (!supportsShareGroups) return t.skip('no share groups');
    const { texts, group } = await prepare(5);
    const first = createShareConsumer(cluster, { group, topics: [texts] });
    for await (const record of first) {
      if (record.value === '1') break;
    }
    await first.close();
    await using second = createShareConsumer(cluster, { group, topics: [texts] });
    const values: string[] = [];
    for await (const batch of second.batches()) {
      values.push(...batch.map((record) => record.value));
      if (values.length >= 4) break;
    }
    assert.deepEqual(values.toSorted(), ['1', '2', '3', '4']);
  });

  test('two members share a partition', async (t) => {
    if (!supportsShareGroups) return t.skip('no share groups');
    const { texts, group } = await prepare(40);
    await using a = createShareConsumer(cluster, {
      group,
      topics: [texts],
      maxRecords: 5,
      strictLimit: true,
    });
    await using b = createShareConsumer(cluster, {
      group,
      topics: [texts],
      maxRecords: 5,
      strictLimit: true,
    });
    const seen = new Map<string, string>();
    const begun = { a: Promise.withResolvers<void>(), b: Promise.withResolvers<void>() };
    const work = async (consumer: typeof a, member: 'a' | 'b'): Promise<void> => {
      for await (const record of consumer) {
        seen.set(record.value, member);
        // Each member holds its first record until both have one. Otherwise the first to join could consume
        // everything.
        begun[member].resolve();
        await Promise.all([begun.a.promise, begun.b.promise]);
        if (seen.size === 40) {
          record.accept();
          await Promise.all([a.close(), b.close()]);
        }
      }
    };
    await Promise.all([work(a, 'a'), work(b, 'b')]);
    assert.equal(seen.size, 40);
    assert.equal(new Set(seen.values()).size, 2, 'both members must receive records');
  });

  test('a renewed record stays with its member', async (t) => {
    if (!supportsShareGroups) return t.skip('no share groups');
    const { texts, group } = await prepare(1);
    await using consumer = createShareConsumer(cluster, { group, topics: [texts], acknowledge: 'explicit' });
    for await (const record of consumer) {
      record.renew();
      const renewed = await consumer.commit();
      assert.deepEqual(
        renewed.map(({ offsets, error }) => [offsets, error]),
        [[[0], undefined]],
      );
      record.accept();
      const accepted = await consumer.commit();
      assert.deepEqual(
        accepted.map(({ error }) => error),
        [undefined],
      );
      break;
    }
  });
});
