// Tests the admin APIs for users, ACLs and quotas. Without an authorizer, the ACL test expects
// SECURITY_DISABLED instead.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import { adminUnderTest } from './admin-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';

const { admin, testCluster } = await adminUnderTest();

test('SCRAM users are set, described and deleted', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { AlterUserScramCredentials: 0 })) return;
  const user = testCluster.uniqueName('alice');
  await admin.users.set({ user, password: 'secret', mechanism: 'SCRAM-SHA-256', iterations: 8_192 });
  await admin.users.set({ user, password: 'secret' });
  const credentials = [
    { mechanism: 'SCRAM-SHA-256', iterations: 8_192 },
    { mechanism: 'SCRAM-SHA-512', iterations: 4_096 },
  ];
  await eventually(async () => assert.deepEqual(await admin.users.describe(user), { user, credentials }));
  assert.ok((await admin.users.list()).some((entry) => entry.user === user));
  await admin.users.delete({ user, mechanism: 'SCRAM-SHA-256' });
  await admin.users.delete({ user, mechanism: 'SCRAM-SHA-512' });
  await eventually(() => assert.rejects(admin.users.describe(user), { code: 'RESOURCE_NOT_FOUND' }));
  await assert.rejects(admin.users.set({ user, password: '' }), { code: 'INVALID_ARGUMENT' });
  await assert.rejects(admin.users.set({ user, password: 'x', iterations: 10 }), {
    code: 'INVALID_ARGUMENT',
  });
});

test('quotas are set, described and removed', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { AlterClientQuotas: 0 })) return;
  const user = testCluster.uniqueName('bob');
  const entity = { user, 'client-id': null };
  await admin.quotas.alter({ entity, set: { producer_byte_rate: 1_000, request_percentage: 12.5 } });
  const values = { producer_byte_rate: 1_000, request_percentage: 12.5 };
  await eventually(async () => assert.deepEqual(await admin.quotas.describe({ user }), [{ entity, values }]));
  assert.deepEqual(await admin.quotas.describe({ user, strict: true }), []);
  const results = await admin.quotas.alter([
    { entity, remove: ['producer_byte_rate', 'request_percentage'] },
    { entity: { user: testCluster.uniqueName('eve') }, set: { no_such_quota: 1 } },
  ]);
  assert.deepEqual(
    [...results].map(({ error }) => error?.code),
    [undefined, 'INVALID_REQUEST'],
  );
  await eventually(async () => assert.deepEqual(await admin.quotas.describe({ user }), []));
});

test('ACLs are created, listed and deleted', async (t) => {
  const resourceName = testCluster.uniqueName('guarded');
  const acl = {
    resourceType: 'topic',
    resourceName,
    pattern: 'prefixed',
    principal: 'User:alice',
    host: '*',
    operation: 'describe-configs',
    permission: 'allow',
  } as const;
  try {
    await admin.acls.create(acl);
  } catch (error) {
    assert.ok(error instanceof KafkaError);
    assert.equal(error.code, 'SECURITY_DISABLED');
    t.diagnostic('this cluster has no authorizer');
    return;
  }
  await eventually(async () => assert.deepEqual(await admin.acls.list({ resourceName }), [acl]));
  const matching = await admin.acls.list({
    resourceType: 'topic',
    resourceName: `${resourceName}-1`,
    pattern: 'match',
  });
  assert.deepEqual(matching, [acl]);
  assert.deepEqual(await admin.acls.delete({ resourceName, principal: 'User:alice' }), [acl]);
  await eventually(async () => assert.deepEqual(await admin.acls.list({ resourceName }), []));
});

test('creating a delegation token fails without SASL', async () => {
  await assert.rejects(admin.tokens.create(), (error: KafkaError) => {
    assert.ok(
      [
        'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED',
        'DELEGATION_TOKEN_AUTH_DISABLED',
        'UNSUPPORTED_BY_BROKER',
      ].includes(error.code),
      error.code,
    );
    return true;
  });
});
