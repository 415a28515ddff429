import assert from 'node:assert/strict';
import test from 'node:test';
import {
  createAclsRequest,
  createAclsResponse,
  newAclCreation,
  newCreateAclsRequest,
} from '@moldau/protocol/messages/create-acls';
import {
  deleteAclsRequest,
  deleteAclsResponse,
  newDeleteAclsFilter,
  newDeleteAclsRequest,
} from '@moldau/protocol/messages/delete-acls';
import {
  describeAclsRequest,
  describeAclsResponse,
  newDescribeAclsRequest,
} from '@moldau/protocol/messages/describe-acls';
import { ErrorCode } from '@moldau/protocol';
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

const ACL = {
  resourceType: ResourceType.TOPIC,
  resourceName: 'orders',
  resourcePatternType: PatternType.PREFIXED,
  principal: 'User:alice',
  host: '*',
  operation: AclOperation.READ,
  permissionType: PermissionType.ALLOW,
};
const MATCH_ALL = {
  resourceTypeFilter: ResourceType.ANY,
  resourceNameFilter: null,
  patternTypeFilter: PatternType.ANY,
  principalFilter: null,
  hostFilter: null,
  operation: AclOperation.ANY,
  permissionType: PermissionType.ANY,
};
const AUTHORIZER = 'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer';

test('ACLs can be created, described by resource and deleted, and survive a restart', () =>
  simulate({ config: [AUTHORIZER, 'allow.everyone.if.no.acl.found=true'] }, async (cluster) => {
    const client = await cluster.connect(0);
    const creations = [ACL, { ...ACL, operation: AclOperation.WRITE }, { ...ACL, resourceName: '' }];
    const created = await sendRequest(
      client,
      createAclsRequest,
      createAclsResponse,
      newCreateAclsRequest({ creations: creations.map((acl) => newAclCreation(acl)) }),
    );
    assert.deepEqual(
      created.results.map(({ errorCode }) => errorCode),
      [ErrorCode.NONE, ErrorCode.NONE, ErrorCode.INVALID_REQUEST],
    );
    await cluster.stop();
    await cluster.start();
    const reconnected = await cluster.connect(0);
    const described = await sendRequest(
      reconnected,
      describeAclsRequest,
      describeAclsResponse,
      newDescribeAclsRequest(MATCH_ALL),
    );
    assert.deepEqual(
      described.resources.map(({ resourceName, acls }) => [resourceName, acls.length]),
      [['orders', 2]],
    );
    const deleted = await sendRequest(
      reconnected,
      deleteAclsRequest,
      deleteAclsResponse,
      newDeleteAclsRequest({ filters: [newDeleteAclsFilter(MATCH_ALL)] }),
    );
    assert.equal(deleted.filterResults[0]?.matchingAcls.length, 2);
  }));

test('DescribeAcls returns SECURITY_DISABLED without an authorizer', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect(0);
    const described = await sendRequest(
      client,
      describeAclsRequest,
      describeAclsResponse,
      newDescribeAclsRequest(MATCH_ALL),
    );
    assert.equal(described.errorCode, ErrorCode.SECURITY_DISABLED);
  }));
