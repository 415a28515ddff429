// Undeletes a purged topic from a point of the backup. If a transaction is open there, the point never learns
// how it ends, and its coordinator need not send the loaded partition a marker.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode, ZERO_UUID } from '@moldau/protocol';
import { txnOffsetCommitRequest, txnOffsetCommitResponse } from '@moldau/protocol/messages/txn-offset-commit';
import {
  findPartition,
  POINT_MS,
  put,
  readCommitted,
  simulateBackup,
} from '../../test-support/backup/backup-fixture.ts';
import { testBatch } from '../../test-support/batches.ts';
import { commitOffset, committedOffset, findCoordinator } from '../../test-support/requests/groups.ts';
import { errorCodesIn, sendRequest } from '../../test-support/requests/send-request.ts';
import { alterDeleted, createTopic, produce, purgeTopic } from '../../test-support/requests/topics.ts';
import {
  addOffsets,
  connectToTxnCoordinator,
  endTransaction,
  initProducerWithRetry,
  transactional,
} from '../../test-support/requests/transactions.ts';
import type { SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';

const TOPIC = 'clicks';
const GROUP = 'billing';
const config = ['offsets.topic.num.partitions=1', 'transaction.state.log.num.partitions=1'];
const UNDELETE_MS = 3000;

for (const outcome of ['commits', 'aborts'] as const)
  for (const time of ['before', 'after'] as const)
    for (const successor of [[], ['newer']])
      test(`aborts a transaction that is open in the backup and ${outcome} ${time} the undeletion, with ${successor.length} newer records`, () =>
        simulateBackup({ config }, async (fixture, client) => {
          const { primary } = fixture;
          await createTopic(client, TOPIC, 2);
          await (await begin(primary, 'finished')).end('commits');
          const open = await begin(primary, 'open');
          const openElsewhere = await begin(primary, 'open in partition 1', 1);
          await put(primary, TOPIC, 'plain');
          await primary.sleep(POINT_MS);
          await purgeTopic(client, TOPIC);
          for (const value of successor) {
            await createTopic(client, TOPIC, 2);
            await put(primary, TOPIC, value);
          }

          if (time === 'before') for (const each of [open, openElsewhere]) await each.end(outcome);
          assert.equal(await alterDeleted(client, 'undelete', TOPIC, ZERO_UUID), ErrorCode.NONE);
          await primary.sleep(UNDELETE_MS);
          const expected = ['finished', 'plain', ...successor];
          assert.deepEqual(await readValues(primary), expected);
          if (time === 'after') for (const each of [open, openElsewhere]) await each.end(outcome);

          await (await begin(primary, 'open', 0, 'again')).end('commits');
          await primary.sleep(POINT_MS);
          fixture.crash('powerCut');
          await primary.start();
          assert.deepEqual(await readValues(primary), [...expected, 'again']);
          assert.deepEqual(await fixture.restoreValues(TOPIC), [...expected, 'again']);
        }));

test('does not restore an offset whose transaction is open in the backup', () =>
  simulateBackup({ config }, async ({ primary }, client) => {
    await createTopic(client, TOPIC, 2);
    for (const value of ['a', 'b']) await put(primary, TOPIC, value);
    await findCoordinator(client, GROUP);
    await commitOffset(client, { groupId: GROUP, memberId: '', generationId: -1 }, TOPIC, 0, 1);
    const { producer, end } = await begin(primary, 'open');
    assert.equal(await addOffsets(client, producer, GROUP), 'NONE');
    const topics = [{ name: TOPIC, partitions: [{ partitionIndex: 0, committedOffset: 2 }] }];
    const request = { ...producer, groupId: GROUP, topics };
    const response = await sendRequest(client, txnOffsetCommitRequest, txnOffsetCommitResponse, request, 3);
    assert.deepEqual(errorCodesIn(response), [ErrorCode.NONE]);
    await primary.sleep(POINT_MS);
    await purgeTopic(client, TOPIC);
    await end('aborts');

    assert.equal(await alterDeleted(client, 'undelete', TOPIC, ZERO_UUID), ErrorCode.NONE);
    await primary.sleep(UNDELETE_MS);
    assert.equal((await committedOffset(client, GROUP, TOPIC, 0)).offset, 1);
  }));

test('does not bring back the records that were deleted from a batch', () =>
  simulateBackup({ config }, async ({ primary }, client) => {
    await createTopic(client, TOPIC, 2);
    await produce(client, TOPIC, testBatch(['deleted', 'kept']));
    await findPartition(primary, TOPIC).log.deleteBefore(1);
    await primary.sleep(POINT_MS);
    await purgeTopic(client, TOPIC);
    assert.equal(await alterDeleted(client, 'undelete', TOPIC, ZERO_UUID), ErrorCode.NONE);
    await primary.sleep(UNDELETE_MS);
    assert.deepEqual(await readValues(primary), ['kept']);
  }));

/** Starts a transaction with one record. */
async function begin(
  node: SimulatedCluster,
  transactionalId: string,
  partition = 0,
  value = transactionalId,
) {
  const client = await connectToTxnCoordinator(node, await node.connect(), transactionalId);
  const producer = await initProducerWithRetry(node, client, transactionalId);
  const batch = transactional([value], producer);
  assert.equal(
    (await produce(client, TOPIC, batch, { partition, transactionalId })).errorCode,
    ErrorCode.NONE,
  );
  const end = async (outcome: 'commits' | 'aborts'): Promise<void> => {
    assert.equal((await endTransaction(client, producer, outcome === 'commits')).error, 'NONE');
    await node.sleep(100);
  };
  return { producer, end };
}

/** Fails if an open transaction would block a `read_committed` consumer. */
async function readValues(node: SimulatedCluster): Promise<string[]> {
  const records = [...(await readCommitted(node, TOPIC, 0)), ...(await readCommitted(node, TOPIC, 1))];
  return records.map(({ value }) => value);
}
