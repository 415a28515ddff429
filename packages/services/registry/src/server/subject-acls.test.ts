import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type AclBinding,
  AclOperation,
  CLUSTER_NAME,
  PatternType,
  PermissionType,
  ResourceType,
} from '@moldau/protocol/acls';
import type { Operation } from '../api/access.ts';
import { type Acls, cacheAcls, createAclAuthorizer } from './subject-acls.ts';

const OPERATIONS: readonly Operation[] = [
  'READ',
  'WRITE',
  'DELETE',
  'DESCRIBE',
  'DESCRIBE_CONFIGS',
  'ALTER_CONFIGS',
];

/** Returns the operations that one ACL for alice on the topic `orders` permits on the subject. */
async function permitted(
  acl: Partial<AclBinding>,
  subject: string | undefined,
  user = 'alice',
): Promise<string> {
  const binding: AclBinding = {
    resourceType: ResourceType.TOPIC,
    resourceName: 'orders',
    patternType: PatternType.LITERAL,
    principal: 'User:alice',
    host: '*',
    operation: AclOperation.ALL,
    permissionType: PermissionType.ALLOW,
    ...acl,
  };
  const authorize = createAclAuthorizer({
    acls: () => new Map([['', binding]]),
    superUsers: new Set(['User:admin']),
    allowEveryoneIfNoAclFound: false,
  });
  const may = await authorize({ user, clientAddress: '10.0.0.7' });
  return OPERATIONS.filter((operation) => may(operation, subject)).join(' ');
}

test('gives the consumers and producers of a topic what they need on its subjects', async () => {
  assert.equal(
    await permitted({ operation: AclOperation.READ }, 'orders-key'),
    'READ DESCRIBE DESCRIBE_CONFIGS',
  );
  assert.equal(
    await permitted({ operation: AclOperation.WRITE }, 'orders-value'),
    'READ WRITE DESCRIBE DESCRIBE_CONFIGS',
  );
  assert.equal(
    await permitted({ operation: AclOperation.DESCRIBE }, 'orders-value'),
    'DESCRIBE DESCRIBE_CONFIGS',
  );
});

test('grants nothing for another topic, context, user or host', async () => {
  for (const subject of ['orders-eu-value', 'orders-key-value', ':.staging:orders-value', '*'])
    assert.equal(await permitted({}, subject), '');
  assert.equal(await permitted({}, 'orders-value', 'bob'), '');
  assert.equal(await permitted({ host: '10.0.0.8' }, 'orders-value'), '');
});

test('matches record names and contexts by prefix, and exempts super users', async () => {
  const all = OPERATIONS.join(' ');
  const prefixed = (resourceName: string) => ({ resourceName, patternType: PatternType.PREFIXED });
  assert.equal(await permitted(prefixed('com.example.'), 'com.example.Order'), all);
  assert.equal(await permitted(prefixed(':.staging:'), ':.staging:orders-value'), all);
  assert.equal(await permitted({}, 'other', 'admin'), all);
});

test('requires a permission on the cluster to change the whole registry', async () => {
  assert.equal(await permitted({ resourceName: '*' }, undefined), 'DESCRIBE_CONFIGS');
  const cluster = { resourceType: ResourceType.CLUSTER, resourceName: CLUSTER_NAME };
  assert.equal(
    await permitted({ ...cluster, operation: AclOperation.ALTER_CONFIGS }, undefined),
    'DESCRIBE_CONFIGS ALTER_CONFIGS',
  );
});

test('loads ACLs again after their maximum age, and does not fall back to expired ones', async () => {
  let [nowMs, loads] = [0, 0];
  const load = async (): Promise<Acls> => (++loads === 2 ? Promise.reject(new Error('down')) : new Map());
  const acls = cacheAcls(load, { monotonic: () => nowMs }, 1000);
  const first = await acls();
  nowMs = 999;
  assert.equal(await acls(), first);
  nowMs = 1000;
  await assert.rejects(acls(), /down/);
  assert.notEqual(await acls(), first);
});
