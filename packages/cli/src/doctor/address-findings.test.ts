import assert from 'node:assert/strict';
import { test } from 'node:test';
import { advertisedFinding, sharedAddressFindings } from './address-findings.ts';

const verdict = (host: string, bootstrap: readonly string[]): string =>
  advertisedFinding({ id: 1, host, port: 9092 }, bootstrap).verdict;

test('flags advertised addresses that clients cannot reach', () => {
  assert.equal(verdict('0.0.0.0', ['localhost']), 'failure');
  assert.equal(verdict('localhost', ['kafka.example']), 'failure');
  assert.equal(verdict('127.0.0.1', ['10.0.0.5', 'kafka.example']), 'failure');
  assert.equal(verdict('kafka', ['localhost']), 'warning');
});

test('accepts advertised addresses that clients can reach', () => {
  assert.equal(verdict('localhost', ['127.0.0.1']), 'ok');
  assert.equal(verdict('kafka.example', ['localhost']), 'ok');
  assert.equal(verdict('kafka', ['kafka']), 'ok');
});

test('flags brokers that advertise the same address', () => {
  const [found] = sharedAddressFindings([
    { id: 1, host: 'lb', port: 9092 },
    { id: 2, host: 'lb', port: 9092 },
    { id: 3, host: 'other', port: 9092 },
  ]);
  assert.match(found!.detail, /brokers 1, 2 all advertise lb:9092/);
  assert.deepEqual(
    sharedAddressFindings([
      { id: 1, host: 'a', port: 1 },
      { id: 2, host: 'a', port: 2 },
    ]),
    [],
  );
});
