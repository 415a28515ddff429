// Tests the admin APIs for users, ACLs and quotas. Without an authorizer, the ACL test expects
// SECURITY_DISABLED instead.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import { adminUnderTest } from './admin-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';

const fixture = await adminUnderTest();

test('SCRAM users are set, described and deleted', async (t) => {
  if (await skipUnlessSupported(t, fixture.testCluster.brokers, { AlterUserScramCredentials: 0 })) return;
  const user = fixture.testCluster.uniqueName('alice');
  await fixture.admin.users.set({ user, password: 'secret', mechanism: 'SCRAM-SHA-256', iterations: 8_192 });
  await fixture.admin.users.set({ user, password: 'secret' });
  const credentials = [
    { mechanism: 'SCRAM-SHA-256', iterations: 8_192 },
    { mechanism: 'SCRAM-SHA-512', iterations: 4_096 },
  ];
  await eventually(async () =>
    assert.deepEqual(await fixture.admin.users.describe(user), { user, credentials }),
  );
  assert.ok((await fixture.admin.users.list()).some((entry) => entry.user === user));
  await fixture.admin.users.delete({ user, mechanism: 'SCRAM-SHA-256' });
  await fixture.admin.users.delete({ user, mechanism: 'SCRAM-SHA-512' });
  await eventually(() => assert.rejects(fixture.admin.users.describe(user), { code: 'RESOURCE_NOT_FOUND' }));
  await assert.rejects(fixture.admin.users.set({ user, password: '' }), { code: 'INVALID_ARGUMENT' });
  await assert.rejects(fixture.admin.users.set({ user, password: 'x', iterations: 10 }), {
    code: 'INVALID_ARGUMENT',
  });
});

test('quotas are set, described and removed', async (t) => {
  if (await skipUnlessSupported(t, fixture.testCluster.brokers, { AlterClientQuotas: 0 })) return;
  const user = fixture.testCluster.uniqueName('bob');
  const entity = { user, 'client-id': null };
  await fixture.admin.quotas.alter({ entity, set: { producer_byte_rate: 1_000, request_percentage: 12.5 } });
  const values = { producer_byte_rate: 1_000, request_percentage: 12.5 };
  await eventually(async () =>
    assert.deepEqual(await fixture.admin.quotas.describe({ user }), [{ entity, values }]),
  );
  assert.deepEqual(await fixture.admin.quotas.describe({ user, strict: true }), []);
  const results = await fixture.admin.quotas.alter([
    { entity, remove: ['producer_byte_rate', 'request_percentage'] },
    { entity: { user: fixture.testCluster.uniqueName('eve') }, set: { no_such_quota: 1 } },
  ]);
  assert.deepEqual(
    [...results].map(({ error }) => error?.code),
    [undefined, 'INVALID_REQUEST'],
  );
  await eventually(async () => assert.deepEqual(await fixture.admin.quotas.describe({ user }), []));
});

test('ACLs are created, listed and deleted', async (t) => {
  const resourceName = fixture.testCluster.uniqueName('guarded');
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
    await fixture.admin.acls.create(acl);
  } catch (error) {
    assert.ok(error instanceof KafkaError);
    assert.equal(error.code, 'SECURITY_DISABLED');
    t.diagnostic('this cluster has no authorizer');
    return;
  }
  await eventually(async () => assert.deepEqual(await fixture.admin.acls.list({ resourceName }), [acl]));
  const matching = await fixture.admin.acls.list({
    resourceType: 'topic',
    resourceName: `${resourceName}-1`,
    pattern: 'match',
  });
  assert.deepEqual(matching, [acl]);
  assert.deepEqual(await fixture.admin.acls.delete({ resourceName, principal: 'User:alice' }), [acl]);
  await eventually(async () => assert.deepEqual(await fixture.admin.acls.list({ resourceName }), []));
});

test('creating a delegation token fails without SASL', async () => {
  await assert.rejects(fixture.admin.tokens.create(), (error: KafkaError) => {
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
