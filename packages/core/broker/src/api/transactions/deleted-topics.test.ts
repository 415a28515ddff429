// Deletes a topic while a transaction that wrote to it is ending. The transaction must complete, and
// producers must get responses.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { testBatch } from '../../../test-support/batches.ts';
import {
  createTopic,
  deleteTopic,
  fetch,
  produce,
  PRODUCE_BY_NAME,
  buildProduceRequest,
} from '../../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';
import {
  consumedValues,
  endTransaction,
  initProducerWithRetry,
  transactional,
  connectToTxnCoordinator,
  transactionState,
  type TestProducer,
} from '../../../test-support/requests/transactions.ts';

const READ_COMMITTED = 1;
const ROUNDS = 12;
const TIMEOUT_MS = 5_000;

async function write(client: SimulatedClient, topic: string, producer: TestProducer, value: string) {
  const { transactionalId } = producer;
  const message = { ...buildProduceRequest(topic, 0, transactional([value], producer)), transactionalId };
  const response = await client.request(produceRequest, produceResponse, message, PRODUCE_BY_NAME);
  assert.equal(response.responses[0]!.partitionResponses[0]!.errorCode, ErrorCode.NONE);
}

for (const seed of [1, 2, 3, 4]) {
  test(`a transaction completes while one of its topics is being deleted, seed ${seed}`, () =>
    simulate({ seed, config: ['transaction.state.log.num.partitions=1'] }, async (cluster) => {
      const random = cluster.random.fork();
      const client = await cluster.connect();
      const other = await cluster.connect();
      await createTopic(client, 'kept');
      await createTopic(client, 'deleted');
      const coordinator = await connectToTxnCoordinator(cluster, client, 'x');
      let producer = await initProducerWithRetry(cluster, coordinator, 'x');
      const values: string[] = [];
      // Keep a slow group commit in flight at all times, so that appends queue up.
      await createTopic(client, 'busy');
      cluster.disk.faults.slowDown(20);
      const rounds = { done: false };
      const busy = [1, 2, 3].map(async (writer) => {
        const connection = await cluster.connect();
        while (!rounds.done) {
          await produce(connection, 'busy', testBatch([`${writer}`]));
          await produce(connection, 'deleted', testBatch([`${writer}`]));
        }
      });
      for (let round = 0; round < ROUNDS; round++) {
        values.push(`round ${round}`);
        await write(client, 'deleted', producer, 'gone');
        await write(client, 'kept', producer, `round ${round}`);
        const deleted = cluster.sleep(random.integer(30)).then(() => deleteTopic(other, 'deleted'));
        await cluster.sleep(random.integer(30));
        const ended = await endTransaction(coordinator, producer, true);
        assert.equal(ended.error, 'NONE');
        assert.equal(await deleted, ErrorCode.NONE);
        const deadlineMs = cluster.scheduler.clock.monotonic() + TIMEOUT_MS;
        while ((await transactionState(coordinator, 'x')) !== 'CompleteCommit') {
          assert(
            cluster.scheduler.clock.monotonic() < deadlineMs,
            `round ${round}: the transaction did not complete`,
          );
          await cluster.sleep(10);
        }
        await createTopic(client, 'deleted');
        producer = ended.producer;
      }
      rounds.done = true;
      await Promise.all(busy);
      assert.deepEqual(
        consumedValues(await fetch(client, 'kept', 0, { isolationLevel: READ_COMMITTED })),
        values,
      );
    }));
}
