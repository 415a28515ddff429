import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  checkAdvertisedAddress,
  checkClockSkew,
  checkDuplicateAddresses,
  checkFreeSpace,
  checkHealth,
  checkPartitions,
  checkStorage,
} from './cluster-checks.ts';

const checkHost = (host: string, bootstrap: readonly string[]): string =>
  checkAdvertisedAddress({ id: 1, host, port: 9092 }, bootstrap).verdict;

test('flags advertised addresses that clients cannot reach', () => {
  assert.equal(checkHost('0.0.0.0', ['localhost']), 'failure');
  assert.equal(checkHost('localhost', ['kafka.example']), 'failure');
  assert.equal(checkHost('127.0.0.1', ['10.0.0.5', 'kafka.example']), 'failure');
  assert.equal(checkHost('kafka', ['localhost']), 'warning');
});

test('accepts advertised addresses that clients can reach', () => {
  assert.equal(checkHost('localhost', ['127.0.0.1']), 'ok');
  assert.equal(checkHost('kafka.example', ['localhost']), 'ok');
  assert.equal(checkHost('kafka', ['kafka']), 'ok');
});

test('flags brokers that advertise the same address', () => {
  const [found] = checkDuplicateAddresses([
    { id: 1, host: 'lb', port: 9092 },
    { id: 2, host: 'lb', port: 9092 },
    { id: 3, host: 'other', port: 9092 },
  ]);
  assert.match(found!.detail, /brokers 1, 2 all advertise lb:9092/);
  assert.deepEqual(
    checkDuplicateAddresses([
      { id: 1, host: 'a', port: 1 },
      { id: 2, host: 'a', port: 2 },
    ]),
    [],
  );
});

const partition = (number: number, leader: number, isr: readonly number[]) => ({
  partition: number,
  leader,
  leaderEpoch: 0,
  replicas: [1, 2],
  isr,
  offline: [] as readonly number[],
});
const topic = (name: string, ...partitions: ReturnType<typeof partition>[]) => ({
  name,
  id: new Uint8Array(16),
  internal: false,
  partitions,
});

test('reports leaderless and under-replicated partitions', () => {
  const found = checkPartitions([
    topic('a', partition(0, 1, [1, 2]), partition(1, -1, [])),
    topic('b', partition(0, 1, [1])),
  ]);
  assert.deepEqual(
    found.map(({ verdict }) => verdict),
    ['failure', 'warning'],
  );
  assert.match(found[0]!.detail, /1 of 3 partitions have no leader: a-1/);
  assert.match(found[1]!.detail, /b-0/);
  assert.deepEqual(
    checkPartitions([topic('a', partition(0, 1, [1, 2]))]).map(({ verdict }) => verdict),
    ['ok'],
  );
});

test('reports offline partitions', () => {
  const found = checkPartitions([
    topic('a', { ...partition(0, 1, [1, 2]), offline: [1] }, partition(1, 1, [1, 2])),
  ]);
  const storage = found.find(({ check }) => check === 'storage');
  assert.equal(storage?.verdict, 'failure');
  assert.match(storage.detail, /^1 partition offline because of missing or corrupt files: a-0$/);
});

test('reports record timestamps in the future', () => {
  assert.equal(checkClockSkew(undefined, 0).verdict, 'ok');
  assert.equal(checkClockSkew({ topic: 'a', timestamp: 50_000 }, 0).verdict, 'ok');
  assert.match(checkClockSkew({ topic: 'a', timestamp: 3_600_000 }, 0).detail, /3600 s in the future/);
});

test('reports a full disk, but not storage of unknown size', () => {
  const verdicts = (usableBytes: number) =>
    checkFreeSpace(1, [{ path: '/data', usableBytes }]).map(({ verdict }) => verdict);
  assert.deepEqual([0, -1, 1e9].map(verdicts), [['failure'], [], []]);
});

test('storage is only reported as working if every broker was checked', () => {
  const logDir = { path: '/data', usableBytes: -1, error: undefined };
  const healthy = { broker: 0, error: undefined, logDirs: [logDir] };
  const verdicts = (second: Parameters<typeof checkStorage>[0][number]): string[] =>
    checkStorage([healthy, second]).map(({ verdict }) => verdict);
  assert.deepEqual(verdicts(healthy), ['ok']);
  assert.deepEqual(verdicts({ ...healthy, logDirs: [logDir, { ...logDir, error: 56 }] }), ['failure']);
  assert.deepEqual(verdicts({ ...healthy, error: { code: 'TIMED_OUT', message: '' } }), ['failure']);
  assert.deepEqual(verdicts({ ...healthy, error: { code: 'CLUSTER_AUTHORIZATION_FAILED', message: '' } }), [
    'skipped',
  ]);
});

test('reports the problems in health reports, and nothing for brokers without such reports', () => {
  const verdicts = (...brokers: Parameters<typeof checkHealth>[0]) =>
    checkHealth(brokers).map(({ verdict, detail }) => `${verdict} ${detail}`);
  const broker = { broker: 1, error: undefined, problems: undefined };
  const problem = (severity: string) => ({ severity, message: 'M', action: 'A' });
  assert.deepEqual(verdicts(broker), []);
  assert.deepEqual(verdicts(broker, { ...broker, problems: [] }), ['ok no broker reports a problem']);
  assert.deepEqual(verdicts({ ...broker, error: { message: 'denied' } }), ['skipped broker 1: denied']);
  assert.deepEqual(verdicts({ ...broker, problems: [problem('critical'), problem('warning')] }), [
    'failure broker 1: M',
    'warning broker 1: M',
  ]);
});
