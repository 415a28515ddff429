// Tests DescribeCluster, DescribeTopicPartitions, DescribeLogDirs, DescribeProducers, ElectLeaders and
// ListPartitionReassignments.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { describeClusterRequest, describeClusterResponse } from '@moldau/protocol/messages/describe-cluster';
import { describeLogDirsRequest, describeLogDirsResponse } from '@moldau/protocol/messages/describe-log-dirs';
import {
  describeProducersRequest,
  describeProducersResponse,
} from '@moldau/protocol/messages/describe-producers';
import {
  describeTopicPartitionsRequest,
  describeTopicPartitionsResponse,
  newDescribeTopicPartitionsRequest,
} from '@moldau/protocol/messages/describe-topic-partitions';
import { electLeadersRequest, electLeadersResponse } from '@moldau/protocol/messages/elect-leaders';
import {
  listPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
} from '@moldau/protocol/messages/list-partition-reassignments';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { testBatch, idempotentBatch } from '../../../test-support/batches.ts';
import {
  createTopic,
  describeTopic,
  findLeaderIndex,
  newProducerId,
  produce,
} from '../../../test-support/requests/topics.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

test('DescribeCluster lists every broker and supports only the broker endpoint type', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const client = await cluster.connect();
    const described = await sendRequest(client, describeClusterRequest, describeClusterResponse, {});
    assert.equal(described.errorCode, ErrorCode.NONE);
    assert.deepEqual(
      described.brokers.map(({ port }) => port),
      [0, 1, 2].map((broker) => cluster.address(broker).port),
    );
    const endpoint = async (endpointType: number) =>
      (await sendRequest(client, describeClusterRequest, describeClusterResponse, { endpointType }))
        .errorCode;
    assert.equal(await endpoint(2), ErrorCode.MISMATCHED_ENDPOINT_TYPE);
    assert.equal(await endpoint(3), ErrorCode.UNSUPPORTED_ENDPOINT_TYPE);
  }));

test('DescribeTopicPartitions returns each partition once when paging with the cursor', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    for (const [name, partitions] of [
      ['c', 3],
      ['a', 2],
      ['b', 1],
    ] as const)
      await createTopic(client, name, partitions);
    for (const responsePartitionLimit of [1, 2, 3, 4, 100]) {
      const seen: string[] = [];
      let cursor: { topicName: string; partitionIndex: number } | null = null;
      do {
        const message = newDescribeTopicPartitionsRequest({ responsePartitionLimit, cursor });
        const response = await client.request(
          describeTopicPartitionsRequest,
          describeTopicPartitionsResponse,
          message,
        );
        seen.push(
          ...response.topics.flatMap((topic) =>
            topic.partitions.map(({ partitionIndex }) => `${topic.name}${partitionIndex}`),
          ),
        );
        assert.ok(
          response.topics.reduce((sum, topic) => sum + topic.partitions.length, 0) <= responsePartitionLimit,
        );
        cursor = response.nextCursor;
      } while (cursor !== null);
      assert.deepEqual(seen, ['a0', 'a1', 'b0', 'c0', 'c1', 'c2'], `limit ${responsePartitionLimit}`);
    }
    const unknown = await sendRequest(
      client,
      describeTopicPartitionsRequest,
      describeTopicPartitionsResponse,
      {
        topics: [{ name: 'none' }],
        responsePartitionLimit: 5,
        cursor: null,
      },
    );
    assert.equal(unknown.topics[0]!.errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  }));

test('DescribeLogDirs reports partition sizes and disk space', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 2);
    await produce(client, 'topic', testBatch(['x'.repeat(5000)]));
    const { results } = await sendRequest(client, describeLogDirsRequest, describeLogDirsResponse, {
      topics: [{ topic: 'topic', partitions: [0, 1] }],
    });
    const [dir] = results;
    assert.equal(dir!.totalBytes, 2 ** 40);
    assert.ok(dir!.usableBytes < dir!.totalBytes);
    const sizes = new Map(
      dir!.topics[0]!.partitions.map(({ partitionIndex, partitionSize }) => [partitionIndex, partitionSize]),
    );
    assert.equal(sizes.get(1), 0);
    assert.ok(sizes.get(0)! >= 5000);
  }));

test('DescribeLogDirs works on an empty broker and returns KAFKA_STORAGE_ERROR if the disk query fails', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const describe = async () =>
      (await sendRequest(client, describeLogDirsRequest, describeLogDirsResponse, { topics: null }))
        .results[0]!;
    const empty = await describe();
    assert.deepEqual([empty.errorCode, empty.totalBytes], [ErrorCode.NONE, 2 ** 40]);
    cluster.disk.faults.fail({ operation: 'metadata', times: 1 });
    const failed = await describe();
    assert.deepEqual([failed.errorCode, failed.totalBytes], [ErrorCode.KAFKA_STORAGE_ERROR, -1]);
    assert.equal((await describe()).errorCode, ErrorCode.NONE);
  }));

test('DescribeProducers reports the last sequence of each producer', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    const producerId = await newProducerId(client);
    await produce(client, 'topic', idempotentBatch(['a', 'b', 'c'], producerId, 0));
    const topics = [{ name: 'topic', partitionIndexes: [0, 9] }];
    const { topics: found } = await sendRequest(client, describeProducersRequest, describeProducersResponse, {
      topics,
    });
    const [known, unknown] = found[0]!.partitions;
    assert.deepEqual(
      known!.activeProducers.map((p) => [
        p.producerId,
        p.producerEpoch,
        p.lastSequence,
        p.currentTxnStartOffset,
      ]),
      [[producerId, 0, 2, -1]],
    );
    assert.equal(unknown!.errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  }));

test('DescribeProducers succeeds on every replica and on no other broker', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1, {}, 2);
    const [partition] = (await describeTopic(client, 'topic')).partitions;
    const leader = await findLeaderIndex(cluster, client, 'topic', 0);
    const producerId = await newProducerId(client);
    await produce(await cluster.connect(leader), 'topic', idempotentBatch(['a'], producerId, 0));
    for (const index of [0, 1, 2]) {
      const broker = await cluster.connect(index);
      const { topics } = await sendRequest(broker, describeProducersRequest, describeProducersResponse, {
        topics: [{ name: 'topic', partitionIndexes: [0] }],
      });
      const { errorCode, activeProducers } = topics[0]!.partitions[0]!;
      const replica = partition!.replicaNodes.some((id) => cluster.indexOf(id) === index);
      assert.equal(errorCode, replica ? ErrorCode.NONE : ErrorCode.NOT_LEADER_OR_FOLLOWER, `broker ${index}`);
      assert.equal(activeProducers.length, replica ? 1 : 0);
    }
  }));

test('ElectLeaders returns ELECTION_NOT_NEEDED if the preferred replica is the leader', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 2, {}, 3);
    const topicPartitions = [
      { topic: 'topic', partitions: [0, 7] },
      { topic: 'none', partitions: [0] },
    ];
    const response = await sendRequest(client, electLeadersRequest, electLeadersResponse, {
      electionType: 0,
      topicPartitions,
      timeoutMs: 1000,
    });
    const errors = response.replicaElectionResults.map(({ topic, partitionResult }) => [
      topic,
      partitionResult.map(({ errorCode }) => errorCode),
    ]);
    assert.deepEqual(errors, [
      ['topic', [ErrorCode.ELECTION_NOT_NEEDED, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]],
      ['none', [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]],
    ]);
    // When electing all partitions, those that already have their preferred leader are omitted.
    assert.deepEqual(
      (
        await sendRequest(client, electLeadersRequest, electLeadersResponse, {
          electionType: 0,
          topicPartitions: null,
          timeoutMs: 1000,
        })
      ).replicaElectionResults,
      [{ topic: 'topic', partitionResult: [] }],
    );
    const unknown = await sendRequest(client, electLeadersRequest, electLeadersResponse, {
      electionType: 9,
      topicPartitions: [{ topic: 'topic', partitions: [0] }],
      timeoutMs: 1000,
    });
    assert.equal(unknown.errorCode, ErrorCode.INVALID_REQUEST);
    assert.deepEqual(
      unknown.replicaElectionResults.flatMap(({ partitionResult }) =>
        partitionResult.map((p) => p.errorMessage),
      ),
      ['Unknown election type 9'],
    );
  }));

test('ListPartitionReassignments is always empty', () =>
  simulate({}, async (cluster) => {
    const response = await sendRequest(
      await cluster.connect(),
      listPartitionReassignmentsRequest,
      listPartitionReassignmentsResponse,
      { topics: null, timeoutMs: 1000 },
    );
    assert.deepEqual([response.errorCode, response.topics], [ErrorCode.NONE, []]);
  }));
