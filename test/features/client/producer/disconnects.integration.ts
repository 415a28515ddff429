// Disconnects the producer repeatedly while it sends. Each record must be stored once and in order, and all
// buffer memory must be released.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createAdmin } from '@moldau/client/admin';
import { openCluster } from '@moldau/client/cluster';
import { createProducer } from '@moldau/client/test-support/internals';
import { clusterForFile } from '../cluster-under-test.ts';
import { DisconnectingNetwork } from '../disconnecting-network.ts';
import { storedRecords } from './stored-records.ts';

const RECORDS = 20_000;
const PARTITIONS = 3;
/** The number of records between two disconnects. */
const DISCONNECT_EVERY = 1500;

const testCluster = await clusterForFile();

for (const compression of ['none', 'lz4'] as const) {
  test(`stores each record once despite disconnects, with compression ${compression}`, async () => {
    const network = new DisconnectingNetwork();
    const cluster = openCluster({ brokers: testCluster.brokers, runtime: { network } });
    const producer = createProducer(cluster, {
      compression,
      batchSize: 20_000,
      bufferMemory: 400_000,
      retryBackoff: { initial: 5, max: 20 },
    });
    try {
      const name = testCluster.uniqueName('cut');
      await createAdmin(cluster).topics.create({ topic: name, partitions: PARTITIONS, replicationFactor: 1 });
      function* records(): Generator<{ value: string; partition: number }> {
        for (let index = 0; index < RECORDS; index++) {
          if (index % DISCONNECT_EVERY === DISCONNECT_EVERY - 1) network.disconnectAll();
          yield { value: `${index}`.padEnd(200, '.'), partition: index % PARTITIONS };
        }
      }
      const result = await producer.sendMany(name, records());
      assert.equal(result.records, RECORDS);
      assert.ok(network.disconnects > 0);
      assert.ok(producer.status.retries > 0, 'expected at least one retry');
      assert.equal(producer.status.bufferedBytes, 0);
      for (let partition = 0; partition < PARTITIONS; partition++) {
        const stored = await storedRecords(cluster, name, partition);
        const expected = Array.from({ length: RECORDS }, (_, index) => index).filter(
          (index) => index % PARTITIONS === partition,
        );
        assert.deepEqual(
          stored.map(({ value }) => Number.parseInt(value ?? '', 10)),
          expected,
        );
      }
    } finally {
      await producer.close();
      await cluster.close();
    }
  });
}
