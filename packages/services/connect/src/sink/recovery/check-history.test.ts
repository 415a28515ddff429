import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findRecordId, listUndelivered, type SinkLog } from '@moldau/client/service';
import { checkHistory, createOwnership, loadMigration, readHistory } from './check-history.ts';

/** An empty log of the topic `a`. */
const LOG: SinkLog = {
  describe: async () => ({ topicId: 'a', leaderEpoch: 0, startOffset: 0, endOffset: 0 }),
  batchAt: async () => undefined,
  async *scan() {},
  listMerges: async () => [],
};

/** Returns the history of a destination that has five records of a topic. */
const text = (topicId: string, epochs?: string): string =>
  `v1${epochs === undefined ? '' : ` epochs=${epochs}`} topic=5/${topicId} has=0/0 branch=0/0//0`;

const check = async (history: string, epoch: number | undefined) =>
  (await checkHistory({ position: 0, history }, LOG, epoch)).change;

void test('a rewind is followed only if the cluster has taken over since the last record', async () => {
  await assert.rejects(check(text('a', '7/7'), 7), /from offset 0 on.*"moldau takeover"/);
  for (const epochs of ['6/6', '7/6']) assert.equal(await check(text('a', epochs), 7), 'rewound');
});

void test('a recreated topic, and a move from or to Apache Kafka, need no takeover', async () => {
  assert.equal(await check(text('b', '7/7'), 7), 'recreated');
  assert.equal(await check(text('a'), 0), 'rewound');
  assert.equal(await check(text('a', '7/7'), undefined), 'rewound');
});

void test('a new data directory gets a remedy if another cluster has taken over', async () => {
  await assert.rejects(check(text('b', '7/0'), 0), /new data directory.*"moldau takeover"/);
});

void test('a claim changes only the owner, and only for a higher epoch', () => {
  const { claim } = createOwnership(LOG, 7);
  assert.equal(claim(text('a', '6/2')), text('a', '7/2'));
  assert.equal(claim(undefined), 'v1 epochs=7/-1 topic=0/ has=0/0 branch=0/0//0');
  assert.equal(claim(text('a', '7/2')), undefined);
  assert.throws(() => claim(text('a', '8/2')), /owner epoch 8/);
  assert.equal(createOwnership(LOG, 0).claim(undefined), undefined);
});

void test('a snapshot from before the topic was recreated needs a takeover', async () => {
  const history = 'v1 epochs=7/7 topic=3/a has=0/0 branch=0/0/3/0 topic=5/b has=0/0 branch=1/0//0';
  await assert.rejects(check(history, 7), /later topic.*"moldau takeover"/);
  assert.equal(await check(history, 8), 'reverted');
});

void test('a history of a newer format fails the task, and is not claimed', async () => {
  const failure = { name: 'ConnectorFailure', message: /does not have the format v1. Nothing was changed/ };
  await assert.rejects(check('v2 topic=5/a', 8), failure);
  assert.throws(() => createOwnership(LOG, 8).claim('v2 topic=5/a'), failure);
});

void test('a history of an earlier format keeps its owner, and is claimed in the current one', async () => {
  const history = '5/a epochs=7/7';
  await assert.rejects(check(history, 7), /from offset 0 on.*"moldau takeover"/);
  assert.equal(await check(history, 8), 'rewound');
  const migrate = await loadMigration(history);
  assert.equal(createOwnership(LOG, 8, migrate).claim(history), text('a', '8/7'));
  assert.equal(createOwnership(LOG, 7, migrate).claim(history), undefined);
  assert.throws(() => createOwnership(LOG, 6, migrate).claim(history), /owner epoch 7/);
  await assert.rejects(check('5/a x', 8), { name: 'ConnectorFailure', message: /"5\/a x" is invalid/ });
});

void test('records keep the ids that an earlier release has given them', async () => {
  const undeleted = await readHistory(
    '13/a 0 9 moved=1/1/10/12/10 lost=0/0/0/9/2368735889 reset=2 epochs=0/0',
  );
  assert.deepEqual(
    [7, 9, 10, 11, 12].map((offset) => String(findRecordId(undeleted, offset))),
    ['7', '2000000000000009', '1000000000000000', '1000000000000001', '2000000000000012'],
  );
});

void test('follows the undeletion of a topic that an earlier release has left', async () => {
  const history = '2/b 0 left=a/0/9/0/9/0/9 lost=0/9/0/9/2368735889 has=0/0/0/2 epochs=0/0';
  const merge = {
    partition: 0,
    topicId: 'a',
    successorId: 'b',
    recordsEnd: 10,
    start: 10,
    end: 12,
    shift: 10,
  };
  const describe = async () => ({ ...(await LOG.describe()), endOffset: 13 });
  const log = { ...LOG, describe, listMerges: async () => [merge] };
  const checked = await checkHistory({ position: 2, history }, log, 0);
  assert.equal(checked.history.repeated, undefined);
  assert.deepEqual(listUndelivered(checked.history, { start: 0, end: 13 }), [
    { start: 9, end: 10 },
    { start: 12, end: 13 },
  ]);
});
