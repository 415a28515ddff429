import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBrokerRegistrations } from './broker-addresses.ts';
import { parseBrokerConfig } from '../config/broker-config.ts';

/** Returns the advertised addresses of a broker whose listeners are bound to 10.0.0.1, from port 9001. */
function advertisedAddresses(...overrides: string[]): string[] {
  const { config } = parseBrokerConfig('', ['ssl.keystore.location=/k', ...overrides]);
  const bound = config.listeners.map((_, i) => ({ host: '10.0.0.1', port: 9001 + i }));
  const [broker] = buildBrokerRegistrations(config, [{ id: 0 }], [bound]);
  return Object.values(broker?.endpoints ?? {}).map(({ host, port }) => `${host}:${port}`);
}

test('a TLS listener advertises its host name, which is in its certificate', () => {
  const map = 'listener.security.protocol.map=A:PLAINTEXT,B:SSL,C:SSL';
  assert.deepEqual(advertisedAddresses('listeners=A://kafka.example:0,B://kafka.example:0,C://:0', map), [
    '10.0.0.1:9001',
    'kafka.example:9002',
    '10.0.0.1:9003',
  ]);
  assert.deepEqual(
    advertisedAddresses(
      'listeners=A://:1,B://:2,C://:3',
      map,
      'advertised.listeners=A://a:4,B://b:5,C://c:6',
    ),
    ['a:4', 'b:5', 'c:6'],
  );
});

test('advertises the bound port in place of port 0', () => {
  const map = 'listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT';
  const advertised = 'advertised.listeners=A://a:0,B://b:5';
  assert.deepEqual(advertisedAddresses('listeners=A://:0,B://:0', map, advertised), ['a:9001', 'b:5']);
});
