// Tier: ci, because it needs PostgreSQL.
import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { SimulatedDisk, SimulatedObjectStore } from '@moldau/runtime/simulated';
import { migrate, openClusterLogStore } from '@moldau/broker/cluster-storage';
import { openPostgres } from '@moldau/broker/postgres';
import { TEST_CONFIG, RecordingObserver, batchAt } from '@moldau/broker/test-support/storage';
import { openCluster } from '@moldau/broker/test-support/internals';
import { parseBrokerConfig } from '@moldau/broker/config';
import { silentLogger } from '@moldau/broker/logger';
import { testDatabase } from '@moldau/broker/test-support/database';
import { clusterStatus } from './cluster-status.ts';

const real = await testDatabase('status');
after(() => real.drop());

const runtime = { clock: new NodeClock({ keepAlive: true }), random: new NodeRandom() };
const topicId = 'AAAAAAAAAAAAAAAAAAAAAQ';

describe('clusterStatus', { skip: real.missing }, () => {
  it('reports processes, leaders and storage', async () => {
    const database = await openPostgres({ url: real.url, clock: runtime.clock });
    assert.equal(await clusterStatus(database, runtime), undefined, 'no cluster yet');
    await migrate(database);
    const onFatal = (error: Error): void => assert.fail(error);
    const { config } = parseBrokerConfig('', []);
    const common = { ...runtime, database, config, logger: silentLogger(), onFatal };
    const disk = new SimulatedDisk();
    const cluster = await openCluster({
      ...common,
      disk,
      directory: '/m',
      leaseMs: 3000,
      brokers: 2,
      program: '1.2.3 (commit 0123456789ab-dirty)',
    });
    cluster.reportUnopened(() => [0, 1, 2, 3, 4, 5, 6].map((index) => `u-${index}`));
    await cluster.join([0, 1].map((id) => ({ id, host: 'here', port: 9092 + id, rack: 'a' })));
    const partition = { leader: 1, leaderEpoch: 0, replicas: [1], isr: [1] };
    const partitions = [partition, partition, { ...partition, leader: -1 }];
    await cluster.metadata.propose(() => ({
      changes: [{ kind: 'topic-created', name: 't', id: topicId, internal: false, partitions, configs: {} }],
      response: undefined,
    }));
    const logs = await openClusterLogStore({
      ...runtime,
      database,
      onFatal,
      objects: new SimulatedObjectStore(),
    });
    const log = await logs.open(
      { topic: 't', topicId, partition: 0 },
      TEST_CONFIG,
      new RecordingObserver(),
      0,
    );
    log.append([batchAt(0, { size: 1000 })]);
    await logs.close();

    let status = await clusterStatus(database, runtime);
    // The process reports its progress with its next lease renewal.
    while (status?.processes[0]?.behind !== 0) status = await clusterStatus(database, runtime);
    assert.deepEqual(status.brokers, [
      { id: 0, address: 'here:9092', rack: 'a', leads: 0 },
      { id: 1, address: 'here:9093', rack: 'a', leads: 2 },
    ]);
    const [{ leaseMs, ...process } = assert.fail()] = status.processes;
    assert.ok(leaseMs > 0 && leaseMs <= 3000);
    assert.deepEqual(
      [process.brokerIds, process.program, process.commit],
      [[0, 1], '1.2.3', '0123456789ab-dirty'],
    );
    assert.deepEqual([process.unopened, process.unopenedNames], [7, ['u-0', 'u-1', 'u-2', 'u-3', 'u-4']]);
    assert.deepEqual([status.topics, status.partitions, status.leaderless], [1, 3, 1]);
    const { bytes, inlineBytes, rows, objects, databaseBytes } = status.storage;
    assert.deepEqual([bytes, inlineBytes, rows, objects], [1000, 1000, 1, 0]);
    assert.ok(databaseBytes > 1e6);
    await cluster.close();

    await database.query({ name: '', text: 'update migrations set version = 14, needs = 6' });
    await assert.rejects(clusterStatus(database, runtime), /has version 14, .* "moldau serve --cluster"/);
    await database.close();
  });
});
