import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  describeProducersRequest,
  describeProducersResponse,
} from '@moldau/protocol/messages/describe-producers';
import { listOffsetsRequest, listOffsetsResponse } from '@moldau/protocol/messages/list-offsets';
import { metadataRequest, metadataResponse } from '@moldau/protocol/messages/metadata';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { testBatch } from '../../../test-support/batches.ts';
import { createTopic, fetch, produce, readAll } from '../../../test-support/requests/topics.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';
import { LogError } from '../../storage/partition-log.ts';

test('a partition with missing files returns KAFKA_STORAGE_ERROR while other partitions are served', () =>
  simulate({}, async (cluster) => {
    let client = await cluster.connect();
    for (const topic of ['corrupt', 'intact']) {
      await createTopic(client, topic);
      await produce(client, topic, testBatch(['first']));
    }
    await cluster.stop();
    await cluster.start();
    client = await cluster.connect();
    for (const topic of ['corrupt', 'intact']) await produce(client, topic, testBatch(['second']));
    cluster.processCrash();
    await cluster.disk.removeTree('/data/logs/corrupt-0');
    await cluster.start();
    client = await cluster.connect();

    assert.equal(
      (await produce(client, 'corrupt', testBatch(['third']))).errorCode,
      ErrorCode.KAFKA_STORAGE_ERROR,
    );
    assert.equal((await fetch(client, 'corrupt', 0)).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    const requested = [
      { name: 'corrupt', partitions: [{ partitionIndex: 0, timestamp: -1, currentLeaderEpoch: -1 }] },
    ];
    const listed = await sendRequest(
      client,
      listOffsetsRequest,
      listOffsetsResponse,
      { replicaId: -1, topics: requested },
      7,
    );
    assert.equal(listed.topics[0]!.partitions[0]!.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    const producers = await sendRequest(
      client,
      describeProducersRequest,
      describeProducersResponse,
      { topics: [{ name: 'corrupt', partitionIndexes: [0] }] },
      0,
    );
    assert.equal(producers.topics[0]!.partitions[0]!.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    const metadata = await sendRequest(client, metadataRequest, metadataResponse, { topics: null }, 12);
    const offline = metadata.topics.map(
      ({ name, partitions }) => [name!, partitions[0]!.offlineReplicas] as const,
    );
    assert.deepEqual(Object.fromEntries(offline), { corrupt: [0], intact: [] });

    assert.equal((await produce(client, 'intact', testBatch(['third']))).errorCode, ErrorCode.NONE);
    assert.deepEqual(
      (await readAll(client, 'intact')).map(({ value }) => value),
      ['first', 'second', 'third'],
    );
  }));

test('a read that finds a later leader is no storage error', (t) =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'moved');
    await produce(client, 'moved', testBatch(['first']));
    const [partition] = cluster.running.brokers[0]!.context.partitions.all();
    t.mock.method(partition!.log, 'read', () =>
      Promise.reject(new LogError('FENCED', 'The leader has changed.')),
    );
    assert.equal((await fetch(client, 'moved', 0)).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
  }));
