// Tests how partitions handle transactions. The transaction coordinator is a fake.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol';
import { deleteRecordsRequest, deleteRecordsResponse } from '@moldau/protocol/messages/delete-records';
import {
  describeProducersRequest,
  describeProducersResponse,
} from '@moldau/protocol/messages/describe-producers';
import { listOffsetsRequest, listOffsetsResponse } from '@moldau/protocol/messages/list-offsets';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from '@moldau/protocol/messages/write-txn-markers';
import type {
  PartitionVerifier,
  TransactionPartition,
} from '../../coordinator/transaction/partition-verifier.ts';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { testBatch, idempotentBatch } from '../../../test-support/batches.ts';
import {
  createTopic,
  deleteTopic,
  fetch,
  findLeaderIndex,
  buildProduceRequest,
  readAll,
} from '../../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import {
  simulate,
  type ClusterOptions,
  type SimulatedCluster,
} from '../../../test-support/simulation/simulated-cluster.ts';
import { consumedValues } from '../../../test-support/requests/transactions.ts';

/**
 * The first Produce version in which the broker adds partitions to transactions. It still uses topic names.
 */
const ADD_PARTITIONS_VERSION = 12;
/** In this version the producer adds the partition, and the broker only verifies it. */
const VERIFY_ONLY_VERSION = 11;
const READ_COMMITTED = 1;

/** A fake coordinator that records its calls. */
class FakeCoordinator implements PartitionVerifier {
  readonly calls: string[] = [];
  reply: () => ErrorCode | Promise<ErrorCode> = () => ErrorCode.NONE;
  async verifyOrAdd(partition: TransactionPartition, mode: 'verify' | 'add'): Promise<ErrorCode> {
    const { transactionalId, producerId, producerEpoch, topic, partition: index } = partition;
    this.calls.push(`${mode} ${transactionalId} ${producerId}/${producerEpoch} ${topic}-${index}`);
    return this.reply();
  }
}

interface Fixture {
  readonly cluster: SimulatedCluster;
  readonly client: SimulatedClient;
  readonly coordinator: FakeCoordinator;
}

function withTopic(body: (fixture: Fixture) => Promise<void>, options: ClusterOptions = {}): Promise<void> {
  return simulate(options, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 2);
    await body({ cluster, client, coordinator: installFakeCoordinator(cluster) });
  });
}

function installFakeCoordinator(cluster: SimulatedCluster): FakeCoordinator {
  const coordinator = new FakeCoordinator();
  for (const broker of cluster.running.brokers)
    Object.assign(broker.context, { partitionVerifier: coordinator });
  return coordinator;
}

const txnBatch = (
  values: readonly string[],
  producerId: number,
  baseSequence = 0,
  producerEpoch = 0,
): Uint8Array => testBatch(values, { producerId, producerEpoch, baseSequence, transactional: true });

/** Produces to partition 0 and returns the error name. */
async function produce(
  client: SimulatedClient,
  records: Uint8Array,
  { version = ADD_PARTITIONS_VERSION, id = 'tx' }: ProduceOptions = {},
): Promise<string> {
  const message = { ...buildProduceRequest('topic', 0, records), transactionalId: id };
  const response = await client.request(produceRequest, produceResponse, message, version);
  return errorName(response.responses[0]!.partitionResponses[0]!.errorCode);
}

interface ProduceOptions {
  readonly version?: number;
  readonly id?: string | null;
}

interface MarkerFields {
  readonly producerEpoch?: number;
  readonly coordinatorEpoch?: number;
  readonly transactionVersion?: number;
  readonly topic?: string;
  readonly partition?: number;
}

async function writeMarker(
  client: SimulatedClient,
  producerId: number,
  transactionResult: boolean,
  { topic = 'topic', partition = 0, ...fields }: MarkerFields = {},
): Promise<string> {
  const topics = [{ name: topic, partitionIndexes: [partition] }];
  const markers = [{ producerId, producerEpoch: 0, transactionResult, topics, ...fields }];
  const response = await sendRequest(client, writeTxnMarkersRequest, writeTxnMarkersResponse, { markers });
  return errorName(response.markers[0]!.topics[0]!.partitions[0]!.errorCode);
}

async function latestOffset(client: SimulatedClient, isolationLevel: number): Promise<number> {
  const topics = [{ name: 'topic', partitions: [{ partitionIndex: 0, timestamp: -1 }] }];
  const response = await sendRequest(client, listOffsetsRequest, listOffsetsResponse, {
    replicaId: -1,
    isolationLevel,
    topics,
  });
  return response.topics[0]!.partitions[0]!.offset;
}

test('only the first batch of a transaction calls the coordinator, to verify (v11) or to add (v12)', () =>
  withTopic(async ({ client, coordinator }) => {
    assert.equal(await produce(client, txnBatch(['a'], 1)), 'NONE');
    assert.equal(await produce(client, txnBatch(['b'], 1, 1)), 'NONE');
    assert.equal(await produce(client, txnBatch(['c'], 2), { version: 11, id: 'old' }), 'NONE');
    assert.deepEqual(coordinator.calls, ['add tx 1/0 topic-0', 'verify old 2/0 topic-0']);
    assert.equal(await writeMarker(client, 1, true), 'NONE');
    assert.equal(await produce(client, txnBatch(['d'], 1, 2)), 'NONE');
    assert.equal(coordinator.calls.length, 3);
  }));

test('with verification disabled, the coordinator is called only to add partitions', () =>
  withTopic(
    async ({ client, coordinator }) => {
      assert.equal(await produce(client, txnBatch(['a'], 1), { version: 11 }), 'NONE');
      assert.deepEqual(coordinator.calls, []);
      assert.equal(await produce(client, txnBatch(['a'], 2)), 'NONE');
      assert.deepEqual(coordinator.calls, ['add tx 2/0 topic-0']);
    },
    { config: ['transaction.partition.verification.enable=false'] },
  ));

test('coordinator errors are mapped to errors that the Produce version supports', () =>
  withTopic(async ({ client, coordinator }) => {
    const cases: readonly (readonly [ErrorCode, number, string])[] = [
      [ErrorCode.INVALID_TXN_STATE, ADD_PARTITIONS_VERSION, 'INVALID_TXN_STATE'],
      [ErrorCode.TRANSACTION_ABORTABLE, ADD_PARTITIONS_VERSION, 'TRANSACTION_ABORTABLE'],
      [ErrorCode.TRANSACTION_ABORTABLE, 11, 'TRANSACTION_ABORTABLE'],
      [ErrorCode.TRANSACTION_ABORTABLE, 10, 'INVALID_TXN_STATE'],
      [ErrorCode.CONCURRENT_TRANSACTIONS, ADD_PARTITIONS_VERSION, 'CONCURRENT_TRANSACTIONS'],
      [ErrorCode.CONCURRENT_TRANSACTIONS, 11, 'NOT_ENOUGH_REPLICAS'],
      [ErrorCode.NOT_COORDINATOR, ADD_PARTITIONS_VERSION, 'NOT_ENOUGH_REPLICAS'],
      [ErrorCode.PRODUCER_FENCED, ADD_PARTITIONS_VERSION, 'INVALID_PRODUCER_EPOCH'],
    ];
    for (const [error, version, expected] of cases) {
      coordinator.reply = () => error;
      assert.equal(await produce(client, txnBatch(['a'], 1), { version }), expected);
    }
    assert.deepEqual(await readAll(client, 'topic'), []);
  }));

test('transactional batches require a transactional ID and a single producer per request', () =>
  withTopic(async ({ client, coordinator }) => {
    assert.equal(
      await produce(client, txnBatch(['a'], 1), { id: null }),
      'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
    );
    const message = { ...buildProduceRequest('topic', 0, txnBatch(['a'], 1)), transactionalId: 'tx' };
    message.topicData.push(...buildProduceRequest('topic', 1, txnBatch(['b'], 2)).topicData);
    const response = await client.request(produceRequest, produceResponse, message, ADD_PARTITIONS_VERSION);
    assert.deepEqual(
      response.responses.map((topic) => errorName(topic.partitionResponses[0]!.errorCode)),
      ['INVALID_PRODUCER_ID_MAPPING', 'INVALID_PRODUCER_ID_MAPPING'],
    );
    assert.equal(
      await produce(client, testBatch(['plain'])),
      'NONE',
      'a non-transactional batch may carry a transactional ID',
    );
    assert.deepEqual(coordinator.calls, []);
  }));

test('during verification, later batches of the producer wait in order while others proceed', () =>
  withTopic(async ({ client, coordinator, cluster }) => {
    let release = (_error: ErrorCode): void => {};
    coordinator.reply = () => new Promise((resolve) => (release = resolve));
    const first = produce(client, txnBatch(['a'], 1));
    const second = produce(client, txnBatch(['b'], 1, 1));
    const other = produce(client, testBatch(['other']), { id: null });
    while (coordinator.calls.length === 0) await cluster.sleep(1);
    await cluster.sleep(20);
    release(ErrorCode.NONE);
    assert.deepEqual(await Promise.all([first, second, other]), ['NONE', 'NONE', 'NONE']);
    assert.deepEqual(
      (await readAll(client, 'topic')).map(({ value }) => value),
      ['other', 'a', 'b'],
    );
  }));

test('a marker that arrives during verification invalidates it, so no transaction hangs', () =>
  withTopic(async ({ client, coordinator, cluster }) => {
    let release = (_error: ErrorCode): void => {};
    coordinator.reply = () => new Promise((resolve) => (release = resolve));
    const late = produce(client, txnBatch(['late'], 1), { version: VERIFY_ONLY_VERSION });
    while (coordinator.calls.length === 0) await cluster.sleep(1);
    const other = await cluster.connect();
    assert.equal(await writeMarker(other, 1, false), 'NONE');
    release(ErrorCode.NONE);
    assert.equal(await late, 'INVALID_TXN_STATE');
    assert.equal(await latestOffset(client, READ_COMMITTED), 1);
  }));

test('with transaction version 2, a marker that arrives during verification causes a second check', () =>
  withTopic(async ({ client, coordinator, cluster }) => {
    let release = (_error: ErrorCode): void => {};
    coordinator.reply = () => new Promise((resolve) => (release = resolve));
    const other = await cluster.connect();
    for (const [secondResult, outcome] of [
      [ErrorCode.PRODUCER_FENCED, 'INVALID_PRODUCER_EPOCH'],
      [ErrorCode.NONE, 'NONE'],
    ] as const) {
      const callCount = coordinator.calls.length;
      const quick = produce(client, txnBatch(['quick'], 1, 0, 1));
      while (coordinator.calls.length === callCount) await cluster.sleep(1);
      assert.equal(await writeMarker(other, 1, true, { producerEpoch: 1, transactionVersion: 2 }), 'NONE');
      release(ErrorCode.NONE);
      while (coordinator.calls.length === callCount + 1) await cluster.sleep(1);
      release(secondResult);
      assert.equal(await quick, outcome);
    }
    assert.equal(await latestOffset(client, READ_COMMITTED), 2);
  }));

test('read_committed returns only decided transactions and wakes when the marker is durable', () =>
  withTopic(async ({ client, cluster }) => {
    await produce(client, txnBatch(['a'], 1));
    await produce(client, txnBatch(['b'], 2));
    assert.deepEqual([await latestOffset(client, 0), await latestOffset(client, READ_COMMITTED)], [2, 0]);
    const reader = await cluster.connect();
    let woken = false;
    const waiting = fetch(reader, 'topic', 0, { isolationLevel: READ_COMMITTED, maxWaitMs: 60_000 }).finally(
      () => (woken = true),
    );
    await writeMarker(client, 2, false);
    await cluster.sleep(100);
    assert.equal(woken, false, 'an earlier transaction is still open');
    cluster.disk.faults.slowDown(100);
    const marked = writeMarker(client, 1, true);
    await cluster.sleep(3);
    assert.equal(woken, false, 'the marker is not durable');
    cluster.disk.faults.slowDown(1);
    assert.equal(await marked, 'NONE');
    const data = await waiting;
    assert.deepEqual(consumedValues(data), ['a']);
    assert.deepEqual(
      data.abortedTransactions!.map(({ producerId, firstOffset }) => [producerId, firstOffset]),
      [[2, 1]],
    );
    assert.equal(data.lastStableOffset, 4);
    assert.equal((await fetch(client, 'topic', 0)).abortedTransactions, null, 'read_uncommitted');
  }));

test('decided and open transactions survive a power failure', () =>
  withTopic(async ({ client, cluster }) => {
    await produce(client, txnBatch(['a'], 1));
    await produce(client, txnBatch(['b'], 2));
    await produce(client, txnBatch(['c'], 3));
    await writeMarker(client, 1, true);
    await writeMarker(client, 2, false);
    cluster.powerCut();
    await cluster.start();
    installFakeCoordinator(cluster);
    const reconnected = await cluster.connect();
    assert.equal(await latestOffset(reconnected, READ_COMMITTED), 2);
    assert.equal(await writeMarker(reconnected, 3, true), 'NONE');
    assert.deepEqual(
      consumedValues(await fetch(reconnected, 'topic', 0, { isolationLevel: READ_COMMITTED })),
      ['a', 'c'],
    );
  }));

test('markers with stale epochs or for unknown partitions are rejected', () =>
  withTopic(async ({ client }) => {
    await produce(client, txnBatch(['a'], 1, 0, 5));
    assert.equal(await writeMarker(client, 1, true, { producerEpoch: 4 }), 'INVALID_PRODUCER_EPOCH');
    assert.equal(
      await writeMarker(client, 1, true, { producerEpoch: 5, transactionVersion: 2 }),
      'INVALID_PRODUCER_EPOCH',
    );
    assert.equal(
      await writeMarker(client, 1, true, { producerEpoch: 6, transactionVersion: 2, coordinatorEpoch: 3 }),
      'NONE',
    );
    assert.equal(
      await writeMarker(client, 1, true, { producerEpoch: 6, transactionVersion: 2, coordinatorEpoch: 3 }),
      'NONE',
    );
    assert.equal(
      await writeMarker(client, 1, true, { producerEpoch: 7, coordinatorEpoch: 2 }),
      'TRANSACTION_COORDINATOR_FENCED',
    );
    assert.equal(await writeMarker(client, 9, true), 'NONE', 'a marker without an open transaction');
    assert.equal(await writeMarker(client, 1, true, { partition: 7 }), 'UNKNOWN_TOPIC_OR_PARTITION');
    assert.equal(await writeMarker(client, 1, true, { topic: 'none' }), 'UNKNOWN_TOPIC_OR_PARTITION');
    assert.equal(
      await produce(client, txnBatch(['b'], 1, 1, 5)),
      'INVALID_PRODUCER_EPOCH',
      'after its marker',
    );
  }));

test('a marker sent to a non-leader returns NOT_LEADER_OR_FOLLOWER', () =>
  withTopic(
    async ({ client, cluster }) => {
      const leader = await findLeaderIndex(cluster, client, 'topic', 0);
      const wrong = await cluster.connect((leader + 1) % 3);
      assert.equal(await writeMarker(wrong, 1, true), 'NOT_LEADER_OR_FOLLOWER');
    },
    { brokers: 3 },
  ));

test('DescribeProducers reports open transactions and coordinator epochs', () =>
  withTopic(async ({ client, cluster }) => {
    await produce(client, testBatch(['x']), { id: null });
    await produce(client, txnBatch(['a', 'b'], 1, 0, 3));
    await produce(client, idempotentBatch(['c'], 2, 0), { id: null });
    await produce(client, txnBatch(['d'], 3));
    await writeMarker(client, 3, true, { producerEpoch: 1, coordinatorEpoch: 8, transactionVersion: 2 });
    const response = await sendRequest(client, describeProducersRequest, describeProducersResponse, {
      topics: [{ name: 'topic', partitionIndexes: [0] }],
    });
    const producers = response.topics[0]!.partitions[0]!.activeProducers;
    assert.deepEqual(
      producers.map((p) => [
        p.producerId,
        p.producerEpoch,
        p.lastSequence,
        p.coordinatorEpoch,
        p.currentTxnStartOffset,
      ]),
      [
        [1, 3, 1, -1, 1],
        [2, 0, 0, -1, -1],
        [3, 1, -1, 8, -1],
      ],
    );
    assert(Math.abs(producers[2]!.lastTimestamp - cluster.scheduler.clock.now()) < 1000);
  }));

test('after DeleteRecords in an open transaction, read_committed continues and the marker is accepted', () =>
  withTopic(async ({ client }) => {
    await produce(client, txnBatch(['a', 'b'], 1));
    await produce(client, testBatch(['plain']), { id: null });
    const topics = [{ name: 'topic', partitions: [{ partitionIndex: 0, offset: 2 }] }];
    await sendRequest(client, deleteRecordsRequest, deleteRecordsResponse, { topics, timeoutMs: 1000 });
    assert.equal(
      await latestOffset(client, READ_COMMITTED),
      2,
      'the last stable offset is not below the log start offset',
    );
    assert.equal(await writeMarker(client, 1, false), 'NONE');
    assert.deepEqual(consumedValues(await fetch(client, 'topic', 2, { isolationLevel: READ_COMMITTED })), [
      'plain',
    ]);
  }));

test('a topic with open transactions and pending verifications can be deleted', () =>
  withTopic(async ({ client, coordinator, cluster }) => {
    await produce(client, txnBatch(['a'], 1));
    let release = (_error: ErrorCode): void => {};
    coordinator.reply = () => new Promise((resolve) => (release = resolve));
    const waiting = produce(client, txnBatch(['b'], 2));
    while (coordinator.calls.length < 2) await cluster.sleep(1);
    const other = await cluster.connect();
    assert.equal(await deleteTopic(other, 'topic'), ErrorCode.NONE);
    await createTopic(other, 'topic');
    release(ErrorCode.NONE);
    assert.equal(await waiting, 'NOT_LEADER_OR_FOLLOWER');
    assert.equal(await writeMarker(other, 1, true), 'NONE', 'the new topic has no open transaction');
    assert.deepEqual(consumedValues(await fetch(other, 'topic', 0)), []);
  }));
