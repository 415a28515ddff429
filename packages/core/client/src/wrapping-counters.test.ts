// Tests the counters that reach their limits in a client that runs for months.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_INT32 } from '@moldau/protocol';
import { endTxnRequest, endTxnResponse, newEndTxnResponse } from '@moldau/protocol/messages/end-txn';
import { newInitProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import { batchBaseSequence, batchProducerEpoch, batchProducerId } from '@moldau/protocol/records';
import { forEachSeed } from '../test-support/scripted/scripted-broker.ts';
import { INIT_PRODUCER_ID, ScriptedCluster } from '../test-support/scripted/scripted-cluster.ts';
import { nextCorrelationId } from './connection/kafka-connection.ts';
import { nextSessionEpoch } from './consumer/fetch/fetch-session.ts';
import type { ProducerBatch } from './producer/batch/producer-batch.ts';
import { PartitionQueue } from './producer/partition-queue.ts';
import { IdempotentIdentity, noIdentity } from './producer/producer-identity.ts';
import { createProducer } from './producer/producer.ts';
import { createTransactionalProducer } from './producer/transaction/transactional-producer.ts';

test('a correlation id wraps to 0', () => {
  assert.deepEqual([MAX_INT32 - 1, MAX_INT32].map(nextCorrelationId), [MAX_INT32, 0]);
});

test('a session epoch wraps to 1', () => {
  assert.deepEqual([MAX_INT32 - 1, MAX_INT32].map(nextSessionEpoch), [MAX_INT32, 1]);
});

test('a sequence number wraps in the middle of a batch', () => {
  const queue = new PartitionQueue('t', 0);
  const identity = { ...noIdentity(), sequenced: true, current: { producerId: 1, producerEpoch: 0 } };
  const sequences: number[] = [];
  for (const count of [MAX_INT32 - 1, 5, 1]) {
    const setSequence = (_: unknown, sequence: number): void => void sequences.push(sequence);
    const batch = { count, records: { end: 0 }, attempts: 0, setSequence } as unknown as ProducerBatch;
    queue.waiting.push(batch);
    queue.markInFlight(batch, identity);
  }
  assert.deepEqual(sequences, [0, MAX_INT32 - 1, 3]);
});

test('an idempotent producer gets a new id after its last epoch', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation);
    const [partition] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
    await cluster.listen();
    await using client = cluster.client();
    const identity = new IdempotentIdentity(client);
    const producer = createProducer(client, {}, identity);
    await producer.send('t', { value: 'a' });
    for (let epoch = 0; epoch < 32_767; epoch++) identity.renew(false);
    await producer.send('t', { value: 'b' });
    assert.deepEqual(identity.current, { producerId: 100, producerEpoch: 32_767 });
    identity.renew(false);
    await producer.send('t', { value: 'c' });
    assert.deepEqual(identity.current, { producerId: 101, producerEpoch: 0 });
    assert.deepEqual(partition!.values, ['a', 'b', 'c']);
  }));

test('a transactional producer uses the id that the coordinator returns after its last epoch', () =>
  forEachSeed(async (simulation) => {
    const cluster = new ScriptedCluster(simulation, { features: { 'transaction.version': 2 } });
    const [partition] = cluster.topic('t', [{ leader: 1, epoch: 0 }]);
    cluster
      .broker(1)
      .on(INIT_PRODUCER_ID, () => newInitProducerIdResponse({ producerId: 7, producerEpoch: 32_766 }))
      .on({ request: endTxnRequest, response: endTxnResponse }, ({ producerId, producerEpoch }) =>
        newEndTxnResponse({ producerId: 8, producerEpoch: producerId === 7 ? 0 : producerEpoch + 1 }),
      );
    await cluster.listen();
    await using client = cluster.client();
    const producer = createTransactionalProducer(client, { transactionalId: 'x' });
    for (const value of ['a', 'b', 'c'])
      await producer.transaction((tx) => tx.send('t', { value }), { retries: 0 });
    assert.deepEqual(
      partition!.batches.map((batch) =>
        [batchProducerId, batchProducerEpoch, batchBaseSequence].map((read) => read(batch, 0)),
      ),
      [
        [7, 32_766, 0],
        [8, 0, 0],
        [8, 1, 0],
      ],
    );
  }));
