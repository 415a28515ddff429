// Tests the whole client against brokers limited to the API versions of Kafka 2.1, 2.8 and 3.9, including the
// fallbacks for features that they lack.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { ErrorCode, isZeroUuid } from '@moldau/protocol';
import {
  alterConfigsRequest,
  alterConfigsResponse,
  newAlterConfigsResourceResponse,
  newAlterConfigsResponse,
  type AlterConfigsRequest,
} from '@moldau/protocol/messages/alter-configs';
import {
  createTopicsRequest,
  createTopicsResponse,
  type CreatableTopic,
  type CreateTopicsRequest,
  newCreatableTopicResult,
  newCreateTopicsResponse,
} from '@moldau/protocol/messages/create-topics';
import {
  describeConfigsRequest,
  describeConfigsResponse,
  newDescribeConfigsResourceResult,
  newDescribeConfigsResponse,
  newDescribeConfigsResult,
} from '@moldau/protocol/messages/describe-configs';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
  newAddPartitionsToTxnPartitionResult,
  newAddPartitionsToTxnResponse,
  newAddPartitionsToTxnTopicResult,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
  newAddOffsetsToTxnResponse,
} from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  newTxnOffsetCommitResponse,
  txnOffsetCommitRequest,
  txnOffsetCommitResponse,
} from '@moldau/protocol/messages/txn-offset-commit';
import type { InitProducerIdRequest } from '@moldau/protocol/messages/init-producer-id';
import { endTxnRequest, endTxnResponse, newEndTxnResponse } from '@moldau/protocol/messages/end-txn';
import {
  heartbeatRequest,
  heartbeatResponse,
  newHeartbeatResponse,
} from '@moldau/protocol/messages/heartbeat';
import {
  joinGroupRequest,
  joinGroupResponse,
  newJoinGroupResponse,
  newJoinGroupResponseMember,
} from '@moldau/protocol/messages/join-group';
import {
  leaveGroupRequest,
  leaveGroupResponse,
  newLeaveGroupResponse,
  newMemberResponse,
  type LeaveGroupRequest,
} from '@moldau/protocol/messages/leave-group';
import {
  newOffsetCommitResponse,
  newOffsetCommitResponsePartition,
  newOffsetCommitResponseTopic,
  offsetCommitRequest,
  offsetCommitResponse,
} from '@moldau/protocol/messages/offset-commit';
import {
  newOffsetFetchResponse,
  newOffsetFetchResponseGroup,
  newOffsetFetchResponsePartition,
  newOffsetFetchResponsePartitions,
  newOffsetFetchResponseTopic,
  newOffsetFetchResponseTopics,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';
import {
  newSyncGroupResponse,
  syncGroupRequest,
  syncGroupResponse,
} from '@moldau/protocol/messages/sync-group';

import { Kafka } from './kafka.ts';
import { forEachSeed, type ReceivedRequest } from '../test-support/scripted/scripted-broker.ts';
import { KAFKA_2_1, KAFKA_2_8, KAFKA_3_9, type Release } from '../test-support/scripted/kafka-releases.ts';
import { ScriptedCluster, type ScriptedPartition } from '../test-support/scripted/scripted-cluster.ts';

/** First JoinGroup version that returns MEMBER_ID_REQUIRED (KIP-394). */
const MEMBER_ID_REQUIRED_VERSION = 4;
/** First OffsetFetch version that accepts multiple groups (KIP-709). */
const BATCHED_OFFSET_FETCH_VERSION = 8;
/** First Fetch version that identifies topics by id (KIP-516). */
const FETCH_TOPIC_ID_VERSION = 13;
/** First LeaveGroup version that accepts multiple members (KIP-345). */
const BATCHED_LEAVE_VERSION = 3;
/** First InitProducerId version that can bump the epoch (KIP-360). */
const EPOCH_BUMP_VERSION = 3;
/** First CreateTopics version that applies broker defaults (KIP-464). */
const BROKER_DEFAULTS_VERSION = 4;

class ReleaseFixture {
  readonly cluster: ScriptedCluster;
  readonly release: Release;
  readonly partition: ScriptedPartition;
  readonly kafka: Kafka;
  readonly commits: number[] = [];
  readonly configs = new Map([['retention.ms', '1000']]);

  constructor(cluster: ScriptedCluster, release: Release) {
    this.cluster = cluster;
    this.release = release;
    this.partition = cluster.topic('t', [{ leader: 1, epoch: 0 }])[0]!;
    this.#group();
    this.#transactions();
    this.#admin();
    this.kafka = new Kafka(cluster.client());
  }

  #group(): void {
    let metadata: Uint8Array = new Uint8Array(0);
    this.cluster
      .broker(1)
      .on({ request: joinGroupRequest, response: joinGroupResponse }, ({ memberId, protocols }, version) => {
        if (version >= MEMBER_ID_REQUIRED_VERSION && memberId === '')
          return newJoinGroupResponse({
            errorCode: ErrorCode.MEMBER_ID_REQUIRED,
            memberId: 'm',
            protocolName: '',
          });
        metadata = protocols[0]!.metadata;
        return newJoinGroupResponse({
          generationId: 1,
          protocolType: 'consumer',
          protocolName: protocols[0]!.name,
          leader: 'm',
          memberId: 'm',
          members: [newJoinGroupResponseMember({ memberId: 'm', metadata })],
        });
      })
      .on({ request: syncGroupRequest, response: syncGroupResponse }, ({ assignments }) =>
        newSyncGroupResponse({ assignment: assignments[0]!.assignment }),
      )
      .on({ request: heartbeatRequest, response: heartbeatResponse }, () => newHeartbeatResponse())
      .on({ request: leaveGroupRequest, response: leaveGroupResponse }, ({ members }) =>
        newLeaveGroupResponse({ members: members.map(({ memberId }) => newMemberResponse({ memberId })) }),
      )
      .on({ request: offsetFetchRequest, response: offsetFetchResponse }, ({ topics, groups }, version) => {
        const committedOffset = this.commits.at(-1) ?? -1;
        if (version < BATCHED_OFFSET_FETCH_VERSION)
          return newOffsetFetchResponse({
            topics: (topics ?? []).map(({ name, partitionIndexes }) =>
              newOffsetFetchResponseTopic({
                name,
                partitions: partitionIndexes.map((partitionIndex) =>
                  newOffsetFetchResponsePartition({ partitionIndex, committedOffset, metadata: '' }),
                ),
              }),
            ),
          });
        return newOffsetFetchResponse({
          groups: groups.map(({ groupId, topics: groupTopics }) =>
            newOffsetFetchResponseGroup({
              groupId,
              topics: (groupTopics ?? []).map(({ name, partitionIndexes }) =>
                newOffsetFetchResponseTopics({
                  name,
                  partitions: partitionIndexes.map((partitionIndex) =>
                    newOffsetFetchResponsePartitions({ partitionIndex, committedOffset, metadata: '' }),
                  ),
                }),
              ),
            }),
          ),
        });
      })
      .on({ request: offsetCommitRequest, response: offsetCommitResponse }, ({ topics }) => {
        this.commits.push(topics[0]!.partitions[0]!.committedOffset);
        return newOffsetCommitResponse({
          topics: topics.map(({ name, partitions }) =>
            newOffsetCommitResponseTopic({
              name,
              partitions: partitions.map(({ partitionIndex }) =>
                newOffsetCommitResponsePartition({ partitionIndex }),
              ),
            }),
          ),
        });
      });
  }

  #transactions(): void {
    this.cluster
      .broker(1)
      .on(
        { request: addPartitionsToTxnRequest, response: addPartitionsToTxnResponse },
        ({ v3AndBelowTopics }) =>
          newAddPartitionsToTxnResponse({
            resultsByTopicV3AndBelow: v3AndBelowTopics.map(({ name, partitions }) =>
              newAddPartitionsToTxnTopicResult({
                name,
                resultsByPartition: partitions.map((partitionIndex) =>
                  newAddPartitionsToTxnPartitionResult({ partitionIndex }),
                ),
              }),
            ),
          }),
      )
      .on({ request: addOffsetsToTxnRequest, response: addOffsetsToTxnResponse }, () =>
        newAddOffsetsToTxnResponse(),
      )
      .on({ request: txnOffsetCommitRequest, response: txnOffsetCommitResponse }, () =>
        newTxnOffsetCommitResponse(),
      )
      .on({ request: endTxnRequest, response: endTxnResponse }, () => newEndTxnResponse());
  }

  #admin(): void {
    this.cluster
      .broker(1)
      .on({ request: createTopicsRequest, response: createTopicsResponse }, ({ topics }) => {
        for (const { name } of topics) this.cluster.topic(name, [{ leader: 1, epoch: 0 }]);
        return newCreateTopicsResponse({
          topics: topics.map(({ name }) => newCreatableTopicResult({ name })),
        });
      })
      .on({ request: describeConfigsRequest, response: describeConfigsResponse }, ({ resources }) =>
        newDescribeConfigsResponse({
          results: resources.map(({ resourceType, resourceName }) =>
            newDescribeConfigsResult({
              resourceType,
              resourceName,
              configs: [...this.configs].map(([name, value]) =>
                newDescribeConfigsResourceResult({ name, value, configSource: resourceName === '' ? 3 : 1 }),
              ),
            }),
          ),
        }),
      )
      .on({ request: alterConfigsRequest, response: alterConfigsResponse }, ({ resources }) =>
        newAlterConfigsResponse({
          responses: resources.map(({ resourceType, resourceName }) =>
            newAlterConfigsResourceResponse({ resourceType, resourceName }),
          ),
        }),
      );
  }

  /** Asserts that every request used a version that this release supports. */
  assertSupportedVersions(): void {
    for (const { received } of this.cluster.brokers)
      for (const { api, version } of received) {
        const key = API_KEYS[api];
        if (key !== undefined && api !== 'ApiVersions')
          assert.ok(version <= this.release[key]!, `${api} ${version}`);
      }
  }
}

const API_KEYS: Readonly<Record<string, number>> = {
  Produce: 0,
  Fetch: 1,
  ListOffsets: 2,
  Metadata: 3,
  OffsetCommit: 8,
  OffsetFetch: 9,
  FindCoordinator: 10,
  JoinGroup: 11,
  Heartbeat: 12,
  LeaveGroup: 13,
  SyncGroup: 14,
  CreateTopics: 19,
  InitProducerId: 22,
  AddPartitionsToTxn: 24,
  EndTxn: 26,
  DescribeConfigs: 32,
  AlterConfigs: 33,
};

for (const [name, release] of [
  ['2.1', KAFKA_2_1],
  ['2.8', KAFKA_2_8],
  ['3.9', KAFKA_3_9],
] as const) {
  void describe(`Kafka ${name}`, () => {
    const scenario = (title: string, run: (scenario: ReleaseFixture) => Promise<void>): void => {
      void it(title, () =>
        forEachSeed(
          async (simulation) => {
            const cluster = new ScriptedCluster(simulation, { release });
            const context = new ReleaseFixture(cluster, release);
            await cluster.listen();
            await run(context);
            await context.kafka.close();
            context.assertSupportedVersions();
          },
          [1, 2],
        ),
      );
    };

    scenario(
      'produces idempotent and transactional records without duplicates',
      async ({ cluster, kafka, partition }) => {
        const producer = kafka.producer();
        let losses = 1;
        await producer.send('t', { value: 'a', headers: { h: 'x' } });
        for (const connection of cluster.broker(1).connections) if (losses-- > 0) connection.destroy();
        await Promise.all(['b', 'c'].map((value) => producer.send('t', { value })));
        const transactional = kafka.producer({ transactionalId: 'x' });
        await transactional.transaction(async (tx) => {
          await tx.send('t', { value: 'd' });
        });
        assert.deepEqual(partition.values, ['a', 'b', 'c', 'd']);
        assert.ok(
          cluster.requests('EndTxn').length === 1 && cluster.requests('AddPartitionsToTxn').length === 1,
        );
      },
    );

    scenario('commits a transaction after an aborted one', async ({ cluster, kafka, partition }) => {
      const producer = kafka.producer({ transactionalId: 'x' });
      const stop = new AbortController();
      const stopped = producer.transaction(
        async (tx) => {
          await tx.send('t', { value: 'aborted' });
          stop.abort();
        },
        { signal: stop.signal },
      );
      await assert.rejects(stopped, { code: 'ABORTED' });
      await producer.transaction((tx) => tx.send('t', { value: 'kept' }));
      assert.deepEqual(partition.values, ['aborted', 'kept']);
      const [first, second] = cluster
        .requests('InitProducerId')
        .map(({ message }) => (message as InitProducerIdRequest).producerId);
      assert.equal(first, -1);
      // Brokers without KIP-360 cannot bump the epoch, so the producer initializes from scratch.
      assert.equal(second === -1, release[22]! < EPOCH_BUMP_VERSION);
    });

    scenario(
      'consumes in a group and resumes from the committed offset',
      async ({ cluster, kafka, partition, commits }) => {
        partition.write('a', 'b', 'c');
        for (const observed of ['a b', 'b c']) {
          const consumer = kafka.consumer({ group: 'g', topics: ['t'], from: 'earliest' });
          const values: string[] = [];
          for await (const { value } of consumer) {
            values.push(Buffer.from(value as Uint8Array).toString());
            if (values.length === 2) break;
          }
          assert.equal(values.join(' '), observed);
          await consumer.close();
        }
        assert.deepEqual(commits, [1, 2]);
        assert.ok(cluster.requests('LeaveGroup').length === 2);
        for (const { message } of cluster.requests('Fetch'))
          for (const { topic, topicId } of (message as { topics: { topic: string; topicId: Uint8Array }[] })
            .topics)
            assert.equal(isZeroUuid(topicId) && topic === 't', release[1]! < FETCH_TOPIC_ID_VERSION);
      },
    );

    scenario(
      'creates topics, describes the cluster and alters configs',
      async ({ cluster, kafka, configs }) => {
        await kafka.admin.topics.create({ topic: 'new', partitions: 1, replicationFactor: 1 });
        configs.set('num.partitions', '4').set('default.replication.factor', '1');
        const created = await kafka.admin.topics.create('with-defaults');
        const [, { message }] = cluster.requests('CreateTopics') as [ReceivedRequest, ReceivedRequest];
        const [{ numPartitions, replicationFactor }] = (message as CreateTopicsRequest).topics as [
          CreatableTopic,
        ];
        const clientFillsDefaults = release[19]! < BROKER_DEFAULTS_VERSION;
        assert.deepEqual([numPartitions, replicationFactor], clientFillsDefaults ? [4, 1] : [-1, -1]);
        assert.deepEqual([created.partitions, created.replicationFactor], [numPartitions, replicationFactor]);
        configs.delete('num.partitions');
        configs.delete('default.replication.factor');
        if (clientFillsDefaults)
          await assert.rejects(kafka.admin.topics.create({ topic: 'unsaid', partitions: 1 }), {
            code: 'UNSUPPORTED_BY_BROKER',
            hint: /replicationFactor/,
          });
        assert.deepEqual(await kafka.admin.cluster.features(), []);
        const described = await kafka.admin.cluster.describe();
        assert.deepEqual(
          described.brokers.map(({ id, host }) => [id, host]),
          [[1, 'b1']],
        );
        if (release[44] !== undefined) return;
        // Without IncrementalAlterConfigs the client sends all configs, so that unchanged ones keep their
        // values.
        configs.set('cleanup.policy', 'compact');
        await kafka.admin.configs.alter([{ type: 'topic', name: 't', set: { 'retention.ms': '5' } }]);
        const [requested] = cluster.requests('AlterConfigs');
        assert.deepEqual(
          (requested!.message as AlterConfigsRequest).resources[0]!.configs.map(
            ({ name: key, value }) => `${key}=${value}`,
          ),
          ['retention.ms=5', 'cleanup.policy=compact'],
        );
        configs.clear();
        configs.set('log.retention.ms', '7');
        await kafka.admin.configs.alter({ type: 'broker', name: '', set: { 'log.cleaner.threads': '2' } });
        const defaults = cluster.requests('AlterConfigs')[1]!.message as AlterConfigsRequest;
        assert.deepEqual(
          defaults.resources[0]!.configs.map(({ name: key, value }) => `${key}=${value}`),
          ['log.retention.ms=7', 'log.cleaner.threads=2'],
        );
      },
    );

    scenario('removes group members', async ({ cluster, kafka }) => {
      const removed = await kafka.admin.groups.removeMembers('g', [{ memberId: 'm1' }, { memberId: 'm2' }]);
      assert.equal(removed.errors.length, 0);
      const requests = cluster.requests('LeaveGroup').map(({ message }) => message as LeaveGroupRequest);
      const named = requests.map(({ memberId, members }) => [
        memberId,
        ...members.map((item) => item.memberId),
      ]);
      assert.deepEqual(named, release[13]! < BATCHED_LEAVE_VERSION ? [['m1'], ['m2']] : [['', 'm1', 'm2']]);
      if (release[13]! >= BATCHED_LEAVE_VERSION) return;
      const [rejected] = (await kafka.admin.groups.removeMembers('g', [{ instanceId: 'i' }])).errors;
      assert.equal(rejected?.code, 'UNSUPPORTED_VERSION');
    });

    scenario('names the required Kafka version for an unsupported feature', async ({ kafka }) => {
      if (release[50] === undefined)
        await assert.rejects(kafka.admin.users.list(), {
          code: 'UNSUPPORTED_BY_BROKER',
          hint: /Kafka 2\.7 or later/,
        });
      if (release[28]! < 3) {
        const producer = kafka.producer({ transactionalId: 'x' });
        const member = { groupId: 'g', generationId: 1, memberId: 'm', groupInstanceId: null };
        const rejected = producer.transaction((tx) =>
          tx.sendOffsets(member, [{ topic: 't', partition: 0, offset: 1 }]),
        );
        await assert.rejects(rejected, { code: 'UNSUPPORTED_BY_BROKER', message: /Kafka 2\.5 or later/ });
      }
    });

    scenario('rejects share consumers with UNSUPPORTED_BY_BROKER', async ({ kafka }) => {
      const consumer = kafka.shareConsumer({ group: 's', topics: ['t'] });
      await assert.rejects(
        async () => {
          for await (const record of consumer) record.accept();
        },
        { code: 'UNSUPPORTED_BY_BROKER' },
      );
    });
  });
}
