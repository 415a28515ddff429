// Tier: slow, because it takes many seconds.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  deleteRecordsRequest,
  deleteRecordsResponse,
  newDeleteRecordsPartition,
  newDeleteRecordsRequest,
  newDeleteRecordsTopic,
} from '@moldau/protocol/messages/delete-records';
import { simulateBackup } from '../../test-support/backup/backup-fixture.ts';
import { setConfig, topicResource } from '../../test-support/requests/configs.ts';
import { commitOffset, joinAsOnlyMember } from '../../test-support/requests/groups.ts';
import type { SimulatedClient } from '../../test-support/simulation/simulated-client.ts';
import { testBatch } from '../../test-support/batches.ts';
import { createTopic, deleteTopic, fetch, produce } from '../../test-support/requests/topics.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';

test('a broker restarts repeatedly and serves reads on a full disk', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1);
    await produce(client, 'topic', testBatch(['kept']));
    await cluster.stop();
    for (let start = 0; start < 50; start++) {
      cluster.disk.setCapacity(0);
      await cluster.start();
      const { errorCode, highWatermark } = await fetch(await cluster.connect(), 'topic', 0);
      assert.deepEqual([errorCode, highWatermark], [0, 1]);
      assert.equal(cluster.running.brokers[0]!.context.metadata.image.nextProducerId, 0);
      cluster.processCrash();
    }
    assert.match(cluster.logged.join('\n'), /continuing the previous leader epochs/);
  }));

const MB = 1024 * 1024;

/** Lets another program take all free space, except for `bytes`. */
async function leaveFree({ disk }: SimulatedCluster, bytes: number): Promise<void> {
  const { free, total } = await disk.space('/data');
  disk.setCapacity(total - free + bytes);
}

async function produceUntilFull(client: SimulatedClient): Promise<void> {
  const value = 'x'.repeat(MB / 2);
  let errorCode: number = ErrorCode.NONE;
  while (errorCode === ErrorCode.NONE) ({ errorCode } = await produce(client, 'big', testBatch([value])));
  assert.equal(errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
}

async function deleteAllRecords(client: SimulatedClient): Promise<number> {
  const partitions = [newDeleteRecordsPartition({ partitionIndex: 0, offset: -1 })];
  const topics = [newDeleteRecordsTopic({ name: 'big', partitions })];
  const message = newDeleteRecordsRequest({ topics, timeoutMs: 5000 });
  const response = await client.request(deleteRecordsRequest, deleteRecordsResponse, message);
  return response.topics[0]!.partitions[0]!.errorCode;
}

for (const [remedy, apply] of [
  ['lowering the retention', (client) => setConfig(client, topicResource('big'), 'retention.ms', '1')],
  ['deleting records', deleteAllRecords],
  ['deleting a topic', (client) => deleteTopic(client, 'big')],
] as [string, (client: SimulatedClient) => Promise<unknown>][]) {
  test(`${remedy} frees a full disk repeatedly, and writes resume by themselves`, () =>
    simulate({}, async (cluster) => {
      let client = await cluster.connect();
      await createTopic(client, 'small');
      await leaveFree(cluster, 10 * MB);
      for (let fill = 0; fill < 3; fill++) {
        await createTopic(client, 'big');
        await setConfig(client, topicResource('big'), 'retention.ms', '-1');
        await produceUntilFull(client);
        if (fill === 1) {
          cluster.powerCut();
          await cluster.start();
          client = await cluster.connect();
        }
        await apply(client);
        await cluster.sleep(5000);
        const { errorCode, baseOffset } = await produce(client, 'small', testBatch(['resumed']));
        assert.deepEqual([errorCode, baseOffset], [ErrorCode.NONE, fill]);
      }
    }));
}

test('a new broker restarts, and keeps serving groups, while another program takes all free space', () =>
  simulate({}, async (cluster) => {
    let client = await cluster.connect();
    await createTopic(client, 'topic', 12);
    for (let partition = 0; partition < 12; partition++)
      await produce(client, 'topic', testBatch(['kept']), { partition });
    await leaveFree(cluster, 0);
    cluster.processCrash();
    await cluster.start();
    client = await cluster.connect();
    assert.equal((await fetch(client, 'topic', 0, { partition: 11 })).highWatermark, 1);
    // The WAL frames of these commits are larger than the reserve.
    const member = await joinAsOnlyMember(client, 'group');
    for (let offset = 0; offset < 1200; offset++) {
      await leaveFree(cluster, 0);
      assert.equal(
        await commitOffset(client, member, 'topic', 0, offset),
        ErrorCode.NONE,
        `commit ${offset}`,
      );
      await cluster.sleep(100);
    }
    assert.equal(await deleteTopic(client, 'topic'), ErrorCode.NONE);
  }));

function readCounters(node: SimulatedCluster): { epoch: number; producerId: number } {
  const { topics, nextProducerId } = node.running.brokers[0]!.context.metadata.image;
  return { epoch: topics.get('t')!.partitions[0]!.leaderEpoch, producerId: nextProducerId };
}

for (const config of [[], ['moldau.clock.jump.delay.ms=0']])
  test(`a snapshot starts above the epochs and producer ids of all earlier runs, with [${config.join()}]`, () =>
    simulateBackup({ config }, async (fixture, client) => {
      const { primary } = fixture;
      await createTopic(client, 't');
      const clones = [fixture.createNode(false), fixture.createNode(false)];
      await primary.sleep(10_000);
      for (const clone of clones) await fixture.snapshotInto(clone);
      let previous = readCounters(primary);
      for (const node of [primary, primary, ...clones]) {
        await primary.sleep(10_000);
        if (node === primary) fixture.crash('processCrash');
        await node.start();
        const counters = readCounters(node);
        assert(counters.epoch > previous.epoch, `epoch ${counters.epoch} follows ${previous.epoch}`);
        assert(counters.producerId > previous.producerId);
        previous = counters;
      }
    }));

test('a recreated topic starts above the leader epoch that a restart has given to the deleted one', () =>
  simulate({}, async (cluster) => {
    const restart = async (): Promise<SimulatedClient> => {
      cluster.processCrash();
      await cluster.start();
      return await cluster.connect();
    };
    await createTopic(await cluster.connect(), 't');
    const client = await restart();
    const { epoch } = readCounters(cluster);
    await deleteTopic(client, 't');
    await createTopic(await restart(), 't');
    assert.equal(readCounters(cluster).epoch, epoch + 1);
  }));
