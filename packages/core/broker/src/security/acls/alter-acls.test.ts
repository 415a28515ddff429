import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  AclOperation,
  PatternType,
  PermissionType,
  ResourceType,
  type AclBinding,
} from '@moldau/protocol/acls';
import { testAcl } from '@moldau/protocol/test-support';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import { decodeSnapshot, encodeSnapshot } from '../../metadata-image/snapshot.ts';
import { AccessControl } from './access-control.ts';
import { createAcls, deleteAcls } from './alter-acls.ts';

const ACL = testAcl();
const FILTER = { ...ACL, patternType: PatternType.ANY, operation: AclOperation.ANY };

test('ACLs are deduplicated, stored in snapshots and deleted by filter', () => {
  const created = createAcls(emptyImage(), [ACL, ACL, { ...ACL, operation: AclOperation.WRITE }]);
  assert.deepEqual(
    created.response.map(({ errorCode }) => errorCode),
    [0, 0, 0],
  );
  const image = applyChanges(emptyImage(), created.changes);
  assert.equal(image.acls.size, 2);
  assert.deepEqual(createAcls(image, [ACL]).changes, []);
  const restored = decodeSnapshot(encodeSnapshot(image));
  assert.deepEqual(restored.acls, image.acls);
  const { changes, response } = deleteAcls(restored, [FILTER, ACL]);
  assert.deepEqual(
    response.map(({ deleted }) => deleted.length),
    [2, 1],
  );
  assert.equal(applyChanges(restored, changes).acls.size, 0);
});

test('an invalid ACL gets the Kafka error message and does not affect the others', () => {
  const invalid: readonly [Partial<AclBinding>, RegExp][] = [
    [{ resourceType: ResourceType.CLUSTER }, /only valid name for the CLUSTER resource is kafka-cluster/],
    [{ resourceName: '' }, /Invalid empty resource name/],
    [{ resourceType: ResourceType.ANY }, /Invalid resourceType ANY/],
    [{ patternType: PatternType.MATCH }, /Invalid patternType MATCH/],
    [{ operation: AclOperation.ANY }, /Invalid operation ANY/],
    [{ operation: 99 }, /Invalid operation UNKNOWN/],
    [{ permissionType: PermissionType.ANY }, /Invalid permissionType ANY/],
    [{ principal: 'alice' }, /no colon is present/],
    [{ host: '10.0.0.0/33' }, /Invalid CIDR notation '10.0.0.0\/33'/],
  ];
  const { changes, response } = createAcls(emptyImage(), [
    ...invalid.map(([fields]) => ({ ...ACL, ...fields })),
    ACL,
  ]);
  for (const [index, [, message]] of invalid.entries()) {
    assert.equal(response[index]?.errorCode, ErrorCode.INVALID_REQUEST);
    assert.match(response[index]?.errorMessage ?? '', message);
  }
  assert.equal(response.at(-1)?.errorCode, ErrorCode.NONE);
  assert.deepEqual(changes, [{ kind: 'acls-changed', added: [ACL], removed: [] }]);
});

test("deletes the same ACLs with the authorizer's index as with a scan", () => {
  const acls = [ResourceType.TOPIC, ResourceType.GROUP].flatMap((resourceType) =>
    [PatternType.LITERAL, PatternType.PREFIXED].flatMap((patternType) =>
      ['orders', 'order', '*'].map((resourceName) => ({ ...ACL, resourceType, patternType, resourceName })),
    ),
  );
  const image = applyChanges(emptyImage(), createAcls(emptyImage(), acls).changes);
  const config = { authorizerEnabled: true, superUsers: new Set<string>(), allowEveryoneIfNoAclFound: false };
  const access = new AccessControl(config, () => image.acls);
  assert.equal(access.indexOf(emptyImage().acls), undefined);
  const filter = {
    ...ACL,
    resourceType: ResourceType.ANY,
    patternType: PatternType.ANY,
    resourceName: 'orders',
  };
  const expected = new Set(acls.filter(({ resourceName }) => resourceName === 'orders'));
  for (const index of [undefined, access.indexOf(image.acls)!])
    assert.deepEqual(new Set(deleteAcls(image, [filter], index).response[0]!.deleted), expected);
});
