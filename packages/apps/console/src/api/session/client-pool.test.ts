import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { startBroker } from '@moldau/testing';
import {
  type ClientLease,
  ClientPool,
  IDLE_TIMEOUT_MS,
  MAX_CLIENTS,
  MAX_CLIENTS_PER_USER,
  MAX_REQUESTS_PER_USER,
  VERIFY_INTERVAL_MS,
} from './client-pool.ts';

test('closes an idle client, and a leased one only when its password has changed', async () => {
  await using broker = await startBroker({ secure: true });
  const { sasl, ...connection } = broker.connection;
  const clock = new SimulatedClock();
  const pool = new ClientPool(connection, [sasl!.mechanism], clock);
  const credentials = { scheme: 'basic', user: sasl!.username, password: sasl!.password } as const;
  const idle = await pool.acquire(credentials);
  idle.release();
  clock.advance(IDLE_TIMEOUT_MS);
  assert.ok(idle.closed.aborted);

  const streaming = await pool.acquire(credentials);
  clock.advance(2 * IDLE_TIMEOUT_MS);
  assert.equal((await pool.acquire(credentials, '', 0)).kafka, streaming.kafka);
  await using kafka = connect(broker.connection);
  await kafka.admin.users.set({ user: sasl!.username, password: 'new', mechanism: sasl!.mechanism });
  clock.advance(VERIFY_INTERVAL_MS);
  await once(streaming.closed, 'abort');
  await pool.close();
});

test('keeps verifying a watched PLAIN password while its client is idle', async () => {
  await using broker = await startBroker({
    secure: true,
    config: { 'sasl.enabled.mechanisms': 'SCRAM-SHA-512,SCRAM-SHA-256,PLAIN' },
  });
  const { sasl, ...connection } = broker.connection;
  const clock = new SimulatedClock();
  const pool = new ClientPool(connection, ['PLAIN'], clock);
  const idle = await pool.acquire({ scheme: 'basic', user: sasl!.username, password: sasl!.password });
  idle.addSession({ id: 'a', expiresMs: clock.now() + 2 * IDLE_TIMEOUT_MS });
  idle.release();
  await using kafka = connect(broker.connection);
  await kafka.admin.users.set({ user: sasl!.username, password: 'new', mechanism: sasl!.mechanism });
  clock.advance(IDLE_TIMEOUT_MS);
  assert.ok(!idle.closed.aborted);
  await once(idle.closed, 'abort');
  await pool.close();
});

const users = Array.from({ length: MAX_CLIENTS + 1 }, (_, i) => `u${i}`);

function startWithUsers() {
  const jaas = `org.apache.kafka.common.security.plain.PlainLoginModule required ${users.map((user) => `user_${user}="p"`).join(' ')};`;
  return startBroker({
    config: {
      listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
      'sasl.enabled.mechanisms': 'PLAIN',
      'listener.name.sasl_plaintext.plain.sasl.jaas.config': jaas,
    },
  });
}

test('a full pool replaces only a client that is not leased', async () => {
  await using broker = await startWithUsers();
  const pool = new ClientPool(broker.connection, ['PLAIN'], new SimulatedClock());
  const acquire = (user: string) => pool.acquire({ scheme: 'basic', user, password: 'p' });
  // Concurrent verifications would share one real timeout, which a busy machine can exceed.
  const leases: ClientLease[] = [];
  for (const user of users.slice(1)) leases.push(await acquire(user));
  await assert.rejects(acquire('u0'), { status: 503 });
  leases[5]!.release();
  await assert.rejects(acquire('unknown'), { status: 401 });
  assert.ok(!leases[5]!.closed.aborted);
  await acquire('u0');
  assert.deepEqual(
    leases.filter(({ closed }) => closed.aborted),
    [leases[5]],
  );
  await pool.close();
});

test('limits the clients of a user who has many credentials', async () => {
  await using broker = await startWithUsers();
  const pool = new ClientPool(broker.connection, ['PLAIN'], new SimulatedClock());
  const acquire = (user: string, owner = 'mallory') =>
    pool.acquire({ scheme: 'basic', user, password: 'p' }, owner);
  const leases = await Promise.all(users.slice(-MAX_CLIENTS_PER_USER).map((user) => acquire(user)));
  await assert.rejects(acquire('u0'), { status: 429 });
  await acquire('u1', 'alice');
  leases[0]!.release();
  await acquire('u0');
  assert.ok(leases[0]!.closed.aborted);
  await pool.close();
});

test('limits the requests of each user', async () => {
  await using broker = await startWithUsers();
  const pool = new ClientPool(broker.connection, ['PLAIN'], new SimulatedClock());
  const acquire = (user: string) => pool.acquire({ scheme: 'basic', user, password: 'p' }, user);
  const leases = await Promise.all(Array.from({ length: MAX_REQUESTS_PER_USER }, () => acquire('u0')));
  await assert.rejects(acquire('u0'), { status: 429 });
  await acquire('u1');
  leases[0]!.release();
  await acquire('u0');
  await pool.close();
});
