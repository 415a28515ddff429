import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode, errorName, ZERO_UUID } from '@moldau/protocol';
import { newOffsetFetchRequest } from '@moldau/protocol/messages/offset-fetch';
import { newTxnOffsetCommitRequest } from '@moldau/protocol/messages/txn-offset-commit';
import type { TransactionMarker } from '../../../partition/transaction-marker.ts';
import { CoordinatorAppendError } from '../../runtime/coordinator-error.ts';
import type { TransactionalProducer } from '../../runtime/coordinator-log.ts';
import { GroupCoordinatorFixture } from '../../../../test-support/coordinator/group/group-coordinator-fixture.ts';
import type { GroupCoordinatorConfig } from '../group-coordinator-config.ts';

const PARTITION = 0;
const ID = 'tx';

async function setUp(config: Partial<GroupCoordinatorConfig> = {}) {
  const fixture = await GroupCoordinatorFixture.start(config);
  const producer = await fixture.transactions.init(ID);
  const errors: string[] = [];
  const commit = (
    offset: number,
    apiVersion = 5,
    committer: TransactionalProducer = producer,
    transactionalId = ID,
  ): void => {
    const partition = {
      partitionIndex: 0,
      committedOffset: offset,
      committedLeaderEpoch: -1,
      committedMetadata: null,
    };
    const request = newTxnOffsetCommitRequest({
      ...committer,
      transactionalId,
      groupId: 'g',
      topics: [{ name: 'orders', topicId: new Uint8Array(16), partitions: [partition] }],
    });
    void fixture.coordinator.txnOffsetCommit(request, fixture.client(apiVersion)).then(({ topics }) => {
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
    const { groups } = await fixture.flushAndAwait(
      fixture.coordinator.offsetFetch(
        newOffsetFetchRequest({
          groups: [{ groupId: 'g', memberId: null, memberEpoch: -1, topics }],
          requireStable: true,
        }),
        fixture.client(9),
      ),
    );
    const partition = groups[0]?.topics[0]?.partitions[0];
    return `${errorName(partition?.errorCode ?? -1)} ${partition?.committedOffset}`;
  };
  /** Returns the errors received since the last call. */
  const takeErrors = async (): Promise<string[]> => {
    await fixture.tick();
    return errors.splice(0);
  };
  return { fixture, producer, commit, marker, fetch, takeErrors };
}

void test('responds to a commit and to a marker only once they are durable', async () => {
  const { fixture, commit, marker, fetch, takeErrors } = await setUp();
  commit(7);
  assert.deepEqual(await takeErrors(), []);
  fixture.log.flush();
  assert.deepEqual(await takeErrors(), ['NONE']);
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
  let ended: ErrorCode | undefined;
  void fixture.coordinator.completeTransaction(PARTITION, marker(true)).then((error) => (ended = error));
  await fixture.tick();
  assert.equal(ended, undefined);
  fixture.log.flush();
  await fixture.tick();
  assert.equal(ended, ErrorCode.NONE);
  assert.equal(await fetch(), 'NONE 7');
});

void test('a marker that is discarded leaves the offsets pending', async () => {
  const { fixture, commit, marker, fetch, takeErrors } = await setUp();
  commit(7);
  await takeErrors();
  fixture.log.flush();
  const ended = fixture.coordinator.completeTransaction(PARTITION, marker(true));
  await fixture.tick();
  fixture.log.discard();
  assert.equal(await ended, ErrorCode.NOT_LEADER_OR_FOLLOWER, 'the marker must be resent');
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
});

void test('offsets of an open transaction are still pending after a restart', async () => {
  const { fixture, commit, marker, fetch, takeErrors } = await setUp();
  commit(7);
  await takeErrors();
  fixture.log.flush();
  await fixture.restart();
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
  await fixture.flushAndAwait(fixture.coordinator.completeTransaction(PARTITION, marker(true)));
  assert.equal(await fetch(), 'NONE 7');
});

void test('verifies with the transaction coordinator before the first commit of each transaction', async () => {
  const { fixture, commit, takeErrors } = await setUp();
  const { verifications } = fixture.transactions;
  commit(1);
  await takeErrors();
  fixture.log.flush();
  commit(2);
  await takeErrors();
  fixture.log.flush();
  assert.deepEqual(verifications, ['add']);
  await fixture.transactions.end(ID, true);
  commit(3, 4);
  assert.deepEqual(await takeErrors(), ['NONE', 'TRANSACTION_ABORTABLE']);
  commit(3, 3);
  assert.deepEqual(
    await takeErrors(),
    ['INVALID_TXN_STATE'],
    'older clients get an error that they can handle',
  );
  assert.deepEqual(verifications, ['add', 'verify', 'verify']);
});

void test('a marker appended between verification and commit invalidates the verification', async () => {
  const { fixture, commit, marker, fetch, takeErrors } = await setUp();
  const verify = fixture.transactions.verifyOrAdd.bind(fixture.transactions);
  const modes: string[] = [];
  fixture.transactions.verifyOrAdd = async (partition, mode) => {
    modes.push(mode);
    const error = await verify(partition, mode);
    if (modes.length === 1)
      await fixture.flushAndAwait(fixture.coordinator.completeTransaction(PARTITION, marker(false)));
    return error;
  };
  commit(7);
  await takeErrors();
  await takeErrors();
  fixture.log.flush();
  assert.deepEqual(await takeErrors(), ['NONE']);
  assert.deepEqual(modes, ['add', 'add'], 'the verification is repeated');
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
});

void test('returns fencing errors for fenced producers and coordinators', async () => {
  const { fixture, commit, marker, takeErrors } = await setUp();
  fixture.log.appendError = new CoordinatorAppendError(ErrorCode.INVALID_PRODUCER_EPOCH, 'fenced');
  commit(1);
  assert.deepEqual(await takeErrors(), ['INVALID_PRODUCER_EPOCH']);
  fixture.log.appendError = new CoordinatorAppendError(ErrorCode.TRANSACTION_COORDINATOR_FENCED, 'fenced');
  assert.equal(
    await fixture.coordinator.completeTransaction(PARTITION, marker(true)),
    ErrorCode.TRANSACTION_COORDINATOR_FENCED,
  );
  fixture.log.appendError = new CoordinatorAppendError(ErrorCode.KAFKA_STORAGE_ERROR, 'full');
  commit(1);
  assert.deepEqual(await takeErrors(), ['COORDINATOR_NOT_AVAILABLE']);
});

void test('returns a retriable error to every version if the transaction coordinator is unreachable', async () => {
  const { fixture, commit, takeErrors } = await setUp();
  fixture.transactions.verifyOrAdd = () => Promise.resolve(ErrorCode.NOT_ENOUGH_REPLICAS);
  for (const version of [0, 1, 2, 3, 4, 5]) commit(1, version);
  assert.deepEqual((await takeErrors()).toSorted(), [
    ...Array<string>(4).fill('COORDINATOR_LOAD_IN_PROGRESS'),
    ...Array<string>(2).fill('COORDINATOR_NOT_AVAILABLE'),
  ]);
});

void test('a broker that is not the group coordinator does not request verification', async () => {
  const { fixture, commit, marker, takeErrors } = await setUp();
  fixture.coordinator.onResignation(PARTITION);
  commit(1);
  assert.deepEqual(await takeErrors(), ['NOT_COORDINATOR']);
  assert.deepEqual(fixture.transactions.verifications, []);
  assert.equal(
    await fixture.coordinator.completeTransaction(PARTITION, marker(true)),
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
  );
});

void test('an offset and its group do not expire while a transaction has a pending offset', async () => {
  const { fixture, commit, fetch, takeErrors } = await setUp();
  const { offsetsRetentionMs } = fixture.config;
  commit(1);
  await takeErrors();
  fixture.log.flush();
  await fixture.transactions.end(ID, true).then(() => fixture.tick());
  commit(2);
  await takeErrors();
  fixture.log.flush();
  await fixture.advance(2 * offsetsRetentionMs);
  assert.equal(await fetch(), 'UNSTABLE_OFFSET_COMMIT -1');
  await fixture.transactions.end(ID, false);
  assert.equal(await fetch(), 'NONE 1', 'the abort leaves the previous offset');
  await fixture.advance(2 * fixture.config.offsetsRetentionCheckIntervalMs);
  assert.equal(await fetch(), 'NONE -1', 'the previous offset expires after the abort');
});

void test('at the memory limit, only one transaction at a time can update an existing offset', async () => {
  const { fixture, producer, commit, marker, takeErrors } = await setUp({ maxStoredBytes: 1_000 });
  const commits = async (committer: TransactionalProducer, transactionalId: string): Promise<string[]> => {
    commit(7, 5, committer, transactionalId);
    await fixture.classicEnv().waitUntilIdle();
    return takeErrors();
  };
  assert.deepEqual(await commits(producer, ID), ['NONE']);
  await fixture.flushAndAwait(fixture.coordinator.completeTransaction(PARTITION, marker(true)));
  const [second, third] = [
    await fixture.transactions.init('second'),
    await fixture.transactions.init('third'),
  ];
  assert.deepEqual(await commits(second, 'second'), ['NONE']);
  assert.deepEqual(await commits(second, 'second'), ['NONE']);
  assert.deepEqual(await commits(third, 'third'), ['POLICY_VIOLATION']);
});
