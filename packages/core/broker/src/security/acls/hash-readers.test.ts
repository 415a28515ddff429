import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type AclBinding,
  aclKey,
  AclOperation,
  PatternType,
  PermissionType,
  ResourceType,
} from '@moldau/protocol/acls';
import { hashReaders } from './hash-readers.ts';

const READER: AclBinding = {
  resourceType: ResourceType.TOPIC,
  resourceName: 'clicks',
  patternType: PatternType.LITERAL,
  principal: 'User:alice',
  host: '*',
  operation: AclOperation.READ,
  permissionType: PermissionType.ALLOW,
};

function hashOf(...overrides: Partial<AclBinding>[]): string {
  const acls = overrides.map((override) => ({ ...READER, ...override }));
  return hashReaders({ acls: new Map(acls.map((acl) => [aclKey(acl), acl])) }, 'clicks');
}

test('changes with each ACL for reading the topic, in any order', () => {
  for (const added of [
    { principal: 'User:bob' },
    { resourceName: '*' },
    { operation: AclOperation.ALL },
    { patternType: PatternType.PREFIXED },
    { patternType: PatternType.PREFIXED, resourceName: 'c' },
  ]) {
    assert.notEqual(hashOf({}, added), hashOf({}));
    assert.equal(hashOf({}, added), hashOf(added, {}));
  }
});

test('ignores other ACLs, unless the topic loses its last one', () => {
  const writer = { resourceName: '*', operation: AclOperation.WRITE };
  assert.equal(hashOf({}, writer, { resourceName: 'c' }, { resourceType: ResourceType.GROUP }), hashOf({}));
  assert.notEqual(hashOf(writer), hashOf());
});
