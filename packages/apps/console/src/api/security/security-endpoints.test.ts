import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startTestConsole } from '../../../test-support/test-console.ts';
import type { AuditEntry } from '../../activity/activity-contract.ts';
import type { ListPage } from '../list.ts';
import type { AccessCheck, Acl, User } from './security-contract.ts';

const READ_ORDERS = {
  principal: 'User:alice',
  permission: 'allow',
  operation: 'read',
  resourceType: 'topic',
  resourceName: 'ord',
  pattern: 'prefixed',
  host: '*',
} as const;
const DENY_WRITE = { ...READ_ORDERS, principal: 'User:*', permission: 'deny', operation: 'write' } as const;
const explain = (query: string): string => `/acls/explain?resourceType=topic&resourceName=orders&${query}`;

test('creates a user, changes the password of every mechanism, and deletes the user', async () => {
  await using api = await startTestConsole({ secure: true });
  const name = 'a/b%25c';
  const path = `/users/${encodeURIComponent(name)}`;
  const authenticate = async (mechanism: 'SCRAM-SHA-256' | 'SCRAM-SHA-512', password: string) => {
    await using kafka = connect({ ...api.broker.connection, sasl: { mechanism, username: name, password } });
    await kafka.admin.cluster.describe();
  };
  assert.equal((await api.request('POST', '/users', { name, password: 'old' })).status, 200);
  assert.equal((await api.request('POST', '/users', { name, password: 'other' })).status, 409);
  await authenticate('SCRAM-SHA-512', 'old');
  await api.kafka.admin.users.set({ user: name, password: 'old', mechanism: 'SCRAM-SHA-256' });
  assert.deepEqual((await api.request<ListPage<User>>('GET', '/users?search=a/b')).body.items, [
    { name, mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512'] },
  ]);
  assert.equal((await api.request('PUT', `${path}/password`, { password: 'new' })).status, 200);
  await authenticate('SCRAM-SHA-256', 'new');
  await authenticate('SCRAM-SHA-512', 'new');
  assert.equal((await api.request('DELETE', path)).status, 200);
  assert.equal((await api.request('DELETE', path)).status, 404);
  assert.equal((await api.request('PUT', `${path}/password`, { password: 'new' })).status, 404);
  const audit = await api.request<ListPage<AuditEntry>>('GET', '/audit?search=a/b&pageSize=1');
  assert.ok(audit.body.total > 1);
  assert.match(audit.body.items[0]!.action, /^user\./);
});

test('adds, filters and removes exactly the given ACLs', async () => {
  await using api = await startTestConsole({ secure: true });
  const literal = { ...READ_ORDERS, pattern: 'literal' };
  const group = { ...READ_ORDERS, resourceType: 'group' };
  const list = async (query: string) =>
    (await api.request<ListPage<Acl>>('GET', `/acls?${query}`)).body.items;
  await api.request('POST', '/acls', { acls: [READ_ORDERS, DENY_WRITE, literal, group] });
  assert.deepEqual(await list('resourceType=group'), [group]);
  assert.deepEqual(await list('search=deny'), [DENY_WRITE]);
  assert.deepEqual((await api.request('POST', '/acls/remove', { acls: [literal] })).body, { removed: 1 });
  assert.deepEqual(await list('resourceType=topic&search=alice'), [READ_ORDERS]);
  assert.equal((await api.request('POST', '/acls/remove', { acls: [{}] })).status, 400);
});

test('names the deciding ACL, a super user or the default', async () => {
  await using api = await startTestConsole({ secure: true });
  const check = async (query: string) => (await api.request<AccessCheck>('GET', explain(query))).body;
  assert.equal((await check('principal=User:alice')).decisions[0]!.reason, 'no-acl-found');
  assert.equal((await check('principal=User:admin')).decisions[0]!.reason, 'super-user');
  await api.kafka.admin.acls.create([
    READ_ORDERS,
    DENY_WRITE,
    { ...READ_ORDERS, principal: 'User:bob', host: '::1' },
  ]);
  const alice = await check('principal=User:alice');
  assert.deepEqual(alice.decisions.slice(0, 3), [
    { operation: 'read', allowed: true, reason: 'acl', acl: READ_ORDERS },
    { operation: 'write', allowed: false, reason: 'acl', acl: DENY_WRITE },
    { operation: 'create', allowed: false, reason: 'no-allow-acl', acl: null },
  ]);
  assert.deepEqual([alice.isPolicyKnown, alice.ignoresHostAcls], [true, true]);
  assert.equal((await check('principal=User:bob')).decisions[0]!.allowed, false);
  assert.equal((await check('principal=User:bob&host=::1')).decisions[0]!.allowed, true);
});

test('denies every endpoint to a user without the ACL, and changes nothing', async () => {
  await using api = await startTestConsole({ secure: true });
  const mallory = await api.createUser('mallory');
  await api.kafka.admin.acls.create(DENY_WRITE);
  const readState = async () => [await api.kafka.admin.users.list(), await api.kafka.admin.acls.list()];
  const before = await readState();
  const changes = [
    ['POST', '/users', { name: 'eve', password: 'x' }],
    ['PUT', '/users/admin/password', { password: 'x' }],
    ['DELETE', '/users/admin'],
    ['POST', '/acls', { acls: [READ_ORDERS, { ...READ_ORDERS, operation: 'write' }] }],
    ['POST', '/acls/remove', { acls: [DENY_WRITE] }],
    ['GET', '/audit'],
  ] as const;
  const reads = ['/users', '/acls', explain('principal=User:admin')].map((path) => ['GET', path] as const);
  for (const [method, path, body] of [...changes, ...reads])
    assert.equal((await mallory.request(method, path, body)).status, 403, path);

  const describe = {
    principal: 'User:mallory',
    permission: 'allow',
    operation: 'describe',
    resourceType: 'cluster',
    resourceName: 'kafka-cluster',
  } as const;
  await api.kafka.admin.acls.create(describe);
  for (const [method, path, body] of changes)
    assert.equal((await mallory.request(method, path, body)).status, 403, path);
  const check = await mallory.request<AccessCheck>('GET', explain('principal=User:admin'));
  assert.deepEqual([check.body.isPolicyKnown, check.body.superUsers], [false, []]);
  await api.kafka.admin.acls.delete(describe);
  assert.deepEqual(await readState(), before);
});

test('reports that a cluster has no authorizer', async () => {
  await using api = await startTestConsole();
  for (const path of ['/acls', explain('principal=User:alice')]) {
    const { status, body } = await api.request('GET', path);
    assert.deepEqual([status, body.code], [501, 'SECURITY_DISABLED']);
  }
});

test('deletes a user that only the config of the broker lists', async () => {
  const jaas = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_app="static";';
  const config = { 'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512', 'sasl.jaas.config': jaas };
  await using api = await startTestConsole({ secure: true, config });
  assert.equal((await api.request('DELETE', '/users/app')).status, 200);
  assert.equal((await api.request('DELETE', '/users/app')).status, 404);
});
