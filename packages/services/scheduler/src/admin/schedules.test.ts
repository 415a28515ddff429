import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { uuidToString } from '@moldau/protocol';
import { MemoryCluster, TARGET, TOPIC } from '../../test-support/memory-cluster.ts';
import { type Checkpoint, writeCheckpoint } from '../log/checkpoint.ts';
import { END_OF_TIME } from '../log/schedule-window.ts';
import { cancelSchedule, deliverNow, describeScheduledTopics, listSchedules } from './schedules.ts';

const HOUR = 3_600_000;
const CALL = { signal: new AbortController().signal, timeout: 1000 };
const FAILED = { headers: [{ key: 'moldau.schedule.error', value: Buffer.from('too large') }] };

const list = (cluster: MemoryCluster, limit = 10) =>
  cluster.run(listSchedules(cluster.kafka, TARGET, limit, CALL));
const listIds = async (cluster: MemoryCluster, limit?: number) =>
  (await list(cluster, limit)).map(({ id }) => id).join();

function report(cluster: MemoryCluster, fields: Partial<Checkpoint>): Promise<void> {
  const floor = { point: { dueMs: 5, offset: 0 }, endOffset: 1 };
  const topicId = uuidToString(cluster.topicId!);
  const checkpoint = { topicId, floor, pending: 2, isExact: false, failed: 1, problem: null, ...fields };
  return writeCheckpoint(cluster.kafka, TOPIC, checkpoint, cluster.signal);
}

test("describes a topic from its scheduler's checkpoint", async (t) => {
  const cluster = new MemoryCluster();
  const describe = async () => (await describeScheduledTopics(cluster.kafka, CALL))[0];
  const unknown = {
    pending: null,
    isExact: true,
    failed: null,
    nextDueMs: null,
    state: 'starting',
    reason: null,
  };
  await report(cluster, { topicId: 'an earlier topic' });
  assert.deepEqual(await describe(), { topic: TARGET, ...unknown });
  await report(cluster, {});
  const known = { pending: 2, isExact: false, failed: 1, nextDueMs: 5, state: 'running', reason: null };
  assert.deepEqual(await describeScheduledTopics(cluster.kafka, CALL), [{ topic: TARGET, ...known }]);
  await report(cluster, { problem: 'denied', floor: { point: END_OF_TIME, endOffset: 0 } });
  assert.partialDeepStrictEqual(await describe(), { state: 'stalled', reason: 'denied', nextDueMs: null });
  let code: KafkaError['code'] = 'GROUP_AUTHORIZATION_FAILED';
  t.mock.method(cluster.kafka.admin.groups, 'committed', () => Promise.reject(new KafkaError(code, {})));
  assert.deepEqual(await describe(), { topic: TARGET, ...unknown });
  code = 'TIMED_OUT';
  await assert.rejects(describe(), { code });
});

test('a topic is stalled if no scheduler has read a schedule that is a minute old', async () => {
  const cluster = new MemoryCluster();
  await report(cluster, {});
  for (const id of 'abc') cluster.schedule(id, HOUR);
  for (const [firstRecentOffset, state] of [
    [1, 'running'],
    [2, 'stalled'],
    [-1, 'stalled'],
  ] as const) {
    cluster.firstRecentOffset = firstRecentOffset;
    assert.equal((await describeScheduledTopics(cluster.kafka, CALL))[0]!.state, state);
  }
});

test('lists the failed schedules and then the earliest ones, up to the limit of each', async () => {
  const cluster = new MemoryCluster();
  const nowMs = cluster.clock.now();
  for (const id of ['retried', 'x', 'y']) cluster.schedule(id, 1, { ...FAILED, key: Buffer.from('k') });
  cluster.schedule('late', 30);
  cluster.schedule('retried', 20);
  cluster.schedule('canceled', 10);
  await cancelSchedule(cluster.kafka, TARGET, 'canceled', CALL);
  assert.deepEqual([await listIds(cluster), await listIds(cluster, 1)], ['x,y,retried,late', 'retried']);
  const content = { key: Buffer.from('k'), value: Buffer.from('x'), repeat: null, isTruncated: false };
  assert.deepEqual((await list(cluster))[0], { id: 'x', dueMs: nowMs + 1, ...content, error: 'too large' });
});

test('truncates large schedules, and reads again only if all in the first window were canceled', async () => {
  const cluster = new MemoryCluster();
  cluster.schedule('failed', 0, { ...FAILED, value: new Uint8Array(900_000) });
  for (let index = 0; index < 10; index++)
    cluster.schedule(`${index}`, index, { value: new Uint8Array(1_000_000) });
  const [failed, first] = await list(cluster);
  assert.deepEqual(
    [failed!.isTruncated, failed!.value!.length, first!.id, first!.isTruncated],
    [true, 200, '0', false],
  );
  for (let index = 0; index < 9; index++) cluster.cancel(`${index}`);
  assert.equal(await listIds(cluster), 'failed,9');
});

test('a listing waits for an open transaction, but not forever', async () => {
  const cluster = new MemoryCluster();
  cluster.append([cluster.toRecord('a', 0)], { producerId: 1 });
  await assert.rejects(list(cluster), { code: 'TIMED_OUT' });
  cluster.clock.setTimer(9000, () => cluster.endTransaction(1, 'commit'));
  assert.equal(await listIds(cluster), 'a');
});

test('a topic without a schedule topic has nothing to list, advance or cancel', async () => {
  const cluster = new MemoryCluster();
  cluster.topicId = undefined;
  assert.deepEqual([await list(cluster), await deliverNow(cluster.kafka, TARGET, 'a', CALL)], [[], false]);
  await assert.rejects(cancelSchedule(cluster.kafka, TARGET, 'a', CALL), {
    code: 'UNKNOWN_TOPIC_OR_PARTITION',
  });
});

test('makes a failed schedule due now, and rejects an invalid one', async () => {
  const cluster = new MemoryCluster();
  const advance = (id: string) => cluster.run(deliverNow(cluster.kafka, TARGET, id, CALL));
  cluster.schedule('a', HOUR, FAILED);
  cluster.append([{ key: Buffer.from('invalid'), value: Buffer.from('v') }]);
  assert.deepEqual([await advance('unknown'), await advance('a')], [false, true]);
  await assert.rejects(advance('invalid'), { code: 'INVALID_RECORD' });
  cluster.startTask();
  await cluster.runFor(100);
  assert.deepEqual(cluster.delivered, ['a']);
});

for (const [change, expected, apply] of [
  ['canceled', false, (cluster) => cluster.cancel('a')],
  ['replaced', 'INVALID_STATE', (cluster) => cluster.schedule('a', 2 * HOUR)],
  [
    'changed in an open transaction',
    'TIMED_OUT',
    (cluster) => cluster.append([cluster.toRecord('a', HOUR)], { producerId: 1 }),
  ],
] satisfies [string, unknown, (cluster: MemoryCluster) => void][])
  test(`does not advance a schedule that has just been ${change}`, async () => {
    const cluster = new MemoryCluster();
    cluster.schedule('a', HOUR);
    cluster.onSend = () => apply(cluster);
    const advancing = deliverNow(cluster.kafka, TARGET, 'a', CALL).catch((error: KafkaError) => error.code);
    assert.equal(await cluster.run(advancing), expected);
    cluster.endTransaction(1, 'commit');
    assert((await list(cluster)).every(({ dueMs }) => dueMs > cluster.clock.now()));
  });
