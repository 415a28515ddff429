import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import { newOffsetFetchRequest } from '@moldau/protocol/generated/offset-fetch.ts';
import { newTxnOffsetCommitRequest } from '@moldau/protocol/generated/txn-offset-commit.ts';
import { ZERO_UUID } from '@moldau/protocol/uuid.ts';
import type { TransactionMarker } from '../../partition/transaction-marker.ts';
import { CoordinatorAppendError } from '../coordinator-error.ts';
import type { TransactionalProducer } from '../coordinator-log.ts';
import { CoordinatorWorld } from './coordinator-world.ts';
import type { GroupSettings } from './group-settings.ts';

const PARTITION = 0;
const ID = 'tx';

async function begin(settings: Partial<GroupSettings> = {}) {
  const world = await CoordinatorWorld.start(settings);
  const producer = await world.transactions.init(ID);
  const errors: string[] = [];
  const commit = (
    offset: number,
    apiVersion = 5,
    by: TransactionalProducer = producer,
    transactionalId = ID,
  ): void => {
    const partition = {
      partitionIndex: 0,
      committedOffset: offset,
      committedLeaderEpoch: -1,
      committedMetadata: null,
    };
    const request = newTxnOffsetCommitRequest({
      ...by,
      transactionalId,
      groupId: 'g',
      topics: [{ name: 'orders', topicId: new Uint8Array(16), partitions: [partition] }],
    });
    void world.coordinator.txnOffsetCommit(request, world.client(apiVersion)).then(({ topics }) => {
      errors.push(errorName(topics[0]?.partitions[0]?.errorCode ?? -1));
    });
  };
  const marker = (committed: boolean): TransactionMarker => ({
    ...producer,
    coordinatorEpoch: 0,
    committed,
    transactionVersion: 1,
  });
  const fetch = async (): Promise<string> => {
    const topics = [{ name: 'orders', topicId: ZERO_UUID, partitionIndexes: [0] }];
    const { groups } = await world.durably(
      world.coordinator.offsetFetch(
        newOffsetFetchRequest({
          groups: [{ groupId: 'g', memberId: null, memberEpoch: -1, topics }],
          requireStable: true,
        }),
        world.client(9),
      ),
    );
    const partition = groups[0]?.topics[0]?.partitions[0];
    return `${errorName(partition?.errorCode ?? -1)} ${partition?.committedOffset}`;
  };
  /** Returns the errors received since the last call. */
  const seen = async (): Promise<string[]> => {
    await world.settle();
    return errors.splice(0);
  };
  return { world, producer, commit, marker, fetch, seen };
}

void test('responds to a commit and to a marker only once they are durable', async () => {
  const { world, commit, marker, fetch, seen } = await begin();
  commit(7);
  assert.deepEqual(await seen(), []);
  world.log.settle();
  assert.deepEqual(await seen(), ['NONE']);
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
  let ended: ErrorCode | undefined;
  void world.coordinator.completeTransaction(PARTITION, marker(true)).then((error) => (ended = error));
  await world.settle();
  assert.equal(ended, undefined);
  world.log.settle();
  await world.settle();
  assert.equal(ended, ErrorCode.NONE);
  assert.equal(await fetch(), 'NONE 7');
});

void test('a marker that is discarded leaves the offsets pending', async () => {
  const { world, commit, marker, fetch, seen } = await begin();
  commit(7);
  await seen();
  world.log.settle();
  const ended = world.coordinator.completeTransaction(PARTITION, marker(true));
  await world.settle();
  world.log.discard();
  assert.equal(await ended, ErrorCode.NOT_LEADER_OR_FOLLOWER, 'the marker must be resent');
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
});

void test('offsets of an open transaction are still pending after a restart', async () => {
  const { world, commit, marker, fetch, seen } = await begin();
  commit(7);
  await seen();
  world.log.settle();
  await world.restart();
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
  await world.durably(world.coordinator.completeTransaction(PARTITION, marker(true)));
  assert.equal(await fetch(), 'NONE 7');
});

void test('verifies with the transaction coordinator before the first commit of each transaction', async () => {
  const { world, commit, seen } = await begin();
  const { asked } = world.transactions;
  commit(1);
  await seen();
  world.log.settle();
  commit(2);
  await seen();
  world.log.settle();
  assert.deepEqual(asked, ['add']);
  await world.transactions.end(ID, true);
  commit(3, 4);
  assert.deepEqual(await seen(), ['NONE', 'TRANSACTION_ABORTABLE']);
  commit(3, 3);
  assert.deepEqual(await seen(), ['INVALID_TXN_STATE'], 'older clients get an error that they can handle');
  assert.deepEqual(asked, ['add', 'verify', 'verify']);
});

void test('a marker appended between verification and commit invalidates the verification', async () => {
  const { world, commit, marker, fetch, seen } = await begin();
  const ask = world.transactions.ask.bind(world.transactions);
  const modes: string[] = [];
  world.transactions.ask = async (partition, mode) => {
    modes.push(mode);
    const error = await ask(partition, mode);
    if (modes.length === 1)
      await world.durably(world.coordinator.completeTransaction(PARTITION, marker(false)));
    return error;
  };
  commit(7);
  await seen();
  await seen();
  world.log.settle();
  assert.deepEqual(await seen(), ['NONE']);
  assert.deepEqual(modes, ['add', 'add'], 'the verification is repeated');
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
});

void test('returns fencing errors for fenced producers and coordinators', async () => {
  const { world, commit, marker, seen } = await begin();
  world.log.refusal = new CoordinatorAppendError(ErrorCode.INVALID_PRODUCER_EPOCH, 'fenced');
  commit(1);
  assert.deepEqual(await seen(), ['INVALID_PRODUCER_EPOCH']);
  world.log.refusal = new CoordinatorAppendError(ErrorCode.TRANSACTION_COORDINATOR_FENCED, 'fenced');
  assert.equal(
    await world.coordinator.completeTransaction(PARTITION, marker(true)),
    ErrorCode.TRANSACTION_COORDINATOR_FENCED,
  );
  world.log.refusal = new CoordinatorAppendError(ErrorCode.KAFKA_STORAGE_ERROR, 'full');
  commit(1);
  assert.deepEqual(await seen(), ['COORDINATOR_NOT_AVAILABLE']);
});

void test('returns a retriable error to every version if the transaction coordinator is unreachable', async () => {
  const { world, commit, seen } = await begin();
  world.transactions.ask = () => Promise.resolve(ErrorCode.NOT_ENOUGH_REPLICAS);
  for (const version of [0, 1, 2, 3, 4, 5]) commit(1, version);
  assert.deepEqual((await seen()).toSorted(), [
    ...Array<string>(4).fill('COORDINATOR_LOAD_IN_PROGRESS'),
    ...Array<string>(2).fill('COORDINATOR_NOT_AVAILABLE'),
  ]);
});

void test('a broker that is not the group coordinator does not request verification', async () => {
  const { world, commit, marker, seen } = await begin();
  world.coordinator.onResigned(PARTITION);
  commit(1);
  assert.deepEqual(await seen(), ['NOT_COORDINATOR']);
  assert.deepEqual(world.transactions.asked, []);
  assert.equal(
    await world.coordinator.completeTransaction(PARTITION, marker(true)),
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
  );
});

void test('an offset and its group do not expire while a transaction has a pending offset', async () => {
  const { world, commit, fetch, seen } = await begin();
  const { offsetsRetentionMs } = world.settings;
  commit(1);
  await seen();
  world.log.settle();
  await world.transactions.end(ID, true).then(() => world.settle());
  commit(2);
  await seen();
  world.log.settle();
  await world.advance(2 * offsetsRetentionMs);
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
  await world.transactions.end(ID, false);
  assert.equal(await fetch(), 'NONE 1', 'the abort leaves the previous offset');
  await world.advance(2 * world.settings.offsetsRetentionCheckIntervalMs);
  assert.equal(await fetch(), 'NONE -1', 'the previous offset expires after the abort');
});

void test('at the memory limit, only one transaction at a time can update an existing offset', async () => {
  const { world, producer, commit, marker, seen } = await begin({ maxStoredBytes: 1_000 });
  const commits = async (by: TransactionalProducer, transactionalId: string): Promise<string[]> => {
    commit(7, 5, by, transactionalId);
    await world.stage().quiet();
    return seen();
  };
  assert.deepEqual(await commits(producer, ID), ['NONE']);
  await world.durably(world.coordinator.completeTransaction(PARTITION, marker(true)));
  const [second, third] = [await world.transactions.init('second'), await world.transactions.init('third')];
  assert.deepEqual(await commits(second, 'second'), ['NONE']);
  assert.deepEqual(await commits(second, 'second'), ['NONE']);
  assert.deepEqual(await commits(third, 'third'), ['POLICY_VIOLATION']);
});
