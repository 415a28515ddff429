import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  aclKey,
  AclOperation,
  PatternType,
  PermissionType,
  ResourceType,
  type AclBinding,
} from './acl-binding.ts';
import { Authorizer, type AuthorizerConfig, type Subject } from './authorizer.ts';
import { testAcl } from '../../test-support/acls.ts';

const ALICE: Subject = { principal: 'User:alice', host: '10.0.0.1' };
const { READ, WRITE, DESCRIBE, ALL, ALTER_CONFIGS, DESCRIBE_CONFIGS } = AclOperation;
const TOPIC = ResourceType.TOPIC;

function authorizer(acls: readonly AclBinding[], init: Partial<AuthorizerConfig> = {}): Authorizer {
  return new Authorizer({
    acls: new Map(acls.map((acl) => [aclKey(acl), acl])),
    superUsers: new Set(),
    allowEveryoneIfNoAclFound: false,
    ...init,
  });
}

test('allow.everyone.if.no.acl.found applies only to resources without any ACL', () => {
  assert.equal(authorizer([]).isAllowed(ALICE, READ, TOPIC, 'orders'), false);
  const open = { allowEveryoneIfNoAclFound: true };
  assert.equal(authorizer([], open).isAllowed(ALICE, READ, TOPIC, 'orders'), true);
  const forBob = [testAcl({ principal: 'User:bob' })];
  assert.equal(authorizer(forBob, open).isAllowed(ALICE, READ, TOPIC, 'orders'), false);
  assert.equal(authorizer(forBob, open).isAllowed(ALICE, READ, TOPIC, 'payments'), true);
});

test('a super user is allowed despite a DENY', () => {
  const denied = [testAcl({ permissionType: PermissionType.DENY, operation: ALL })];
  assert.equal(
    authorizer(denied, { superUsers: new Set([ALICE.principal]) }).isAllowed(ALICE, WRITE, TOPIC, 'orders'),
    true,
  );
});

test('ACLs match by literal name, prefix or wildcard, and by host and principal', () => {
  const isAllowed = (init: Partial<AclBinding>, name = 'orders') =>
    authorizer([testAcl(init)]).isAllowed(ALICE, READ, TOPIC, name);
  assert.equal(isAllowed({}), true);
  assert.equal(isAllowed({}, 'orders-2'), false);
  assert.equal(isAllowed({ patternType: PatternType.PREFIXED }, 'orders-2'), true);
  assert.equal(isAllowed({ patternType: PatternType.PREFIXED }, 'order'), false);
  assert.equal(isAllowed({ resourceName: '*' }), true);
  assert.equal(isAllowed({ resourceName: '*', patternType: PatternType.PREFIXED }), false);
  assert.equal(isAllowed({ host: '10.0.0.1' }), true);
  assert.equal(isAllowed({ host: '10.0.0.2' }), false);
  assert.equal(isAllowed({ principal: 'User:*' }), true);
  assert.equal(isAllowed({ resourceType: ResourceType.GROUP }), false);
});

test('implied operations apply to ALLOW but not to DENY', () => {
  const allowed = authorizer([testAcl({ operation: WRITE })]);
  assert.equal(allowed.isAllowed(ALICE, DESCRIBE, TOPIC, 'orders'), true);
  assert.equal(allowed.isAllowed(ALICE, READ, TOPIC, 'orders'), false);
  const configs = authorizer([testAcl({ operation: ALTER_CONFIGS })]);
  assert.equal(configs.isAllowed(ALICE, DESCRIBE_CONFIGS, TOPIC, 'orders'), true);
  const denied = authorizer([
    testAcl({ operation: ALL }),
    testAcl({ operation: WRITE, permissionType: PermissionType.DENY }),
  ]);
  assert.equal(denied.isAllowed(ALICE, WRITE, TOPIC, 'orders'), false);
  assert.equal(denied.isAllowed(ALICE, DESCRIBE, TOPIC, 'orders'), true);
});

test('isAllowedOnAnyResource needs an ALLOW that no DENY covers completely', () => {
  const denyPrefix = testAcl({
    resourceName: 'ord',
    patternType: PatternType.PREFIXED,
    permissionType: PermissionType.DENY,
  });
  assert.equal(authorizer([testAcl({})]).isAllowedOnAnyResource(ALICE, READ, TOPIC), true);
  assert.equal(authorizer([testAcl({}), denyPrefix]).isAllowedOnAnyResource(ALICE, READ, TOPIC), false);
  assert.equal(
    authorizer([testAcl({ resourceName: '*' }), denyPrefix]).isAllowedOnAnyResource(ALICE, READ, TOPIC),
    true,
  );
  const denyAll = testAcl({ resourceName: '*', permissionType: PermissionType.DENY });
  assert.equal(
    authorizer([denyAll], { allowEveryoneIfNoAclFound: true }).isAllowedOnAnyResource(ALICE, READ, TOPIC),
    false,
  );
  assert.equal(
    authorizer([], { allowEveryoneIfNoAclFound: true }).isAllowedOnAnyResource(ALICE, READ, TOPIC),
    true,
  );
});

test('isAllowedOnAnyResource does not compare every DENY with every ALLOW', () => {
  let reads = 0;
  const names = Array.from({ length: 200 }, (_, index) => `topic-${index}`);
  const denials = names.map((name) => ({
    ...testAcl({ permissionType: PermissionType.DENY }),
    get resourceName() {
      reads += 1;
      return name;
    },
  }));
  const built = authorizer([...names.map((resourceName) => testAcl({ resourceName })), ...denials]);
  assert.equal(built.isAllowedOnAnyResource(ALICE, READ, TOPIC), false);
  assert.ok(reads < 20 * names.length, `${reads} reads`);
});

test("isAllowedOnAnyResource does not examine other principals' ACLs for each request", () => {
  let reads = 0;
  const forBob = new Proxy(testAcl({ principal: 'User:bob' }), {
    get(acl, field) {
      reads += 1;
      return Reflect.get(acl, field) as unknown;
    },
  });
  const built = authorizer([forBob, testAcl({ principal: 'User:*', operation: WRITE })]);
  assert.equal(built.isAllowedOnAnyResource(ALICE, READ, TOPIC), false);
  reads = 0;
  assert.equal(built.isAllowedOnAnyResource(ALICE, WRITE, TOPIC), true);
  assert.equal(built.isAllowedOnAnyResource(ALICE, WRITE, ResourceType.GROUP), false);
  assert.equal(reads, 0);
});

test('an update does not index the unchanged ACLs again', () => {
  let reads = 0;
  const unchanged = new Proxy(testAcl({ resourceName: 'other' }), {
    get: (target, key) => ((reads += 1), Reflect.get(target, key)),
  });
  const built = authorizer([unchanged, testAcl({ operation: WRITE })]);
  const acls = new Map([unchanged, testAcl()].map((acl) => [aclKey(acl), acl]));
  reads = 0;
  built.update(acls);
  assert.equal(built.isAllowed(ALICE, READ, TOPIC, 'orders'), true);
  assert.equal(built.isAllowed(ALICE, WRITE, TOPIC, 'orders'), false);
  assert.equal(reads, 0);
});

test('the host of an ALLOW or a DENY matches a CIDR range and any spelling of an IPv6 address', () => {
  for (const [host, inside, outside] of [
    ['10.1.0.0/16', '10.1.255.255', '10.2.0.0'],
    ['10.1.2.3/24', '10.1.2.0', '10.1.3.3'],
    ['0.0.0.0/0', '192.0.2.1', '::1'],
    ['::/0', 'fe80::1%eth0', '192.0.2.1'],
    ['2001:db8::/32', '2001:db8:ffff::1', '2001:db9::1'],
    ['2001:db8:0:0:0:0:0:1', '2001:db8::1', '2001:db8::10'],
  ] as const) {
    const decide = (...acls: AclBinding[]): boolean[] => {
      const subject = authorizer(acls);
      return [inside, outside].flatMap((host) => [
        subject.isAllowed({ ...ALICE, host }, READ, TOPIC, 'orders'),
        subject.isAllowedOnAnyResource({ ...ALICE, host }, READ, TOPIC),
      ]);
    };
    assert.deepEqual(decide(testAcl({ host })), [true, true, false, false], host);
    const denial = testAcl({ host, permissionType: PermissionType.DENY });
    assert.deepEqual(decide(testAcl(), denial), [false, false, true, true], host);
  }
});
