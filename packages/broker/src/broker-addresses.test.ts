import assert from 'node:assert/strict';
import { test } from 'node:test';
import { registeredBrokers } from './broker-addresses.ts';
import { brokerSettingsFrom } from './settings/broker-settings.ts';

/** Returns the advertised addresses of a broker whose listeners are bound to 10.0.0.1, from port 9001. */
function told(...sets: string[]): string[] {
  const { settings } = brokerSettingsFrom('', ['ssl.keystore.location=/k', ...sets]);
  const bound = settings.listeners.map((_, i) => ({ host: '10.0.0.1', port: 9001 + i }));
  const [broker] = registeredBrokers(settings, [{ id: 0 }], [bound]);
  return Object.values(broker?.endpoints ?? {}).map(({ host, port }) => `${host}:${port}`);
}

test('a TLS listener advertises its host name, which is in its certificate', () => {
  const map = 'listener.security.protocol.map=A:PLAINTEXT,B:SSL,C:SSL';
  assert.deepEqual(told('listeners=A://kafka.example:0,B://kafka.example:0,C://:0', map), [
    '10.0.0.1:9001',
    'kafka.example:9002',
    '10.0.0.1:9003',
  ]);
  assert.deepEqual(
    told('listeners=A://:1,B://:2,C://:3', map, 'advertised.listeners=A://a:4,B://b:5,C://c:6'),
    ['a:4', 'b:5', 'c:6'],
  );
});
