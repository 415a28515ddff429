import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ERASURES_TOPIC } from '@moldau/protocol';
import {
  type AclBinding,
  AclOperation,
  CLUSTER_NAME,
  PatternType,
  ResourceType,
} from '@moldau/protocol/acls';
import { testAcl } from '@moldau/protocol/test-support';
import { AccessControl } from './access-control.ts';

const { ALL, ALTER, ALTER_CONFIGS, CLUSTER_ACTION, CREATE, DELETE, DESCRIBE, READ, WRITE } = AclOperation;
const { CLUSTER, GROUP, TOPIC } = ResourceType;
const ALICE = { principal: 'alice', clientHost: '/10.0.0.1' };

/** Alice may do everything with all topics and groups, and one operation on the cluster. */
function withWildcards(operation: number): AccessControl {
  const bindings = [
    ...[TOPIC, GROUP].map((resourceType) => testAcl({ resourceType, resourceName: '*', operation: ALL })),
    testAcl({ resourceType: CLUSTER, resourceName: CLUSTER_NAME, operation }),
  ];
  const acls = new Map(bindings.map((each, index) => [String(index), each]));
  return new AccessControl(
    {
      authorizerEnabled: true,
      superUsers: new Set(),
      allowEveryoneIfNoAclFound: false,
      schemaRegistry: { topic: '_schemas' },
    },
    () => acls,
  );
}

const [app, mirror, admin] = [withWildcards(CREATE), withWildcards(CLUSTER_ACTION), withWildcards(ALTER)];
const ask = (operation: number, type: number, name: string): boolean[] =>
  [app, mirror, admin].map((access) => access.isAllowed(ALICE, operation, type, name));

test('only an administrator changes the topics of the built-in worker and of projects', () => {
  for (const topic of ['__moldau_connect_configs', '__moldau_connect_status', '__moldau_services']) {
    for (const operation of [WRITE, DELETE, ALTER, ALTER_CONFIGS])
      assert.deepEqual(ask(operation, TOPIC, topic), [false, false, true], topic);
    assert.deepEqual(ask(WRITE, TOPIC, `_schedules.${topic}`), [false, false, false]);
    assert.deepEqual(ask(READ, TOPIC, topic), [!topic.endsWith('configs'), true, true]);
    assert.equal(app.canCreateTopic(ALICE, topic), false);
  }
});

test('the permissions for connect-offsets also apply to the list of sinks', () => {
  const acls = new Map([['0', testAcl({ resourceName: 'connect-offsets', operation: WRITE })]]);
  const config = { authorizerEnabled: true, superUsers: new Set<string>(), allowEveryoneIfNoAclFound: false };
  const access = new AccessControl(config, () => acls);
  assert.equal(access.isAllowed(ALICE, WRITE, TOPIC, '__moldau_sinks'), true);
  assert.equal(access.isAllowed(ALICE, DELETE, TOPIC, '__moldau_sinks'), false);
  assert.equal(access.isAllowed(ALICE, WRITE, TOPIC, 'orders'), false);
});

test('only an administrator joins the group of the built-in worker', () => {
  assert.deepEqual(ask(READ, GROUP, 'moldau-connect'), [false, false, true]);
  assert.deepEqual(ask(DESCRIBE, GROUP, 'moldau-connect'), [true, true, true]);
  assert(app.isAllowed({ ...ALICE, principal: '__moldau_connect' }, READ, GROUP, 'moldau-connect'));
});

test('a wildcard allows reading the topic of the schemas, but no change', () => {
  for (const operation of [WRITE, DELETE, ALTER_CONFIGS])
    assert.deepEqual(ask(operation, TOPIC, '_schemas'), [false, false, true]);
  assert.deepEqual(ask(READ, TOPIC, '_schemas'), [true, true, true]);
});

test('only an administrator or an ACL with the exact name allows a change of the erasure requests', () => {
  for (const operation of [WRITE, DELETE, ALTER_CONFIGS])
    assert.deepEqual(ask(operation, TOPIC, ERASURES_TOPIC), [false, false, true]);
  assert.deepEqual(ask(READ, TOPIC, ERASURES_TOPIC), [true, true, true]);
  assert.deepEqual(ask(WRITE, TOPIC, `_schedules.${ERASURES_TOPIC}`), [false, false, false]);
  const mayWrite = (...bindings: AclBinding[]): boolean => {
    const acls = new Map(bindings.map((each, index) => [String(index), each]));
    const config = {
      authorizerEnabled: true,
      superUsers: new Set<string>(),
      allowEveryoneIfNoAclFound: true,
    };
    return new AccessControl(config, () => acls).isAllowed(ALICE, WRITE, TOPIC, ERASURES_TOPIC);
  };
  const noAdministrator = testAcl({ resourceType: CLUSTER, resourceName: CLUSTER_NAME, operation: DESCRIBE });
  const writer = testAcl({ resourceName: ERASURES_TOPIC, operation: WRITE });
  assert.equal(mayWrite(noAdministrator, writer), true);
  assert.equal(mayWrite(noAdministrator, { ...writer, patternType: PatternType.PREFIXED }), false);
  assert.equal(mayWrite(noAdministrator), false);
});
