import assert from 'node:assert/strict';
import { BlockList } from 'node:net';
import { test } from 'node:test';
import fc from 'fast-check';
import {
  aclKey,
  AclOperation,
  PatternType,
  PermissionType,
  ResourceType,
  type AclBinding,
} from './acl-binding.ts';
import { Authorizer } from './authorizer.ts';

const { READ, WRITE, DESCRIBE, ALL } = AclOperation;
const TOPIC = ResourceType.TOPIC;

function hasAddress(host: string, address: string): boolean {
  if (host === '*') return true;
  const [network, bits = 32] = host.split('/');
  const list = new BlockList();
  list.addSubnet(network!, Number(bits));
  return list.check(address);
}

test('after any updates, decides like a linear scan that matches hosts with net.BlockList', () => {
  const name = fc.constantFrom('a', 'ab', 'abc', 'b', '*');
  const address = fc.nat(7).map((last) => `10.0.0.${last}`);
  const range = fc.tuple(address, fc.integer({ min: 28, max: 32 })).map((parts) => parts.join('/'));
  const acl = fc.record({
    resourceType: fc.constantFrom(TOPIC, ResourceType.GROUP),
    resourceName: name,
    patternType: fc.constantFrom(PatternType.LITERAL, PatternType.PREFIXED),
    principal: fc.constantFrom('User:alice', 'User:bob', 'User:*'),
    host: fc.oneof(fc.constant('*'), address, range),
    operation: fc.constantFrom(READ, WRITE, DESCRIBE, ALL),
    permissionType: fc.constantFrom(PermissionType.ALLOW, PermissionType.DENY),
  });
  fc.assert(
    fc.property(
      fc.array(
        fc.record({ added: fc.array(acl, { maxLength: 6 }), removed: fc.array(fc.nat(8), { maxLength: 3 }) }),
        { minLength: 1, maxLength: 4 },
      ),
      name,
      fc.constantFrom(READ, WRITE, DESCRIBE),
      fc.record({ open: fc.boolean(), client: address }),
      (changes, topic, operation, { open, client }) => {
        const config = { superUsers: new Set<string>(), allowEveryoneIfNoAclFound: open };
        const built = new Authorizer({ ...config, acls: new Map() });
        let acls: AclBinding[] = [];
        const byKey = () => new Map(acls.map((acl) => [aclKey(acl), acl]));
        for (const { added, removed } of changes) {
          acls = [...acls.filter((_, index) => !removed.includes(index)), ...added];
          built.update(byKey());
        }
        const matching = acls.filter(
          ({ resourceType, resourceName, patternType }) =>
            resourceType === TOPIC &&
            (patternType === PatternType.PREFIXED
              ? topic.startsWith(resourceName)
              : resourceName === topic || resourceName === '*'),
        );
        const mine = matching.filter(
          ({ principal, host }) => principal !== 'User:bob' && hasAddress(host, client),
        );
        const applies = (acl: AclBinding) => acl.operation === operation || acl.operation === ALL;
        const denied = mine.some((acl) => acl.permissionType === PermissionType.DENY && applies(acl));
        const allowed = mine.some(
          (acl) =>
            acl.permissionType === PermissionType.ALLOW &&
            (applies(acl) || (operation === DESCRIBE && acl.operation !== ALL)),
        );
        const expected = denied ? false : allowed || (matching.length === 0 && open);
        const subject = { principal: 'User:alice', host: client };
        assert.equal(built.isAllowed(subject, operation, TOPIC, topic), expected);
        assert.equal(
          built.isAllowedOnAnyResource(subject, operation, TOPIC),
          new Authorizer({ ...config, acls: byKey() }).isAllowedOnAnyResource(subject, operation, TOPIC),
        );
      },
    ),
    { numRuns: 1000 },
  );
});
