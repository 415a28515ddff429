// Tests batching, retries and cancellation of transaction markers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ErrorCode } from '@moldau/protocol';
import type {
  WriteTxnMarkersRequest,
  WriteTxnMarkersResponse,
} from '@moldau/protocol/messages/write-txn-markers';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import { type MarkerDelay, type MarkerLeader, MarkerSender } from './marker-sender.ts';
import {
  newTransaction,
  NO_PARTITIONS,
  type TransactionMetadata,
  withPartitions,
} from './transaction-metadata.ts';

interface SentRequest {
  readonly brokerId: number;
  readonly request: WriteTxnMarkersRequest;
  readonly respond: (
    getError?: (topic: string, partition: number, producerId: number) => ErrorCode,
  ) => Promise<void>;
  readonly fail: () => Promise<void>;
}

function start() {
  const clock = new SimulatedClock();
  const sent: SentRequest[] = [];
  const delays: MarkerDelay[] = [];
  const written: string[] = [];
  const leaders = new Map<string, MarkerLeader>();
  const setLeader = (topic: string, partition: number, brokerId: number | 'none' | 'gone'): void => {
    const leader: MarkerLeader =
      typeof brokerId === 'number' ? { kind: 'leader', brokerId } : { kind: brokerId };
    leaders.set(`${topic}-${partition}`, leader);
  };
  const sender = new MarkerSender({
    clock,
    random: new SeededRandom(1),
    findLeader: (topic, partition) => leaders.get(`${topic}-${partition}`) ?? { kind: 'leader', brokerId: 1 },
    writeTxnMarkers: (brokerId, request) =>
      new Promise<WriteTxnMarkersResponse>((resolve, reject) => {
        sent.push({
          brokerId,
          request,
          respond: async (getError = () => ErrorCode.NONE) => {
            resolve({
              markers: request.markers.map(({ producerId, topics }) => ({
                producerId,
                topics: topics.map(({ name, partitionIndexes }) => ({
                  name,
                  partitions: partitionIndexes.map((partitionIndex) => ({
                    partitionIndex,
                    errorCode: getError(name, partitionIndex, producerId),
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
    onDelay: (delay) => delays.push(delay),
  });
  const owner = {};
  const send = (
    id: string,
    producerId: number,
    partitions: readonly number[],
    markerOwner: object = owner,
  ): void =>
    sender.send({
      owner: markerOwner,
      transaction: preparedTransaction(id, producerId, partitions),
      coordinatorEpoch: 4,
      onWritten: () => written.push(id),
    });
  return { clock, sent, delays, written, setLeader, sender, owner, send };
}

const preparedTransaction = (
  transactionalId: string,
  producerId: number,
  partitions: readonly number[],
): TransactionMetadata => ({
  ...newTransaction(transactionalId, producerId, 1_000, 0),
  status: 'PrepareCommit',
  producerEpoch: 3,
  clientTransactionVersion: 2,
  partitions:
    partitions.length === 0 ? NO_PARTITIONS : withPartitions(NO_PARTITIONS, [{ name: 't', partitions }]),
});

const producersIn = ({ request }: SentRequest): number[] =>
  request.markers.map(({ producerId }) => producerId);

void test('sends markers to each partition leader and completes when all are written', async () => {
  const { sent, setLeader, send, written } = start();
  setLeader('t', 1, 2);
  send('x', 10, [0, 1, 2]);
  assert.deepEqual(
    sent.map(({ brokerId, request }) => [brokerId, request.markers]),
    [1, 2].map((brokerId) => [
      brokerId,
      [
        {
          producerId: 10,
          producerEpoch: 3,
          coordinatorEpoch: 4,
          transactionResult: true,
          transactionVersion: 2,
          topics: [{ name: 't', partitionIndexes: brokerId === 1 ? [0, 2] : [1] }],
        },
      ],
    ]),
  );
  await sent[0]!.respond();
  assert.deepEqual(written, []);
  await sent[1]!.respond();
  assert.deepEqual(written, ['x']);
});

void test('batches the markers of other transactions while a request is in flight', async () => {
  const { sent, send, written } = start();
  for (let i = 0; i < 1_000; i++) send(`x${i}`, i, [i]);
  assert.deepEqual(sent.map(producersIn), [[0]]);
  await sent[0]!.respond();
  assert.equal(sent.length, 2);
  assert.equal(producersIn(sent[1]!).length, 999);
  await sent[1]!.respond();
  assert.equal(written.length, 1_000);
});

void test('completes a transaction without partitions immediately', () => {
  const { sent, send, written } = start();
  send('x', 10, []);
  assert.deepEqual([sent.length, written], [0, ['x']]);
});

void test('retries only the failed partitions, at their current leader', async () => {
  const { sent, clock, setLeader, send, written } = start();
  send('x', 10, [0, 1]);
  await sent[0]!.respond((_topic, partition) =>
    partition === 0 ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.NONE,
  );
  assert.equal(sent.length, 1, 'the retry waits for the backoff');
  setLeader('t', 0, 3);
  clock.advance(100);
  assert.equal(sent.length, 2);
  assert.equal(sent[1]!.brokerId, 3);
  assert.deepEqual(sent[1]!.request.markers[0]!.topics, [{ name: 't', partitionIndexes: [0] }]);
  await sent[1]!.respond();
  assert.deepEqual(written, ['x']);
});

void test('never treats an error, a lost response or a missing leader as success', async () => {
  const { sent, clock, delays, setLeader, send, written } = start();
  setLeader('t', 1, 'none');
  send('x', 10, [0, 1]);
  const errors = [
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.KAFKA_STORAGE_ERROR,
    ErrorCode.TRANSACTION_COORDINATOR_FENCED,
    ErrorCode.UNKNOWN_SERVER_ERROR,
  ];
  for (let attempt = 0; attempt < 60; attempt++) {
    const request = sent[attempt];
    assert(request !== undefined);
    if (attempt % 7 === 6) await request.fail();
    else await request.respond(() => errors[attempt % 7]!);
    clock.advance(1_300);
  }
  assert.deepEqual(written, []);
  assert.equal(
    delays.some(({ partition, reason }) => partition === 1 && /no leader/.test(reason)),
    true,
  );
  assert.equal(
    delays.some(({ partition }) => partition === 0),
    true,
  );
  assert.equal(delays.length < 10, true, 'delays are reported periodically, not on every attempt');
  setLeader('t', 1, 1);
  clock.advance(1_300);
  for (let at = 60; at < sent.length; at++) await sent[at]!.respond();
  assert.deepEqual(written, ['x']);
});

void test('backs off exponentially up to one second', async () => {
  const { sent, clock, send } = start();
  send('x', 10, [0]);
  const times: number[] = [];
  let responseCount = 0;
  for (let ms = 0; ms < 20_000; ms += 5) {
    while (responseCount < sent.length) {
      times.push(clock.monotonic());
      await sent[responseCount++]!.respond(() => ErrorCode.NOT_LEADER_OR_FOLLOWER);
    }
    clock.advance(5);
  }
  const gaps = times.slice(1).map((time, at) => time - times[at]!);
  assert.equal(gaps[0]! <= 30, true);
  assert.equal(
    gaps.every((gap) => gap <= 1_250),
    true,
  );
  assert.equal(gaps.length < 40, true);
});

void test('needs no marker for a deleted partition or a superseded producer epoch', async () => {
  const { sent, clock, setLeader, send, written } = start();
  setLeader('t', 0, 'gone');
  send('x', 10, [0, 1, 2]);
  await sent[0]!.respond((_topic, partition) =>
    partition === 1 ? ErrorCode.INVALID_PRODUCER_EPOCH : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  );
  setLeader('t', 2, 'gone');
  clock.advance(100);
  assert.deepEqual(written, ['x']);
});

void test('retries partitions that are missing from the response', async () => {
  const { sent, clock, send, written } = start();
  send('x', 10, [0]);
  send('y', 11, [0]);
  const [first] = sent;
  assert(first !== undefined);
  first.request.markers.length = 0;
  await first.respond();
  clock.advance(100);
  await sent[1]!.respond();
  await sent[2]!.respond();
  assert.deepEqual(written.toSorted(), ['x', 'y']);
});

void test('cancels the markers of a former coordinator and ignores their responses', async () => {
  const { sent, clock, owner, send, sender, written } = start();
  send('x', 10, [0]);
  const next = {};
  send('x again', 10, [0], next);
  send('y', 11, [0]);
  sender.cancel(owner);
  await sent[0]!.respond();
  assert.deepEqual(written, []);
  clock.advance(10_000);
  assert.deepEqual(producersIn(sent[1]!), [10]);
  await sent[1]!.respond();
  assert.deepEqual(written, ['x again']);
  assert.equal(sender.pending, 0);
});

void test('never puts two transactions of one producer ID in the same request', async () => {
  const { sent, send, written } = start();
  send('other', 9, [0]);
  send('x', 10, [0]);
  send('x again', 10, [1], {});
  await sent[0]!.respond();
  assert.deepEqual(producersIn(sent[1]!), [10]);
  await sent[1]!.respond();
  await sent[2]!.respond();
  assert.deepEqual(written, ['other', 'x', 'x again']);
});

void test('sends nothing after close', async () => {
  const { sent, clock, send, sender, written } = start();
  send('x', 10, [0]);
  await sent[0]!.respond(() => ErrorCode.NOT_LEADER_OR_FOLLOWER);
  sender.close();
  clock.advance(10_000);
  send('y', 11, [0]);
  assert.equal(sent.length, 1);
  assert.deepEqual(written, []);
});
