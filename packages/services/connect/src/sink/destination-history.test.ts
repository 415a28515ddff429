import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LogReader } from '@moldau/client/service';
import { createOwnership, DestinationHistory } from './destination-history.ts';

/** An empty log of the topic `a`. */
const LOG: LogReader = {
  describe: async () => ({ topicId: 'a', leaderEpoch: 0, startOffset: 0, endOffset: 0 }),
  batchAt: async () => undefined,
  async *scan() {},
};

const check = (history: string, epoch: number | undefined) =>
  DestinationHistory.check({ position: 0, history }, LOG, epoch);

void test('a rewind is followed only if the cluster has taken over since the last record', async () => {
  await assert.rejects(check('5/a epochs=7/7', 7), /offsets 0 to 4.*"moldau takeover"/);
  for (const history of ['5/a epochs=6/6', '5/a epochs=7/6'])
    assert.equal((await check(history, 7)).generation, 1);
});

void test('a recreated topic, and a move from or to Apache Kafka, need no takeover', async () => {
  assert.equal((await check('5/b epochs=7/7', 7)).generation, 1);
  assert.equal((await check('5/a', 0)).generation, 1);
  assert.equal((await check('5/a epochs=7/7', undefined)).generation, 1);
});

void test('a new data directory gets a remedy if another cluster has taken over', async () => {
  await assert.rejects(check('5/b epochs=7/0', 0), /new data directory.*"moldau takeover"/);
});

void test('a claim changes only the owner, and only for a higher epoch', () => {
  const { claim } = createOwnership(LOG, 7);
  assert.equal(claim('5/a epochs=6/2'), '5/a epochs=7/2');
  assert.equal(claim(undefined), '0/ epochs=7/-1');
  assert.equal(claim('5/a epochs=7/2'), undefined);
  assert.throws(() => claim('5/a epochs=8/2'), /owner epoch 8/);
  assert.equal(createOwnership(LOG, 0).claim(undefined), undefined);
});

void test('a snapshot from before the topic was recreated needs a takeover', async () => {
  const history = '5/b 0 left=a/0/3 epochs=7/7';
  await assert.rejects(check(history, 7), /later topic.*"moldau takeover"/);
  assert.equal((await check(history, 8)).generation, 2);
});

void test('a sink gets returned records again after a reset of its offsets', async () => {
  const log = { ...LOG, describe: async () => ({ ...(await LOG.describe()), endOffset: 9 }) };
  const history = '9/a 1 1 moved=2/0/1/5/0 lost=0/5/0/5/77 epochs=7/7';
  for (const position of [9, 0])
    assert.equal((await DestinationHistory.check({ position, history }, log, 7)).hasMoved(3), position > 0);
});
