import assert from 'node:assert/strict';
import test from 'node:test';
import { connectionChannel } from '@moldau/client/diagnostics';
import { KafkaError } from '@moldau/client';
import { clientError } from '@moldau/client/test-support/internals';
import { GRACE_PERIOD_MS, watchFirstConnections } from './connection-watch.ts';

const connectionRefused = clientError(
  'CONNECTION_FAILED',
  'cannot connect to a:1: connection refused (ECONNREFUSED)',
  { retriable: true },
);
const publish = (event: 'connected' | 'failed', error: unknown = connectionRefused, host = 'a'): void =>
  connectionChannel.publish({ clientId: 'moldau', event, host, port: 1, error });

test('reports an unreachable broker once, after the grace period', () => {
  const notes: string[] = [];
  let now = 0;
  const stop = watchFirstConnections(
    (text) => notes.push(text),
    { brokers: ['a:1'], timeout: 30_000 },
    () => now,
  );
  publish('failed');
  assert.deepEqual(notes, []);
  now = GRACE_PERIOD_MS;
  publish('failed');
  publish('failed');
  stop();
  assert.deepEqual(notes, [
    'cannot connect to a:1: connection refused (ECONNREFUSED); retrying for 30 s, press Ctrl-C to stop',
  ]);
});

test('does not report a connection that fails after it succeeded', () => {
  const notes: string[] = [];
  let now = 0;
  const stop = watchFirstConnections(
    (text) => notes.push(text),
    { brokers: ['a:1'], timeout: 30_000 },
    () => now,
  );
  publish('connected');
  now = GRACE_PERIOD_MS;
  publish('failed');
  stop();
  assert.deepEqual(notes, []);
});

test('does not report non-retriable errors', () => {
  const notes: string[] = [];
  let now = 0;
  const stop = watchFirstConnections(
    (text) => notes.push(text),
    { brokers: ['a:1'], timeout: 30_000 },
    () => now,
  );
  now = GRACE_PERIOD_MS;
  publish('failed', new KafkaError('SASL_AUTHENTICATION_FAILED', { retriable: false }));
  stop();
  assert.deepEqual(notes, []);
});

test('mentions advertised.listeners for an unreachable advertised address', () => {
  const notes: string[] = [];
  let now = 0;
  const stop = watchFirstConnections(
    (text) => notes.push(text),
    { brokers: ['a:1'], timeout: 30_000 },
    () => now,
  );
  publish('connected');
  now = GRACE_PERIOD_MS;
  for (const host of ['b', 'b', 'c', 'd', 'e']) publish('failed', connectionRefused, host);
  stop();
  assert.equal(notes.length, 3);
  assert.match(notes[0]!, /advertised\.listeners/);
});
