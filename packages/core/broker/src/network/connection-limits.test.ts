import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseBrokerConfig } from '../config/broker-config.ts';
import { BROKER_PRINCIPAL } from '../security/acls/access-control.ts';
import { ConnectionLimits } from './connection-limits.ts';

const LISTENERS = [
  'listeners=CLIENTS://:1,BROKERS://:2',
  'listener.security.protocol.map=CLIENTS:PLAINTEXT,BROKERS:PLAINTEXT',
  'inter.broker.listener.name=BROKERS',
];

function createLimits(...overrides: string[]): ConnectionLimits {
  const { config, errors } = parseBrokerConfig('', overrides);
  assert.deepEqual(errors, []);
  return new ConnectionLimits(() => config, Infinity);
}

/** Opens the connections in order and returns the limit that each one exceeded, if any. */
const openAll = (limits: ConnectionLimits, origins: readonly (readonly [string, string])[]) =>
  origins.map(([address, listener]) => {
    const exceededLimit = limits.findExceededLimit({ address, listener });
    if (exceededLimit === undefined) limits.opened({ address, listener });
    return exceededLimit;
  });

test('max.connections.per.ip.overrides raises or lowers the limit for an address', () => {
  const limits = createLimits(
    'max.connections.per.ip=1',
    'max.connections.per.ip.overrides=10.0.0.1:2, ::1:0',
  );
  const addresses = ['10.0.0.1', '10.0.0.1', '10.0.0.1', '::1', 'x', 'x'];
  assert.deepEqual(
    openAll(
      limits,
      addresses.map((address) => [address, 'PLAINTEXT']),
    ),
    [
      undefined,
      undefined,
      'max.connections.per.ip.overrides=10.0.0.1:2',
      'max.connections.per.ip.overrides=::1:0',
      undefined,
      'max.connections.per.ip=1',
    ],
  );
  assert.match(parseBrokerConfig('', ['max.connections.per.ip.overrides=x']).errors[0]!, /address:number/);
});

test('a listener can have its own limit, and the inter-broker listener is exempt from max.connections', () => {
  const limits = createLimits(...LISTENERS, 'max.connections=2', 'listener.name.brokers.max.connections=3');
  const [clients, brokers] = [['a', 'CLIENTS'] as const, ['b', 'BROKERS'] as const];
  assert.deepEqual(openAll(limits, [clients, brokers, clients, brokers, brokers, brokers]), [
    undefined,
    undefined,
    'max.connections=2',
    undefined,
    undefined,
    'listener.name.brokers.max.connections=3',
  ]);
  assert.equal(limits.isOverMaxConnections, true);
  for (let i = 0; i < 2; i++) limits.closed({ address: 'b', listener: 'BROKERS' });
  assert.equal(limits.isOverMaxConnections, false);
  assert.deepEqual(openAll(limits, [brokers]), [undefined]);
});

test('connections above the creation rate are delayed in order', () => {
  const limits = createLimits('max.connection.creation.rate=2');
  const waits = [0, 0, 0, 0, 0].map((nowMs) => limits.recordCreation('PLAINTEXT', nowMs));
  assert.deepEqual(waits, [0, 0, 500, 1000, 1500]);
  assert.equal(limits.recordCreation('PLAINTEXT', 10_000), 0);
  assert.equal(createLimits().recordCreation('PLAINTEXT', 0), 0);
  const perListener = createLimits(
    ...LISTENERS,
    'max.connection.creation.rate=1',
    'listener.name.brokers.max.connection.creation.rate=2',
  );
  const [clients, brokers] = ['CLIENTS', 'BROKERS'].map((listener) =>
    [0, 0, 0].map((nowMs) => perListener.recordCreation(listener, nowMs)),
  );
  assert.deepEqual(
    [clients, brokers],
    [
      [0, 1000, 2000],
      [0, 0, 500],
    ],
  );
});

test('max.connections.per.ip.overrides accepts any spelling of an IPv6 address', () => {
  const { config } = parseBrokerConfig('', ['max.connections.per.ip.overrides=0:0:0:0:0:0:0:1:5,[::2]:6']);
  assert.deepEqual(Object.fromEntries(config.maxConnectionsPerIpOverrides), { '::1': 5, '::2': 6 });
});

test('the limit on open files also applies to the inter-broker listener', () => {
  const { config } = parseBrokerConfig('', LISTENERS);
  const exceeded = openAll(new ConnectionLimits(() => config, 1), [
    ['a', 'CLIENTS'],
    ['b', 'BROKERS'],
  ]);
  assert.deepEqual(exceeded, [undefined, '1 connections, derived from the limit on open files (ulimit -n)']);
});

test('moldau.max.connections.per.user does not limit anonymous clients or brokers', () => {
  const limits = createLimits('moldau.max.connections.per.user=1');
  const admitsTwo = (user: string): boolean =>
    (limits.addUserConnection(user) ?? limits.addUserConnection(user)) === undefined;
  assert.deepEqual(['alice', 'ANONYMOUS', BROKER_PRINCIPAL].map(admitsTwo), [false, true, true]);
});
