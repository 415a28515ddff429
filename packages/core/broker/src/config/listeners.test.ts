import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseBrokerConfig } from './broker-config.ts';

const errorsFor = (...sets: string[]): readonly string[] => parseBrokerConfig('', sets).errors;

test('parses several listeners with different security protocols', () => {
  const { config, errors, warnings } = parseBrokerConfig(
    `listeners=INSIDE://:9092,CLIENTS://0.0.0.0:9094
advertised.listeners=CLIENTS://kafka.example:443
listener.security.protocol.map=INSIDE:PLAINTEXT,CLIENTS:SASL_PLAINTEXT
inter.broker.listener.name=INSIDE
listener.name.clients.sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN
listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_al="a\\\\"b" user_bo=c;
listener.name.clients.plain.connections.max.reauth.ms=5000
listener.name.clients.max.connections=9
connections.max.reauth.ms=7000`,
    [],
  );
  assert.deepEqual([errors, warnings], [[], []]);
  const [inside, clients] = config.listeners;
  assert.equal(config.peerListener, inside);
  assert.equal(inside?.sasl, undefined);
  assert.deepEqual(
    { ...clients, sasl: undefined },
    {
      name: 'CLIENTS',
      protocol: 'SASL_PLAINTEXT',
      address: { host: '0.0.0.0', port: 9094 },
      advertised: { host: 'kafka.example', port: 443 },
      sasl: undefined,
      tls: undefined,
      maxConnections: 9,
      connectionCreationRate: undefined,
    },
  );
  assert.deepEqual(clients?.sasl, {
    mechanisms: [
      { name: 'PLAIN', maxReauthMs: 5000 },
      { name: 'SCRAM-SHA-512', maxReauthMs: 7000 },
    ],
    plainUsers: new Map([
      ['al', 'a"b'],
      ['bo', 'c'],
    ]),
    oauth: undefined,
  });
});

test('reports inconsistent listener configs', () => {
  assert.deepEqual(errorsFor('listeners=A://:1,A://x:1'), [
    'listeners: Each listener must have a different name',
    'listeners: Each listener must have a different port',
    'listener.security.protocol.map: No security protocol defined for listener A',
    'listener.security.protocol.map: No security protocol defined for listener A',
  ]);
  assert.match(
    errorsFor('listeners=SASL_PLAINTEXT://:1')[0]!,
    /^sasl\.enabled\.mechanisms .* GSSAPI\. The supported mechanisms are PLAIN/,
  );
  assert.match(errorsFor('advertised.listeners=PLAINTEXT://:1')[0]!, /must name a host/);
  assert.match(errorsFor('listeners=PLAINTEXT://:1', 'inter.broker.listener.name=B')[0]!, /no listener B/);
});

test('rejects a malformed JAAS config without quoting it', () => {
  const errors = errorsFor(
    'listeners=SASL_PLAINTEXT://:1',
    'sasl.enabled.mechanisms=PLAIN',
    'sasl.jaas.config=PlainLoginModule required user_a="planted" oops',
  );
  assert.equal(errors.length, 1);
  assert.doesNotMatch(errors[0]!, /planted/);
});
