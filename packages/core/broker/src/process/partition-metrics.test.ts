// Tests the topic, partition and controller metrics through the wire protocol.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { idempotentBatch, testBatch } from '../../test-support/batches.ts';
import { SimulatedMachines } from '../../test-support/machines/simulated-machines.ts';
import {
  createTopic,
  deleteTopic,
  fetch,
  findLeaderIndex,
  newProducerId,
  produce,
} from '../../test-support/requests/topics.ts';
import { scrape } from '../../test-support/scrape.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';
import type { RunningBrokers } from './start-brokers.ts';

const TRAFFIC = 'kafka_server_brokertopicmetrics';
const CONTROLLER = 'kafka_controller_kafkacontroller';
const REPLICAS = 'kafka_server_replicamanager';

/** Returns the named traffic counters of topic `t`. */
async function readTraffic(cluster: SimulatedCluster, ...names: string[]): Promise<(number | undefined)[]> {
  const series = await scrape(cluster.running.metrics);
  return names.map((name) => series.get(`${TRAFFIC}_${name}_total t`));
}

/** Returns a function that sums a metric over all series of all processes, as `sum()` does in PromQL. */
async function scrapeAll(processes: readonly RunningBrokers[]): Promise<(name: string) => number> {
  const series = (await Promise.all(processes.map(({ metrics }) => scrape(metrics)))).flatMap((one) => [
    ...one,
  ]);
  return (name) =>
    series.reduce((sum, [key, value]) => (key === name || key.startsWith(`${name} `) ? sum + value : sum), 0);
}

test('counts stored and fetched bytes and records, and a retried batch only once', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't');
    assert.deepEqual(await readTraffic(cluster, 'bytesin', 'messagesin', 'bytesout'), [0, 0, 0]);
    const batch = idempotentBatch(['a', 'b', 'c'], await newProducerId(client), 0);
    await produce(client, 't', batch.slice());
    await produce(client, 't', batch.slice());
    await fetch(client, 't', 0);
    await fetch(client, 't', 0);
    assert.deepEqual(
      await readTraffic(
        cluster,
        'bytesin',
        'messagesin',
        'bytesout',
        'totalproducerequests',
        'totalfetchrequests',
      ),
      [batch.length, 3, 2 * batch.length, 2, 2],
    );
    assert.equal((await scrape(cluster.running.metrics)).get('kafka_log_log_size t 0'), batch.length);
  }));

test('counts a batch that is too large as rejected bytes, not as a failure of the broker', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't', 1, { 'max.message.bytes': '100' });
    const batch = testBatch(['x'.repeat(200)]);
    await produce(client, 't', batch);
    assert.deepEqual(await readTraffic(cluster, 'bytesin', 'bytesrejected', 'failedproducerequests'), [
      0,
      batch.length,
      0,
    ]);
  }));

test('counts a batch that could not be stored as a failure, not as bytes in', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't');
    cluster.disk.setCapacity(0);
    let stored = 0;
    while ((await produce(client, 't', testBatch(['x'.repeat(900_000)]))).errorCode === ErrorCode.NONE)
      stored += 1;
    assert.deepEqual(await readTraffic(cluster, 'messagesin', 'failedproducerequests'), [stored, 1]);
    cluster.processCrash();
  }));

test('removes the series of a deleted topic, and starts at 0 if the topic is recreated', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't');
    await produce(client, 't', testBatch(['a']));
    await deleteTopic(client, 't');
    const keys = [...(await scrape(cluster.running.metrics)).keys()];
    assert.deepEqual(
      keys.filter((key) => key.split(' ').includes('t')),
      [],
    );
    await createTopic(client, 't');
    assert.deepEqual(await readTraffic(cluster, 'messagesin'), [0]);
  }));

test('three brokers in one process count each partition once', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    await createTopic(await cluster.connect(), 't', 6, { 'min.insync.replicas': '2' }, 2);
    const sum = await scrapeAll([cluster.running]);
    assert.equal(sum(`${REPLICAS}_leadercount`), 6);
    assert.equal(sum(`${REPLICAS}_partitioncount`), 12);
    assert.equal(sum('kafka_cluster_partition_atminisr'), 6);
    assert.equal(sum('kafka_cluster_partition_replicascount'), 12);
    assert.equal(sum(`${CONTROLLER}_activecontrollercount`), 1);
  }));

test('the processes of a cluster count everything once, also after the first one has failed', async () => {
  const machines = new SimulatedMachines({ seed: 1, machines: 3 });
  const scrapeMachines = (...indexes: number[]) =>
    scrapeAll(indexes.map((i) => machines.process(i)!.running!));
  const run = async (): Promise<void> => {
    await machines.startAll();
    const client = await machines.connect();
    await createTopic(client, 't', 6, { 'min.insync.replicas': '3' }, 3);
    await machines.sleep(1000);
    const batch = testBatch(['a', 'b']);
    for (let partition = 0; partition < 6; partition++) {
      const leader = await machines.connect(await findLeaderIndex(machines, client, 't', partition));
      await produce(leader, 't', batch.slice(), { partition });
    }
    const names = [
      `${CONTROLLER}_activecontrollercount`,
      `${CONTROLLER}_globalpartitioncount`,
      `${CONTROLLER}_offlinepartitionscount`,
      `${CONTROLLER}_activebrokercount`,
      `${CONTROLLER}_fencedbrokercount`,
      `${REPLICAS}_leadercount`,
      `${REPLICAS}_underreplicatedpartitions`,
      `${REPLICAS}_underminisrpartitioncount`,
      'kafka_log_log_size',
    ];
    const healthy = await scrapeMachines(0, 1, 2);
    assert.deepEqual(names.map(healthy), [1, 6, 0, 3, 0, 6, 0, 0, 6 * batch.length]);
    assert.equal(healthy(`${TRAFFIC}_messagesin_total`), 12);
    machines.crash(0);
    await machines.sleep(20_000);
    assert.deepEqual(names.map(await scrapeMachines(1, 2)), [1, 6, 0, 2, 1, 6, 6, 6, 6 * batch.length]);
  };
  await machines.scheduler.run(run());
});
