// The ACL methods of the KafkaJS admin, which use the protocol's numeric codes.

import type { Kafka as Client } from '@moldau/client';
import {
  createAclsRequest,
  createAclsResponse,
  newCreateAclsRequest,
} from '@moldau/protocol/messages/create-acls';
import {
  deleteAclsRequest,
  deleteAclsResponse,
  newDeleteAclsRequest,
} from '@moldau/protocol/messages/delete-acls';
import {
  describeAclsRequest,
  describeAclsResponse,
  newDescribeAclsRequest,
} from '@moldau/protocol/messages/describe-acls';

import { KafkaJSNonRetriableError } from '../errors.ts';
import { createProtocolError } from '../group-description.ts';
import {
  AclOperationTypes,
  AclPermissionTypes,
  AclResourceTypes,
  ResourcePatternTypes,
} from '../constants.ts';

export interface Acl {
  principal: string;
  host: string;
  operation: AclOperationTypes;
  permissionType: AclPermissionTypes;
}

export interface AclResource {
  resourceType: AclResourceTypes;
  resourceName: string;
  resourcePatternType: ResourcePatternTypes;
}

export type AclEntry = Acl & AclResource;

export type DescribeAclResource = AclResource & { acls: Acl[] };

export interface DescribeAclResponse {
  throttleTime: number;
  errorCode: number;
  errorMessage?: string;
  resources: DescribeAclResource[];
}

export interface AclFilter {
  resourceType: AclResourceTypes;
  resourceName?: string;
  resourcePatternType: ResourcePatternTypes;
  principal?: string;
  host?: string;
  operation: AclOperationTypes;
  permissionType: AclPermissionTypes;
}

export interface MatchingAcl {
  errorCode: number;
  errorMessage?: string;
  resourceType: AclResourceTypes;
  resourceName: string;
  resourcePatternType: ResourcePatternTypes;
  principal: string;
  host: string;
  operation: AclOperationTypes;
  permissionType: AclPermissionTypes;
}

export interface DeleteAclFilterResponses {
  errorCode: number;
  errorMessage?: string;
  matchingAcls: MatchingAcl[];
}

export interface DeleteAclResponse {
  throttleTime: number;
  filterResponses: DeleteAclFilterResponses[];
}

const CREATE_ACLS = { request: createAclsRequest, response: createAclsResponse };
const DELETE_ACLS = { request: deleteAclsRequest, response: deleteAclsResponse };
const DESCRIBE_ACLS = { request: describeAclsRequest, response: describeAclsResponse };

/** @throws KafkaJSProtocolError, KafkaJSNonRetriableError, KafkaError */
export async function createAcls(client: Client, acl: readonly AclEntry[]): Promise<boolean> {
  checkList('ACL', acl);
  for (const entry of acl) {
    checkCodes(entry);
    for (const field of ['principal', 'host', 'resourceName'] as const)
      if (typeof entry[field] !== 'string')
        throw new KafkaJSNonRetriableError(`Invalid ACL array, the ${field} has to be a valid string`);
  }
  const { message } = await client.cluster.request(
    'controller',
    CREATE_ACLS,
    newCreateAclsRequest({ creations: [...acl] }),
  );
  const failed = message.results.find(({ errorCode }) => errorCode !== 0);
  if (failed !== undefined) throw createProtocolError(failed.errorCode, failed.errorMessage);
  return true;
}

/** @throws KafkaJSProtocolError, KafkaJSNonRetriableError, KafkaError */
export async function describeAcls(client: Client, filter: AclFilter): Promise<DescribeAclResponse> {
  checkCodes(filter);
  const { message } = await client.cluster.request(
    'any',
    DESCRIBE_ACLS,
    newDescribeAclsRequest(toFilterFields(filter)),
  );
  if (message.errorCode !== 0) throw createProtocolError(message.errorCode, message.errorMessage);
  return {
    throttleTime: 0,
    errorCode: 0,
    errorMessage: message.errorMessage as never,
    resources: message.resources.map(({ resourceType, resourceName, patternType, acls }) => ({
      resourceType: resourceType as AclResourceTypes,
      resourceName,
      resourcePatternType: patternType as ResourcePatternTypes,
      acls: acls.map(toAcl),
    })),
  };
}

/** @throws KafkaJSProtocolError, KafkaJSNonRetriableError, KafkaError */
export async function deleteAcls(client: Client, filters: readonly AclFilter[]): Promise<DeleteAclResponse> {
  checkList('ACL Filter', filters);
  for (const filter of filters) checkCodes(filter);
  const request = newDeleteAclsRequest({ filters: filters.map(toFilterFields) });
  const { message } = await client.cluster.request('controller', DELETE_ACLS, request);
  const failed = message.filterResults.find(({ errorCode }) => errorCode !== 0);
  if (failed !== undefined) throw createProtocolError(failed.errorCode, failed.errorMessage);
  return {
    throttleTime: 0,
    filterResponses: message.filterResults.map(({ errorCode, errorMessage, matchingAcls }) => ({
      errorCode,
      errorMessage: errorMessage as never,
      matchingAcls: matchingAcls.map((match) => ({
        errorCode: match.errorCode,
        errorMessage: match.errorMessage as never,
        resourceType: match.resourceType as AclResourceTypes,
        resourceName: match.resourceName,
        resourcePatternType: match.patternType as ResourcePatternTypes,
        ...toAcl(match),
      })),
    })),
  };
}

function toAcl(from: { principal: string; host: string; operation: number; permissionType: number }): Acl {
  return {
    principal: from.principal,
    host: from.host,
    operation: from.operation as AclOperationTypes,
    permissionType: from.permissionType as AclPermissionTypes,
  };
}

function toFilterFields(filter: AclFilter): Parameters<typeof newDescribeAclsRequest>[0] & {
  resourceTypeFilter: number;
  resourceNameFilter: string | null;
  patternTypeFilter: number;
  principalFilter: string | null;
  hostFilter: string | null;
  operation: number;
  permissionType: number;
} {
  return {
    resourceTypeFilter: filter.resourceType,
    resourceNameFilter: filter.resourceName ?? null,
    patternTypeFilter: filter.resourcePatternType,
    principalFilter: filter.principal ?? null,
    hostFilter: filter.host ?? null,
    operation: filter.operation,
    permissionType: filter.permissionType,
  };
}

function checkList(label: string, list: unknown): void {
  if (!Array.isArray(list) || list.length === 0)
    throw new KafkaJSNonRetriableError(`Invalid ${label} array ${String(list)}`);
}

function checkCodes(entry: Omit<AclFilter, 'resourceName' | 'principal' | 'host'>): void {
  const known = {
    operation: AclOperationTypes,
    resourcePatternType: ResourcePatternTypes,
    permissionType: AclPermissionTypes,
    resourceType: AclResourceTypes,
  };
  for (const [field, numbers] of Object.entries(known)) {
    const value = entry[field as keyof typeof known];
    if (!(Object.values(numbers) as number[]).includes(value))
      throw new KafkaJSNonRetriableError(`Invalid ${field}: ${String(value)}`);
  }
}
