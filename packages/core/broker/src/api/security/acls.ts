// CreateAcls, DeleteAcls and DescribeAcls. They require an authorizer and the matching permission on the
// cluster.
import {
  createAclsRequest,
  type CreateAclsRequest,
  createAclsResponse,
  type CreateAclsResponse,
  newAclCreationResult,
  newCreateAclsResponse,
} from '@moldau/protocol/messages/create-acls';
import {
  type DeleteAclsFilter,
  deleteAclsRequest,
  type DeleteAclsRequest,
  deleteAclsResponse,
  type DeleteAclsResponse,
  newDeleteAclsFilterResult,
  newDeleteAclsMatchingAcl,
  newDeleteAclsResponse,
} from '@moldau/protocol/messages/delete-acls';
import {
  describeAclsRequest,
  type DescribeAclsRequest,
  type DescribeAclsResource,
  describeAclsResponse,
  type DescribeAclsResponse,
  newAclDescription,
  newDescribeAclsResource,
  newDescribeAclsResponse,
} from '@moldau/protocol/messages/describe-acls';
import { ErrorCode } from '@moldau/protocol';
import {
  type AclBinding,
  type AclFilter,
  AclOperation,
  CLUSTER_NAME,
  matchesFilter,
  PatternType,
  PermissionType,
  ResourceType,
  validateAclFilter,
} from '@moldau/protocol/acls';
import { errorOutcome, type Outcome } from '../../config/outcome.ts';
import { enumName } from '../../instrumentation/audit-log.ts';
import {
  createAcls as decideCreateAcls,
  deleteAcls as decideDeleteAcls,
  type DeletedAcls,
  MAX_ACLS,
} from '../../security/acls/alter-acls.ts';
import { defineApi, listNames, succeeded } from '../define-api.ts';
import { CLUSTER_DENIED_MESSAGE } from '../guard.ts';
import { proposeAccessChange } from '../propose.ts';
import type { RequestContext, BrokerContext } from '../context.ts';

const TOO_MANY_CREATIONS = errorOutcome(
  ErrorCode.POLICY_VIOLATION,
  `A request can create at most ${MAX_ACLS} ACLs.`,
);

export const createAcls = defineApi<CreateAclsRequest, CreateAclsResponse>({
  request: createAclsRequest,
  response: createAclsResponse,
  audit: ({ creations }, { results }) => [
    {
      action: 'acl.add',
      resources: listNames(
        creations.entries(),
        ([index, { resourcePatternType: patternType, ...acl }]) =>
          results[index]?.errorCode === ErrorCode.NONE && formatAcl({ ...acl, patternType }),
      ),
    },
  ],
  chunking: {
    levels: [{ requestField: 'creations', responseField: 'results', keyFields: undefined }],
    size: 500,
    checkWholeRequest(broker, { creations }: CreateAclsRequest, context) {
      if (creations.length <= MAX_ACLS) return undefined;
      const error = checkAlterAcls(broker, context) ?? TOO_MANY_CREATIONS;
      return (chunk: CreateAclsRequest) => toCreationResponse(chunk.creations.map(() => error));
    },
  },
  async handle(broker, context, request) {
    const bindings = request.creations.map(({ resourcePatternType, ...binding }) => ({
      ...binding,
      patternType: resourcePatternType,
    }));
    const denied = checkAlterAcls(broker, context);
    if (denied !== undefined) return toCreationResponse(bindings.map(() => denied));
    const { result, failure } = await proposeAccessChange(broker, context, (image) =>
      decideCreateAcls(image, bindings),
    );
    return toCreationResponse(result ?? bindings.map(() => failure));
  },
});

function toCreationResponse(outcomes: readonly Outcome[]): CreateAclsResponse {
  return newCreateAclsResponse({
    results: outcomes.map(({ errorCode, errorMessage }) => newAclCreationResult({ errorCode, errorMessage })),
  });
}

export const deleteAcls = defineApi<DeleteAclsRequest, DeleteAclsResponse>({
  request: deleteAclsRequest,
  response: deleteAclsResponse,
  audit: (_, { filterResults }) => [
    {
      action: 'acl.remove',
      resources: listNames(filterResults, ({ matchingAcls }) =>
        listNames(matchingAcls, (acl) => succeeded(acl) && formatAcl(acl)),
      ),
    },
  ],
  chunking: {
    levels: [{ requestField: 'filters', responseField: 'filterResults', keyFields: undefined }],
    size: 500,
  },
  async handle(broker, context, request) {
    const filters = request.filters.map(toAclFilter);
    const toResponse = (outcomes: readonly DeletedAcls[]) =>
      newDeleteAclsResponse({
        filterResults: outcomes.map(({ errorCode, errorMessage, deleted }) =>
          newDeleteAclsFilterResult({
            errorCode,
            errorMessage,
            matchingAcls: deleted.map((acl) => newDeleteAclsMatchingAcl({ ...acl, errorMessage: null })),
          }),
        ),
      });
    const denied = checkAlterAcls(broker, context);
    if (denied !== undefined) return toResponse(filters.map(() => ({ ...denied, deleted: [] })));
    const { result, failure } = await proposeAccessChange(broker, context, (image) =>
      decideDeleteAcls(image, filters, broker.access.indexOf(image.acls)),
    );
    return toResponse(result ?? filters.map(() => ({ ...failure, deleted: [] })));
  },
});

function toAclFilter(filter: DeleteAclsFilter): AclFilter {
  return {
    resourceType: filter.resourceTypeFilter,
    resourceName: filter.resourceNameFilter,
    patternType: filter.patternTypeFilter,
    principal: filter.principalFilter,
    host: filter.hostFilter,
    operation: filter.operation,
    permissionType: filter.permissionType,
  };
}

export const describeAcls = defineApi<DescribeAclsRequest, DescribeAclsResponse>({
  request: describeAclsRequest,
  response: describeAclsResponse,
  handle(broker, context, request) {
    const denied = checkDescribeAcls(broker, context);
    if (denied !== undefined) return newDescribeAclsResponse(denied);
    const filter: AclFilter = {
      resourceType: request.resourceTypeFilter,
      resourceName: request.resourceNameFilter,
      patternType: request.patternTypeFilter,
      principal: request.principalFilter,
      host: request.hostFilter,
      operation: request.operation,
      permissionType: request.permissionType,
    };
    const error = validateAclFilter(filter);
    if (error !== undefined)
      return newDescribeAclsResponse({ errorCode: ErrorCode.INVALID_REQUEST, errorMessage: error });
    const resources = new Map<string, DescribeAclsResource>();
    for (const acl of broker.metadata.image.acls.values()) {
      if (!matchesFilter(filter, acl)) continue;
      const { resourceType, resourceName, patternType } = acl;
      const key = `${resourceType} ${patternType} ${resourceName}`;
      let resource = resources.get(key);
      if (resource === undefined) {
        resource = newDescribeAclsResource({ resourceType, resourceName, patternType, acls: [] });
        resources.set(key, resource);
      }
      resource.acls.push(newAclDescription(acl));
    }
    return newDescribeAclsResponse({ resources: [...resources.values()], errorMessage: null });
  },
});

/** Formats an ACL like `User:alice allow read topic orders* from *`. */
function formatAcl(acl: AclBinding): string {
  const suffix = acl.patternType === PatternType.PREFIXED ? '*' : '';
  return [
    acl.principal,
    enumName(PermissionType, acl.permissionType),
    enumName(AclOperation, acl.operation),
    enumName(ResourceType, acl.resourceType),
    `${acl.resourceName}${suffix}`,
    'from',
    acl.host,
  ].join(' ');
}

/** Returns the error, or undefined if the client may alter ACLs. */
function checkAlterAcls(broker: BrokerContext, context: RequestContext): Outcome | undefined {
  return checkAclAccess(broker, context, AclOperation.ALTER, 'No Authorizer is configured.');
}

/** Returns the error, or undefined if the client may describe ACLs. */
function checkDescribeAcls(broker: BrokerContext, context: RequestContext): Outcome | undefined {
  return checkAclAccess(broker, context, AclOperation.DESCRIBE, 'No Authorizer is configured on the broker');
}

function checkAclAccess(
  { access, audit }: BrokerContext,
  context: RequestContext,
  operation: number,
  disabledMessage: string,
): Outcome | undefined {
  if (!access.enabled) return errorOutcome(ErrorCode.SECURITY_DISABLED, disabledMessage);
  if (access.isAllowed(context, operation, ResourceType.CLUSTER, CLUSTER_NAME)) return undefined;
  audit.denied(context, enumName(AclOperation, operation), `cluster ${CLUSTER_NAME}`);
  return errorOutcome(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, CLUSTER_DENIED_MESSAGE);
}
