// Tests that active clients follow a reassigned partition to its new leader and find all earlier records
// there.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from '@moldau/protocol/messages/alter-partition-reassignments';
import {
  alterReplicaLogDirsRequest,
  alterReplicaLogDirsResponse,
} from '@moldau/protocol/messages/alter-replica-log-dirs';
import { describeLogDirsRequest, describeLogDirsResponse } from '@moldau/protocol/messages/describe-log-dirs';
import { electLeadersRequest, electLeadersResponse } from '@moldau/protocol/messages/elect-leaders';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { testBatch, idempotentBatch } from '../../../test-support/batches.ts';
import {
  createTopic,
  describeTopic,
  fetch,
  buildFetchRequest,
  findLeaderIndex,
  newProducerId,
  produce,
  PRODUCE_BY_NAME,
  buildProduceRequest,
  readAll,
  sendFetch,
} from '../../../test-support/requests/topics.ts';
import {
  commitOffset,
  committedOffset,
  findCoordinator,
  joinAsOnlyMember,
} from '../../../test-support/requests/groups.ts';
import {
  addPartitions,
  consumedValues,
  endTransaction,
  initProducerWithRetry,
  transactional,
  connectToTxnCoordinator,
  type TestProducer,
} from '../../../test-support/requests/transactions.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

const READ_COMMITTED = 1;

/** Produces to partition 0 within the producer's transaction. */
async function produceTransactional(
  client: SimulatedClient,
  producer: TestProducer,
  value: string,
  sequence: number,
): Promise<string> {
  const message = {
    ...buildProduceRequest('topic', 0, transactional([value], producer, sequence)),
    transactionalId: producer.transactionalId,
  };
  const response = await client.request(produceRequest, produceResponse, message, PRODUCE_BY_NAME);
  return errorName(response.responses[0]!.partitionResponses[0]!.errorCode);
}

async function reassign(
  client: SimulatedClient,
  topic: string,
  replicas: number[] | null,
  partitionIndex = 0,
): Promise<string> {
  const response = await sendRequest(
    client,
    alterPartitionReassignmentsRequest,
    alterPartitionReassignmentsResponse,
    {
      timeoutMs: 1000,
      topics: [{ name: topic, partitions: [{ partitionIndex, replicas }] }],
    },
  );
  return errorName(response.responses[0]!.partitions[0]!.errorCode);
}

const values = async (client: SimulatedClient): Promise<(string | null)[]> =>
  (await readAll(client, 'topic')).map(({ value }) => value);

/** Returns clients of the current leader and of another broker, and that other broker's ID. */
async function connectToOldAndNewLeader(cluster: SimulatedCluster) {
  const any = await cluster.connect();
  const from = await findLeaderIndex(cluster, any, 'topic', 0);
  const to = (from + 1) % 3;
  const ids = cluster.running.brokers.map(({ id }) => id);
  return {
    before: await cluster.connect(from),
    after: await cluster.connect(to),
    target: ids[to] as number,
  };
}

test('the new leader has all records acknowledged before, during and after a reassignment', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    await createTopic(await cluster.connect(), 'topic');
    const { before, after, target } = await connectToOldAndNewLeader(cluster);
    await produce(before, 'topic', testBatch(['before']));
    // Sent concurrently with the reassignment, so some succeed and some get NOT_LEADER_OR_FOLLOWER.
    const during = Array.from({ length: 8 }, (_, i) => produce(before, 'topic', testBatch([`during-${i}`])));
    const [moved, ...responses] = await Promise.all([reassign(after, 'topic', [target]), ...during]);
    assert.equal(moved, 'NONE');
    const accepted = responses.flatMap(({ errorCode }, i) =>
      errorCode === ErrorCode.NONE ? [`during-${i}`] : [],
    );
    for (const { errorCode } of responses)
      assert.match(errorName(errorCode), /^(NONE|NOT_LEADER_OR_FOLLOWER)$/);
    assert.equal(
      (await produce(before, 'topic', testBatch(['late']))).errorCode,
      ErrorCode.NOT_LEADER_OR_FOLLOWER,
    );
    assert.equal((await produce(after, 'topic', testBatch(['after']))).errorCode, ErrorCode.NONE);
    assert.deepEqual(await values(after), ['before', ...accepted, 'after']);
    cluster.powerCut();
    await cluster.start();
    assert.deepEqual(await values(await cluster.connect(cluster.indexOf(target))), [
      'before',
      ...accepted,
      'after',
    ]);
  }));

test('a delayed fetch on the old leader fails immediately with NOT_LEADER_OR_FOLLOWER', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    await createTopic(await cluster.connect(), 'topic');
    const { before, after, target } = await connectToOldAndNewLeader(cluster);
    const waiting = sendFetch(before, buildFetchRequest('topic', 0, { maxWaitMs: 60_000 }));
    await cluster.sleep(100);
    const start = cluster.now();
    assert.equal(await reassign(after, 'topic', [target]), 'NONE');
    assert.equal((await waiting).responses[0]!.partitions[0]!.errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.ok(cluster.now() - start < 10_000);
    assert.equal((await fetch(before, 'topic', 0)).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.equal((await fetch(after, 'topic', 0)).errorCode, ErrorCode.NONE);
  }));

test('an idempotent producer continues on the new leader without duplicates or gaps', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    await createTopic(await cluster.connect(), 'topic');
    const { before, after, target } = await connectToOldAndNewLeader(cluster);
    const producerId = await newProducerId(before);
    await produce(before, 'topic', idempotentBatch(['a'], producerId, 0));
    await reassign(after, 'topic', [target]);
    assert.equal((await produce(after, 'topic', idempotentBatch(['a'], producerId, 0))).baseOffset, 0);
    const gap = await produce(after, 'topic', idempotentBatch(['c'], producerId, 2));
    assert.equal(gap.errorCode, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert.equal((await produce(after, 'topic', idempotentBatch(['b'], producerId, 1))).baseOffset, 1);
    assert.deepEqual(await values(after), ['a', 'b']);
  }));

test('the group coordinator moves with its partition of __consumer_offsets', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const any = await cluster.connect();
    await createTopic(any, 'topic');
    const { nodeId } = await findCoordinator(any, 'group');
    const oldCoordinator = await cluster.connect(cluster.indexOf(nodeId));
    const member = await joinAsOnlyMember(oldCoordinator, 'group');
    assert.equal(await commitOffset(oldCoordinator, member, 'topic', 0, 7), ErrorCode.NONE);
    const target = cluster.running.brokers.map(({ id }) => id).find((id) => id !== nodeId) as number;
    const { partitions } = await describeTopic(any, '__consumer_offsets');
    for (const { partitionIndex, leaderId } of partitions)
      if (leaderId === nodeId)
        assert.equal(await reassign(any, '__consumer_offsets', [target], partitionIndex), 'NONE');
    assert.equal((await findCoordinator(any, 'group')).nodeId, target);
    const newCoordinator = await cluster.connect(cluster.indexOf(target));
    await cluster.sleep(100);
    assert.equal(await commitOffset(oldCoordinator, member, 'topic', 0, 8), ErrorCode.NOT_COORDINATOR);
    assert.deepEqual(await committedOffset(newCoordinator, 'group', 'topic', 0), {
      offset: 7,
      error: ErrorCode.NONE,
    });
    assert.equal(await commitOffset(newCoordinator, member, 'topic', 0, 8), ErrorCode.NONE);
  }));

test('a transaction commits after both its partition and its coordinator have moved', () =>
  simulate({ brokers: 3, config: ['transaction.state.log.num.partitions=4'] }, async (cluster) => {
    const any = await cluster.connect();
    await createTopic(any, 'topic');
    const { before, after, target } = await connectToOldAndNewLeader(cluster);
    const oldCoordinator = await connectToTxnCoordinator(cluster, any, 'tx');
    const producer = await initProducerWithRetry(cluster, oldCoordinator, 'tx');
    assert.equal(await addPartitions(oldCoordinator, producer, 'topic', [0]), 'NONE');
    assert.equal(await produceTransactional(before, producer, 'a', 0), 'NONE');
    assert.equal(await reassign(any, 'topic', [target]), 'NONE');
    assert.equal(await produceTransactional(before, producer, 'b', 1), 'NOT_LEADER_OR_FOLLOWER');
    assert.equal(await produceTransactional(after, producer, 'b', 1), 'NONE');
    const committed = async (): Promise<string[]> =>
      consumedValues(await fetch(after, 'topic', 0, { isolationLevel: READ_COMMITTED }));
    assert.deepEqual(await committed(), []);

    const { partitions } = await describeTopic(any, '__transaction_state');
    const ids = cluster.running.brokers.map(({ id }) => id);
    for (const { partitionIndex, leaderId } of partitions) {
      const other = ids.find((id) => id !== leaderId) as number;
      assert.equal(await reassign(any, '__transaction_state', [other], partitionIndex), 'NONE');
    }
    const newCoordinator = await connectToTxnCoordinator(cluster, any, 'tx');
    assert.equal((await endTransaction(oldCoordinator, producer, true)).error, 'NOT_COORDINATOR');
    assert.equal((await endTransaction(newCoordinator, producer, true)).error, 'NONE');
    await cluster.sleep(1000);
    assert.deepEqual(await committed(), ['a', 'b']);
  }));

test('reordering the replicas keeps the leader until a preferred election', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1, {}, 3);
    const described = async () => (await describeTopic(client, 'topic')).partitions[0]!;
    const start = await described();
    const reversed = start.replicaNodes.toReversed();
    assert.equal(await reassign(client, 'topic', reversed), 'NONE');
    const after = await described();
    assert.deepEqual([after.leaderId, after.leaderEpoch], [start.leaderId, start.leaderEpoch]);
    assert.deepEqual([after.replicaNodes, after.isrNodes], [reversed, reversed]);
    await sendRequest(client, electLeadersRequest, electLeadersResponse, {
      topicPartitions: [{ topic: 'topic', partitions: [0] }],
      timeoutMs: 100,
    });
    assert.equal((await described()).leaderId, reversed[0]);
    assert.equal(await reassign(client, 'topic', null), 'NO_REASSIGNMENT_IN_PROGRESS');
  }));

test('AlterReplicaLogDirs accepts only the current log directory', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const client = await cluster.connect();
    const here = cluster.running.brokers[0]!.id;
    const elsewhere = cluster.running.brokers[1]!.id;
    await createTopic(client, 'topic', 2);
    await reassign(client, 'topic', [here], 0);
    await reassign(client, 'topic', [elsewhere], 1);
    const described = await sendRequest(client, describeLogDirsRequest, describeLogDirsResponse, {
      topics: null,
    });
    const [dir] = described.results;
    assert.deepEqual(
      dir!.topics.flatMap(({ name, partitions }) => partitions.map((p) => `${name}-${p.partitionIndex}`)),
      ['topic-0'],
    );
    const move = async (path: string) => {
      const topics = [
        { name: 'topic', partitions: [0, 1, 9] },
        { name: 'none', partitions: [0] },
      ];
      const { results } = await sendRequest(client, alterReplicaLogDirsRequest, alterReplicaLogDirsResponse, {
        dirs: [{ path, topics }],
      });
      return results.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorName(errorCode)));
    };
    assert.deepEqual(await move(dir!.logDir), [
      'NONE',
      'REPLICA_NOT_AVAILABLE',
      'UNKNOWN_TOPIC_OR_PARTITION',
      'UNKNOWN_TOPIC_OR_PARTITION',
    ]);
    assert.deepEqual(new Set(await move('/elsewhere')), new Set(['LOG_DIR_NOT_FOUND']));
  }));
