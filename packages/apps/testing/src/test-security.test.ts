// Tests a secured broker (TLS, SASL and ACLs) through the Moldau client.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, type Kafka } from '@moldau/client';
import { startBroker, type TestConnection } from '@moldau/testing';

const hasCode = (expected: string) => (error: unknown) => {
  assert.equal((error as { code?: string }).code, expected, (error as Error).message);
  return true;
};

/** Connects as a user other than the admin. */
function connectAs(connection: TestConnection, username: string, password: string): Kafka {
  const { tls, brokers } = connection;
  return connect({ brokers, tls: tls!, sasl: { mechanism: 'SCRAM-SHA-512', username, password } });
}

test('allows a request only with valid credentials and a matching ACL', async () => {
  await using broker = await startBroker({ secure: true, topics: { orders: 1, invoices: 1 } });
  await using admin = connect(broker.connection);
  await admin.admin.users.set({ user: 'billing', password: 'a password', mechanism: 'SCRAM-SHA-512' });
  await using billing = connectAs(broker.connection, 'billing', 'a password');
  await assert.rejects(
    billing.producer().send('invoices', { value: 'x' }),
    hasCode('TOPIC_AUTHORIZATION_FAILED'),
  );
  await admin.admin.acls.create({
    resourceType: 'topic',
    resourceName: 'invoices',
    principal: 'User:billing',
    operation: 'write',
    permission: 'allow',
  });
  assert.equal((await billing.producer().send('invoices', { value: 'x' })).offset, 0);
  await assert.rejects(
    billing.producer().send('orders', { value: 'x' }),
    hasCode('TOPIC_AUTHORIZATION_FAILED'),
  );
  await using wrongPassword = connectAs(broker.connection, 'billing', 'another password');
  await assert.rejects(wrongPassword.admin.topics.list(), hasCode('SASL_AUTHENTICATION_FAILED'));
});

test('commits a transaction across three brokers that use TLS between them', async () => {
  const partitions = 6;
  await using broker = await startBroker({ secure: true, brokers: 3, topics: { orders: partitions } });
  await using kafka = connect(broker.connection);
  await using producer = kafka.producer({ transactionalId: 'billing' });
  await producer.transaction(async (tx) => {
    for (let partition = 0; partition < partitions; partition++)
      await tx.send('orders', { value: 'x', partition });
  });
  const assign = Array.from({ length: partitions }, (_, partition) => ({ topic: 'orders', partition }));
  const read = new Set<number>();
  for await (const { partition } of kafka.consumer({ assign, from: 'earliest' }))
    if (read.add(partition).size === partitions) break;
});
