// Tests groups of every protocol and transactions, on topics that contain records.
import assert from 'node:assert/strict';
import { describe } from 'node:test';
import { connect } from '@moldau/client';
import {
  newStreamsGroupHeartbeatRequest,
  streamsGroupHeartbeatRequest,
  streamsGroupHeartbeatResponse,
} from '@moldau/protocol/messages/streams-group-heartbeat';
import { eventually } from '@moldau/runtime/test-support';
import { RECENT } from '../../cluster-under-test.ts';
import type { Running, AdminSuite } from './admin-suite.ts';

const RECORDS = 'records';

export function groupTests(suite: AdminSuite): void {
  void describe('groups and transactions', () => {
    suite.test('lists offsets and deletes records', async ({ kafka, admin }) => {
      const steps = await admin.topics.apply([{ topic: RECORDS, partitions: 1, replicationFactor: 3 }]);
      assert.deepEqual(
        steps.map(({ step }) => step),
        ['create'],
      );
      await using client = connect({ brokers: kafka.plain });
      await using producer = client.producer();
      for (const timestamp of [RECENT + 3_000, RECENT + 9_000, RECENT + 6_000])
        await producer.send(RECORDS, { value: String(timestamp), timestamp, partition: 0 });
      const at = { topic: RECORDS, partition: 0 };
      const offsets = await admin.offsets.list([
        { ...at, at: 'earliest' },
        { ...at, at: 'latest' },
        { ...at, at: 'max-timestamp' },
        { ...at, at: { time: RECENT + 5_000 } },
        { ...at, at: 'earliest-local' },
        { ...at, at: 'latest-tiered' },
        { ...at, at: 'earliest-pending-upload' },
      ]);
      assert.deepEqual(
        offsets.orThrow().map(({ offset }) => offset),
        [0, 3, 1, 1, 0, -1, -1],
      );
      assert.deepEqual(await admin.topics.deleteRecords({ ...at, before: 2 }), { startOffset: 2 });
      assert.deepEqual((await admin.topics.empty(RECORDS)).orThrow(), [{ startOffset: 3 }]);
      await admin.topics.addPartitions({ topic: RECORDS, total: 2 });
      await eventually(async () => assert.equal((await admin.topics.describe(RECORDS)).partitions.length, 2));
    });

    suite.test('describes, resets and deletes an empty group', async ({ admin }) => {
      const group = 'readers';
      const at = { topic: RECORDS, partition: 0 };
      (await admin.groups.alterOffsets(group, [{ ...at, offset: 3, metadata: 'mine' }])).orThrow();
      await eventually(async () => {
        assert.equal((await admin.groups.committed(group))[0]?.metadata, 'mine');
        const { authorizedOperations, members, type } = await admin.groups.describe(group, {
          authorizedOperations: true,
        });
        assert.ok(authorizedOperations?.includes('read'));
        assert.deepEqual([type, members], ['classic', []]);
        assert.equal((await admin.groups.lag(group)).partitions[0]?.lag, 0);
      });
      const steps = await admin.groups.seek(group, 'latest', { topics: [at] });
      assert.deepEqual(
        steps.map(({ from, to }) => [from, to]),
        [[3, 3]],
      );
      assert.equal((await admin.groups.export(group)).offsets.length, 1);
      assert.deepEqual([...(await admin.groups.removeMembers(group, 'all'))], []);
      (await admin.groups.deleteOffsets(group, [at])).orThrow();
      // Kafka may already have removed the group, because it has no offsets.
      const deleted = await admin.groups.delete([group, 'nobody']);
      assert.ok([undefined, 'GROUP_ID_NOT_FOUND'].includes(deleted.get(group)?.error?.code));
      assert.equal(deleted.get('nobody')?.error?.code, 'GROUP_ID_NOT_FOUND');
    });

    suite.test('alters and deletes share group offsets', async ({ kafka, admin }) => {
      const group = 'sharers';
      const at = { topic: RECORDS, partition: 0 };
      {
        await using client = connect({ brokers: kafka.plain });
        await using consumer = client.shareConsumer({ group, topics: [RECORDS] });
        const reading = (async () => {
          for await (const record of consumer) record.accept();
        })();
        await eventually(async () => {
          const described = await admin.groups.describe(group);
          assert.deepEqual([described.type, described.members.length], ['share', 1]);
        });
        assert.ok((await admin.groups.list({ types: ['share'] })).some((listed) => listed.group === group));
        const rejected = await admin.shareGroups.alterOffsets(group, [{ ...at, offset: 0 }]);
        assert.equal(rejected.errors[0]?.code, 'NON_EMPTY_GROUP');
        await consumer.close();
        await reading;
      }
      await eventually(async () => assert.deepEqual((await admin.groups.describe(group)).members, []));
      (await admin.shareGroups.alterOffsets(group, [{ ...at, offset: 3 }])).orThrow();
      await eventually(async () => {
        const offsets = await admin.shareGroups.offsets(group);
        const first = offsets.find(({ partition }) => partition === 0);
        assert.deepEqual([first?.startOffset, first?.lag], [3, 0]);
      });
      (await admin.shareGroups.deleteOffsets(group, [RECORDS])).orThrow();
      await eventually(async () => assert.deepEqual(await admin.shareGroups.offsets(group), []));
      await admin.groups.delete(group);
    });

    suite.test("rejects the methods that need Moldau's own APIs", async ({ admin }) => {
      const unsupported = { code: 'UNSUPPORTED_BY_BROKER' };
      await assert.rejects(admin.shareGroups.backlog('jobs', [RECORDS]), unsupported);
      await assert.rejects(admin.shareGroups.purge('jobs', [RECORDS]), unsupported);
    });

    suite.test('lists and describes a streams group', async (running) => {
      const { admin } = running;
      const group = 'streams';
      await joinStreamsGroup(running, group);
      await eventually(async () => {
        const { type, members } = await admin.groups.describe(group);
        assert.equal(type, 'streams');
        assert.deepEqual(
          members.map(({ clientId, subscribedTopics }) => [clientId, subscribedTopics]),
          [['whole-admin', [RECORDS]]],
        );
        const listed = await admin.groups.list({ types: ['streams'], protocolTypes: ['streams'] });
        assert.deepEqual(
          listed.map((each) => each.group),
          [group],
        );
      });
      assert.deepEqual(await admin.groups.list({ protocolTypes: ['nothing'] }), []);
    });

    suite.test('fencing a producer aborts its open transaction', async ({ kafka, admin }) => {
      const transactionalId = 'writer';
      await using client = connect({ brokers: kafka.plain });
      await using producer = client.producer({ transactionalId });
      const written = producer.transaction(async (tx) => {
        await tx.send(RECORDS, { value: 'never read', partition: 0 });
        const open = await admin.transactions.describe(transactionalId);
        assert.equal(open.state, 'Ongoing');
        const listed = await admin.transactions.list({ pattern: 'wri.*', states: ['Ongoing'] });
        assert.deepEqual(
          listed.map((entry) => entry.transactionalId),
          [transactionalId],
        );
        const { partitions } = await admin.topics.describe(RECORDS);
        for (const broker of partitions[0]!.replicas) {
          await eventually(async () => {
            const at = { topic: RECORDS, partition: 0 };
            const active = await admin.transactions.describeProducers(at, { broker });
            assert.ok(
              active.some(({ transactionStart }) => transactionStart === 3),
              `broker ${broker}`,
            );
          });
        }
        assert.deepEqual(await admin.transactions.findHanging({ topics: [RECORDS], olderThan: 0 }), []);
        const { producerEpoch } = await admin.transactions.fence(transactionalId);
        assert.ok(producerEpoch > open.producerEpoch);
      });
      await assert.rejects(written, { fatal: true });
      await eventually(async () => {
        assert.notEqual((await admin.transactions.describe(transactionalId)).state, 'Ongoing');
        const active = await admin.transactions.describeProducers({ topic: RECORDS, partition: 0 });
        assert.ok(active.every(({ transactionStart }) => transactionStart === undefined));
      });
      await assert.rejects(admin.transactions.list({ pattern: '[' }), { code: 'INVALID_REGULAR_EXPRESSION' });
      await assert.rejects(admin.transactions.abort({ topic: RECORDS, partition: 0, startOffset: 0 }), {
        code: 'INVALID_ARGUMENT',
      });
    });
  });
}

/** Sends one Kafka Streams heartbeat. The group exists until that member's session expires. */
async function joinStreamsGroup({ cluster }: Running, group: string): Promise<void> {
  const api = { request: streamsGroupHeartbeatRequest, response: streamsGroupHeartbeatResponse };
  const subtopology = {
    subtopologyId: '0',
    sourceTopics: [RECORDS],
    sourceTopicRegex: [],
    stateChangelogTopics: [],
    repartitionSinkTopics: [],
    repartitionSourceTopics: [],
    copartitionGroups: [],
  };
  const message = newStreamsGroupHeartbeatRequest({
    groupId: group,
    memberId: 'a-member',
    memberEpoch: 0,
    rebalanceTimeoutMs: 60_000,
    topology: { epoch: 0, subtopologies: [subtopology] },
    activeTasks: [],
    standbyTasks: [],
    warmupTasks: [],
    processId: 'a-process',
    clientTags: [],
  });
  await eventually(async () => {
    const response = await cluster.request({ coordinator: 'group', key: group }, api, message);
    if (response.message.errorCode !== 0) cluster.invalidateCoordinator('group', group);
    assert.equal(response.message.errorCode, 0, response.message.errorMessage ?? '');
  });
}
