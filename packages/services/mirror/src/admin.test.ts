import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { ErrorCode } from '@moldau/protocol';
import { newAlterMirrorResponse } from '@moldau/protocol/messages/alter-mirror';
import {
  type DescribedMirror,
  type DescribedPartition,
  newDescribedMirror,
  newDescribedPartition,
} from '@moldau/protocol/messages/describe-mirrors';
import { MemoryMirror } from '../test-support/memory-mirror.ts';
import { alterMirror, describeMirroredTopics, describeMirrors, measureProgress } from './admin.ts';
import { finding } from './finding.ts';
import { mirrorMetrics } from './mirror-metrics.ts';

const partition = (index: number, fields: Partial<DescribedPartition> = {}) =>
  newDescribedPartition({ partition: index, state: 'running', ...fields });
const PARTITIONS = [
  partition(0, { endOffset: 1, sourceEndOffset: 4, lagMs: 500 }),
  partition(1, { endOffset: 9, sourceEndOffset: -1, lagMs: 1500 }),
  partition(2, { endOffset: 1, sourceEndOffset: 8, lagMs: 9000, state: 'diverged' }),
];

test('merges the reports of the brokers, prefers the latest leader, and sorts by name', async () => {
  const mirror = new MemoryMirror();
  const { target } = mirror;
  const notices = [finding('note', 'from the coordinator')];
  const topic = (name: string, partitionCount: number, partitions: DescribedPartition[]) => ({
    name,
    partitionCount,
    partitions,
  });
  const reports: Partial<DescribedMirror>[][] = [
    [
      { name: 'b' },
      { name: 'c' },
      { name: 'a', topics: [topic('y', 3, PARTITIONS), topic('z', 1, []), topic('x', 1, [])] },
    ],
    [
      {
        name: 'a',
        notices,
        topics: [topic('y', 4, [partition(0, { leaderEpoch: -1 }), partition(1, { leaderEpoch: 1 })])],
      },
    ],
  ];
  target.brokerIds = [0, 1];
  target.describe = (broker) => ({
    mirrors: reports[broker as number]!.map((each) => newDescribedMirror(each)),
  });
  const mirrors = await mirror.run(describeMirrors(target.site.cluster));
  assert.deepEqual([mirrors.map(({ name }) => name), mirrors[0]!.notices], [['a', 'b', 'c'], notices]);
  assert.deepEqual(
    mirrors[0]!.topics.map(({ name, lagRecords, lagMs, partitions }) => [
      name,
      lagRecords,
      lagMs,
      partitions.map(({ state }) => state).join(),
    ]),
    [
      ['x', 0, 0, 'unknown'],
      ['y', 10, 9000, 'running,running,diverged,unknown'],
      ['z', 0, 0, 'unknown'],
    ],
  );
  assert.deepEqual(await mirror.run(describeMirroredTopics(target.site.cluster, 'other', {})), []);
});

test('describing fails only if every broker does, and finds no mirror in Kafka', async () => {
  const mirror = new MemoryMirror();
  const { target } = mirror;
  const describe = () => mirror.run(describeMirrors(target.site.cluster));
  target.brokerIds = [0, 1];
  target.intercept['DescribeMirrors'] = (usual, broker) =>
    broker === 1 ? usual() : { errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED };
  assert.equal((await describe()).length, 1);
  target.brokerIds = [0];
  await assert.rejects(describe(), { code: 'CLUSTER_AUTHORIZATION_FAILED' });
  target.isMoldau = false;
  assert.deepEqual(await describe(), []);
});

test('sends an operation to the lowest broker id, and repeats it only after NOT_CONTROLLER', async () => {
  const mirror = new MemoryMirror();
  const { target } = mirror;
  const alter = () =>
    mirror.run(alterMirror(target.site.cluster, { name: 'a', operation: 'delete' }, { timeout: 9000 }));
  const errorCodes: number[] = [ErrorCode.NOT_CONTROLLER, ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT];
  target.brokerIds = [3, 2, 4];
  target.intercept['AlterMirror'] = (_, broker) => {
    assert.equal(broker, 2);
    if (errorCodes.length === 0) throw new KafkaError('CONNECTION_FAILED', { retriable: true });
    return newAlterMirrorResponse({ errorCode: errorCodes.shift()!, isApplied: true });
  };
  assert.equal((await alter()).isApplied, true);
  await assert.rejects(alter(), { code: 'REQUEST_TIMED_OUT' });
  await assert.rejects(alter(), { code: 'CONNECTION_FAILED' });
  target.isMoldau = false;
  await assert.rejects(alter(), { code: 'UNSUPPORTED_VERSION' });
  assert.deepEqual(
    target.requests<{ timeoutMs: number }>('AlterMirror').map(({ timeoutMs }) => timeoutMs),
    [9000, 9000, 9000, 9000],
  );
});

test('the progress and the metrics omit the lag of stopped partitions', () => {
  const stopped = PARTITIONS.slice(2);
  assert.deepEqual(measureProgress(stopped), { lagRecords: null, lagMs: null, stoppedPartitions: 1 });
  const topics = [
    { name: 'x', partitions: PARTITIONS },
    { name: 'y', partitions: stopped },
  ];
  assert.deepEqual(
    mirrorMetrics([{ name: 'a', fetchedBytes: 7, problems: 2, topics }]).map(({ labelValues, values }) => [
      labelValues.join(),
      values,
    ]),
    [
      ['a,x,a,y', [3, 0]],
      ['a,x,a,y', [1.5, 0]],
      ['a,x,a,y', [1, 1]],
      ['a', [7]],
      ['a', [2]],
    ],
  );
  assert.deepEqual(mirrorMetrics([]), []);
});
