// End-to-end transaction tests on a simulated broker.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorName } from '@moldau/protocol';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import {
  createTopic,
  fetch,
  findLeaderIndex,
  PRODUCE_BY_NAME,
  buildProduceRequest,
} from '../../../test-support/requests/topics.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import {
  addPartitions,
  consumedValues,
  endTransaction,
  initProducerWithRetry,
  initProducer,
  transactional,
  connectToTxnCoordinator,
  transactionState,
  type TestProducer,
} from '../../../test-support/requests/transactions.ts';

const READ_COMMITTED = 1;
const CONFIG = ['transaction.state.log.num.partitions=4'];

/** Produces a transactional batch and returns the error name. */
async function write(
  client: SimulatedClient,
  producer: TestProducer,
  values: readonly string[],
  { partition = 0, sequence = 0, version = PRODUCE_BY_NAME } = {},
): Promise<string> {
  const message = {
    ...buildProduceRequest('t', partition, transactional(values, producer, sequence)),
    transactionalId: producer.transactionalId,
  };
  const response = await client.request(produceRequest, produceResponse, message, version);
  return errorName(response.responses[0]!.partitionResponses[0]!.errorCode);
}

const committed = async (client: SimulatedClient, partition = 0): Promise<string[]> => {
  const data = await fetch(client, 't', 0, { partition, isolationLevel: READ_COMMITTED });
  return consumedValues(data);
};

/** Waits until the transaction has left its Prepare state, and returns the new state. */
async function waitForCompletion(
  cluster: SimulatedCluster,
  coordinator: SimulatedClient,
  id: string,
): Promise<string> {
  for (;;) {
    const state = await transactionState(coordinator, id);
    if (!state.startsWith('Prepare') && state !== 'COORDINATOR_LOAD_IN_PROGRESS') return state;
    await cluster.sleep(10);
  }
}

void test('read_committed returns committed records and skips aborted ones', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't');
    const coordinator = await connectToTxnCoordinator(cluster, client, 'x');
    const first = await initProducerWithRetry(cluster, coordinator, 'x');
    assert.equal(first.producerEpoch, 0);
    assert.equal(await write(client, first, ['a', 'b']), 'NONE');
    assert.equal(await transactionState(coordinator, 'x'), 'Ongoing');
    assert.deepEqual(await committed(client), []);
    const ended = await endTransaction(coordinator, first, true);
    assert.equal(ended.error, 'NONE');
    assert.equal(ended.producer.producerEpoch, 1, 'the epoch is bumped');
    assert.equal(await waitForCompletion(cluster, coordinator, 'x'), 'CompleteCommit');
    assert.deepEqual(await committed(client), ['a', 'b']);
    assert.equal(await write(client, first, ['late'], { sequence: 2 }), 'INVALID_PRODUCER_EPOCH');

    assert.equal(await write(client, ended.producer, ['c']), 'NONE');
    await endTransaction(coordinator, ended.producer, false);
    assert.equal(await waitForCompletion(cluster, coordinator, 'x'), 'CompleteAbort');
    assert.deepEqual(await committed(client), ['a', 'b']);
    assert.deepEqual(consumedValues(await fetch(client, 't', 0)), ['a', 'b', 'c'], 'read_uncommitted');
  }));

void test('older clients add partitions explicitly and keep their epoch', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't', 2);
    const coordinator = await connectToTxnCoordinator(cluster, client, 'x');
    const producer = await initProducerWithRetry(cluster, coordinator, 'x', { version: 4 });
    assert.notEqual(await write(client, producer, ['unannounced'], { version: 11 }), 'NONE');
    assert.equal(await addPartitions(coordinator, producer, 't', [0, 1]), 'NONE');
    assert.equal(await addPartitions(coordinator, producer, 'missing', [0]), 'UNKNOWN_TOPIC_OR_PARTITION');
    assert.equal(await write(client, producer, ['a'], { version: 11 }), 'NONE');
    assert.equal(await write(client, producer, ['b'], { version: 11, partition: 1 }), 'NONE');
    assert.equal((await endTransaction(coordinator, producer, true, 4)).error, 'NONE');
    assert.equal(await waitForCompletion(cluster, coordinator, 'x'), 'CompleteCommit');
    assert.deepEqual([await committed(client), await committed(client, 1)], [['a'], ['b']]);
    assert.equal(
      (await endTransaction(coordinator, producer, true, 4)).error,
      'NONE',
      'a repeated commit succeeds',
    );
    assert.equal((await endTransaction(coordinator, producer, false, 4)).error, 'INVALID_TXN_STATE');
  }));

void test('InitProducerId fences the previous producer and aborts its open transaction', () =>
  simulate({ config: CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 't');
    const coordinator = await connectToTxnCoordinator(cluster, client, 'x');
    const old = await initProducerWithRetry(cluster, coordinator, 'x');
    assert.equal(await write(client, old, ['old']), 'NONE');
    // No CONCURRENT_TRANSACTIONS: the request waits until the open transaction is aborted.
    const { error, producer: next } = await initProducer(coordinator, 'x');
    assert.equal(error, 'NONE');
    assert.equal(next.producerId, old.producerId);
    assert.equal(next.producerEpoch, 2);
    assert.equal((await endTransaction(coordinator, old, true)).error, 'PRODUCER_FENCED');
    assert.equal(await write(client, old, ['zombie'], { sequence: 1 }), 'INVALID_PRODUCER_EPOCH');
    assert.equal(await write(client, next, ['new']), 'NONE');
    await endTransaction(coordinator, next, true);
    await waitForCompletion(cluster, coordinator, 'x');
    assert.deepEqual(await committed(client), ['new']);
  }));

void test('a transaction that times out is aborted and its producer is fenced', () =>
  simulate(
    { config: [...CONFIG, 'transaction.abort.timed.out.transaction.cleanup.interval.ms=1000'] },
    async (cluster) => {
      const client = await cluster.connect();
      await createTopic(client, 't');
      const coordinator = await connectToTxnCoordinator(cluster, client, 'x');
      const producer = await initProducerWithRetry(cluster, coordinator, 'x', { timeoutMs: 5_000 });
      assert.equal(await write(client, producer, ['a']), 'NONE');
      await cluster.sleep(4_000);
      assert.equal(await transactionState(coordinator, 'x'), 'Ongoing');
      await cluster.sleep(2_500);
      assert.equal(await waitForCompletion(cluster, coordinator, 'x'), 'CompleteAbort');
      assert.equal((await endTransaction(coordinator, producer, true)).error, 'INVALID_TXN_STATE');
      assert.equal(await write(client, producer, ['late'], { sequence: 1 }), 'INVALID_PRODUCER_EPOCH');
    },
  ));

for (const failure of ['processCrash', 'powerCut'] as const) {
  void test(`a commit decision survives ${failure} and is completed after the restart`, () =>
    simulate({ config: CONFIG, brokers: 3 }, async (cluster) => {
      const client = await cluster.connect();
      await createTopic(client, 't', 6, {}, 3);
      const coordinator = await connectToTxnCoordinator(cluster, client, 'x');
      const producer = await initProducerWithRetry(cluster, coordinator, 'x');
      for (let partition = 0; partition < 6; partition++) {
        const leader = await cluster.connect(await findLeaderIndex(cluster, client, 't', partition));
        assert.equal(await write(leader, producer, [`p${partition}`], { partition }), 'NONE');
      }
      const { error } = await endTransaction(coordinator, producer, true);
      assert.equal(error, 'NONE');
      cluster[failure]();
      await cluster.start();
      const reconnected = await cluster.connect();
      const next = await connectToTxnCoordinator(cluster, reconnected, 'x');
      assert.equal(await waitForCompletion(cluster, next, 'x'), 'CompleteCommit');
      for (let partition = 0; partition < 6; partition++) {
        const leader = await cluster.connect(await findLeaderIndex(cluster, reconnected, 't', partition));
        assert.deepEqual(await committed(leader, partition), [`p${partition}`]);
      }
    }));
}
