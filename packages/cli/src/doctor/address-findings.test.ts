import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkAdvertisedAddress, checkDuplicateAddresses } from './address-findings.ts';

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
