// Tests batching and error translation of partition verification.
import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { test } from 'node:test';
import type {
  AddPartitionsToTxnRequest,
  AddPartitionsToTxnResponse,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { ErrorCode, errorName } from '@moldau/protocol';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { AddPartitionsToTxnManager } from './add-partitions-to-txn-manager.ts';

const LOCAL = 1;
const REMOTE = 2;

interface SentRequest {
  readonly brokerId: number;
  readonly request: AddPartitionsToTxnRequest;
  respond(
    getError?: (topic: string, partition: number) => ErrorCode,
    topLevelError?: ErrorCode,
  ): Promise<void>;
  fail(): Promise<void>;
}

function start(coordinator: number | null = REMOTE) {
  const clock = new SimulatedClock();
  const sent: SentRequest[] = [];
  const verifier = new AddPartitionsToTxnManager({
    clock,
    brokerId: LOCAL,
    findCoordinator: () => coordinator ?? undefined,
    addPartitionsToTxn: (brokerId, request) =>
      new Promise<AddPartitionsToTxnResponse>((resolve, reject) => {
        sent.push({
          brokerId,
          request,
          respond: async (getError = () => ErrorCode.NONE, topLevelError = ErrorCode.NONE) => {
            resolve({
              throttleTimeMs: 0,
              errorCode: topLevelError,
              resultsByTopicV3AndBelow: [],
              resultsByTransaction: request.transactions.map(({ transactionalId, topics }) => ({
                transactionalId,
                topicResults: topics.map(({ name, partitions }) => ({
                  name,
                  resultsByPartition: partitions.map((partitionIndex) => ({
                    partitionIndex,
                    partitionErrorCode: getError(name, partitionIndex),
                  })),
                })),
              })),
            });
            await setImmediate();
          },
          fail: async () => {
            reject(new Error('cut off'));
            await setImmediate();
          },
        });
      }),
  });
  const responses: string[] = [];
  const verify = (
    partition: number,
    mode: 'verify' | 'add' = 'verify',
    producerEpoch = 3,
    id = 'x',
  ): void => {
    void verifier
      .verifyOrAdd({ transactionalId: id, producerId: 7, producerEpoch, topic: 't', partition }, mode)
      .then((error) => responses.push(`${partition} ${errorName(error)}`));
  };
  return { clock, sent, responses, verify };
}

void test('batches calls for a remote broker while a request is in flight', async () => {
  const { sent, responses, verify } = start();
  for (const partition of [0, 1, 2]) verify(partition);
  verify(2);
  verify(3, 'verify', 3, 'y');
  verify(4, 'add');
  assert.equal(sent.length, 1);
  await sent[0]!.respond();
  assert.deepEqual(responses, ['0 NONE']);
  assert.deepEqual(
    sent[1]!.request.transactions.map(({ transactionalId, verifyOnly, topics }) => ({
      transactionalId,
      verifyOnly,
      partitions: topics[0]?.partitions,
    })),
    [
      { transactionalId: 'x', verifyOnly: true, partitions: [1, 2] },
      { transactionalId: 'y', verifyOnly: true, partitions: [3] },
      { transactionalId: 'x', verifyOnly: false, partitions: [4] },
    ],
  );
  await sent[1]!.respond((_topic, partition) =>
    partition === 2 ? ErrorCode.TRANSACTION_ABORTABLE : ErrorCode.NONE,
  );
  assert.deepEqual(responses.slice(1).toSorted(), [
    '1 NONE',
    '2 TRANSACTION_ABORTABLE',
    '2 TRANSACTION_ABORTABLE',
    '3 NONE',
    '4 NONE',
  ]);
});

void test('batches calls for the local broker per tick and does not wait for earlier responses', async () => {
  const { sent, responses, verify, clock } = start(LOCAL);
  for (const partition of [0, 1, 2]) verify(partition, 'add');
  assert.equal(sent.length, 0);
  clock.advance(0);
  assert.deepEqual(sent[0]!.request.transactions[0]!.topics, [{ name: 't', partitions: [0, 1, 2] }]);
  verify(3, 'add');
  clock.advance(0);
  assert.equal(sent.length, 2);
  await sent[1]!.respond();
  assert.deepEqual(responses, ['3 NONE']);
});

void test('distinguishes two producers with the same transactional ID', async () => {
  const { sent, responses, verify, clock } = start(LOCAL);
  verify(0, 'add', 3);
  verify(0, 'add', 4);
  clock.advance(0);
  const epochs = sent[0]!.request.transactions.map(({ producerEpoch }) => producerEpoch);
  assert.deepEqual(epochs, [3, 4]);
  let responseCount = 0;
  await sent[0]!.respond(() => (responseCount++ === 0 ? ErrorCode.PRODUCER_FENCED : ErrorCode.NONE));
  assert.deepEqual(responses, ['0 INVALID_PRODUCER_EPOCH', '0 NONE']);
});

for (const [error, verified, added] of [
  ['PRODUCER_FENCED', 'INVALID_PRODUCER_EPOCH', 'INVALID_PRODUCER_EPOCH'],
  ['INVALID_PRODUCER_ID_MAPPING', 'INVALID_PRODUCER_ID_MAPPING', 'INVALID_PRODUCER_ID_MAPPING'],
  ['CONCURRENT_TRANSACTIONS', 'NOT_ENOUGH_REPLICAS', 'CONCURRENT_TRANSACTIONS'],
  ['NOT_COORDINATOR', 'NOT_ENOUGH_REPLICAS', 'NOT_ENOUGH_REPLICAS'],
  ['COORDINATOR_LOAD_IN_PROGRESS', 'NOT_ENOUGH_REPLICAS', 'NOT_ENOUGH_REPLICAS'],
  ['COORDINATOR_NOT_AVAILABLE', 'NOT_ENOUGH_REPLICAS', 'NOT_ENOUGH_REPLICAS'],
] as const) {
  void test(`translates the coordinator error ${error} to ${verified} for verification`, async () => {
    const { sent, responses, verify } = start();
    verify(0, 'verify');
    verify(1, 'add');
    await sent[0]!.respond(() => ErrorCode[error]);
    await sent[1]!.respond(() => ErrorCode[error]);
    assert.deepEqual(responses, [`0 ${verified}`, `1 ${added}`]);
  });
}

void test('never reports success without a coordinator, a response or a matching result', async () => {
  const noCoordinator = start(null);
  noCoordinator.verify(0);
  await setImmediate();
  assert.deepEqual(noCoordinator.responses, ['0 NOT_ENOUGH_REPLICAS']);
  const { sent, responses, verify } = start();
  verify(0);
  verify(1);
  await sent[0]!.fail();
  assert.deepEqual(responses, ['0 NOT_ENOUGH_REPLICAS']);
  verify(2);
  sent[1]!.request.transactions.length = 0;
  await sent[1]!.respond();
  await sent[2]!.respond(() => ErrorCode.NONE, ErrorCode.CLUSTER_AUTHORIZATION_FAILED);
  assert.deepEqual(responses.slice(1), ['1 NOT_ENOUGH_REPLICAS', '2 CLUSTER_AUTHORIZATION_FAILED']);
});
