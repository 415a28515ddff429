import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StoredRecord } from '@moldau/client';
import { RetriableError } from '../api/connector.ts';
import { CommittedOffsets } from './committed-offsets.ts';
import { type OffsetsTopic, SourceOffsetStore } from './source-offsets.ts';

const FILE = { file: 'a' };
const at = (partition: number, offset: number) => ({ partition, offset }) as StoredRecord;

/** The session has committed `{ n: 2 }` at offset 10 of partition 0. A reader finds `stored` there. */
function setUp(stored: object) {
  const store = new SourceOffsetStore();
  const readTo = async () => store.apply(...store.entry('log', FILE, stored));
  const topic = { topic: 'offsets', reloads: 0, readToEnd: async () => {}, readTo };
  const committed = new CommittedOffsets({ store, topic } as unknown as OffsetsTopic, 'log');
  committed.add([[FILE, { n: 2 }]], [at(0, 10)]);
  return { topic, committed };
}

test('fails the verification if the topic has an earlier offset than the last commit', async () => {
  await assert.rejects(setUp({ n: 1 }).committed.verify(), RetriableError);
});

test('fails the verification if the topic was read again from its start', async () => {
  const { topic, committed } = setUp({ n: 2 });
  topic.reloads++;
  await assert.rejects(committed.verify(), RetriableError);
});

test('fails the verification if the open transaction has taken the place of the last commit', async () => {
  const { committed } = setUp({ n: 2 });
  await committed.verify([at(0, 11), at(1, 0)]);
  await assert.rejects(committed.verify([at(0, 10)]), RetriableError);
});

test('a transaction without offsets does not hide the loss of the previous one', async () => {
  const { committed } = setUp({ n: 1 });
  committed.add([], []);
  await assert.rejects(committed.verify(), RetriableError);
});

test('returns the offset of the last commit, and none after a tombstone', () => {
  const { committed } = setUp({ n: 1 });
  assert.deepEqual(committed.get(FILE), { n: 2 });
  committed.add([[FILE, null]], [at(0, 11)]);
  assert.equal(committed.get(FILE), undefined);
});
