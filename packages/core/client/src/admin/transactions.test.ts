import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  describeProducersRequest,
  describeProducersResponse,
  newDescribeProducersResponse,
} from '@moldau/protocol/messages/describe-producers';
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
  newDescribeTransactionsResponse,
} from '@moldau/protocol/messages/describe-transactions';
import {
  listTransactionsRequest,
  listTransactionsResponse,
  newListTransactionsResponse,
} from '@moldau/protocol/messages/list-transactions';
import { forEachSeed, type Simulation } from '../../test-support/scripted/scripted-broker.ts';
import { ScriptedCluster } from '../../test-support/scripted/scripted-cluster.ts';
import { AdminContext } from './core/admin-context.ts';
import { findHanging } from './transactions.ts';

/** Runs `findHanging` against one old open transaction, and returns the producer IDs that it reports. */
async function findHangingIds(
  simulation: Simulation,
  { producersError = 0, transactionsError = 0 }: { producersError?: number; transactionsError?: number },
): Promise<number[]> {
  const cluster = new ScriptedCluster(simulation);
  cluster.topic('t', [{ leader: 1, epoch: 0 }]);
  const producer = { producerId: 7, producerEpoch: 0 };
  const transaction = { ...producer, transactionalId: 'tx', transactionState: 'Ongoing' };
  const activeProducers = [
    { ...producer, lastSequence: 0, lastTimestamp: -1, coordinatorEpoch: 0, currentTxnStartOffset: 0 },
  ];
  const partitions = [{ partitionIndex: 0, errorCode: producersError, errorMessage: null, activeProducers }];
  const described = {
    ...transaction,
    errorCode: transactionsError,
    transactionTimeoutMs: 1_000,
    transactionStartTimeMs: 0,
    topics: [{ topic: 't', partitions: [0] }],
  };
  cluster
    .broker(1)
    .on({ request: describeProducersRequest, response: describeProducersResponse }, () =>
      newDescribeProducersResponse({ topics: [{ name: 't', partitions }] }),
    )
    .on({ request: listTransactionsRequest, response: listTransactionsResponse }, () =>
      newListTransactionsResponse({ transactionStates: [transaction] }),
    )
    .on({ request: describeTransactionsRequest, response: describeTransactionsResponse }, () =>
      newDescribeTransactionsResponse({ transactionStates: [described] }),
    );
  await cluster.listen();
  const client = cluster.client();
  try {
    const hanging = await findHanging(new AdminContext(client), { olderThan: 0 });
    return hanging.map(({ producerId }) => producerId);
  } finally {
    await client.close();
  }
}

test('findHanging omits a transaction that its coordinator tracks', () =>
  forEachSeed(async (simulation) => assert.deepEqual(await findHangingIds(simulation, {}), [])));

test('findHanging reports a transaction whose transactional ID has expired', () =>
  forEachSeed(async (simulation) => {
    const transactionsError = ErrorCode.TRANSACTIONAL_ID_NOT_FOUND;
    assert.deepEqual(await findHangingIds(simulation, { transactionsError }), [7]);
  }));

test('findHanging throws if a transaction cannot be described', () =>
  forEachSeed((simulation) =>
    assert.rejects(
      findHangingIds(simulation, { transactionsError: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED }),
      { code: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED' },
    ),
  ));

test('findHanging skips a deleted partition', () =>
  forEachSeed(async (simulation) => {
    const producersError = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
    assert.deepEqual(await findHangingIds(simulation, { producersError }), []);
  }));

test('findHanging throws if the producers of a partition cannot be described', () =>
  forEachSeed((simulation) =>
    assert.rejects(findHangingIds(simulation, { producersError: ErrorCode.TOPIC_AUTHORIZATION_FAILED }), {
      code: 'TOPIC_AUTHORIZATION_FAILED',
    }),
  ));
