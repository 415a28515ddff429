// ACL checks for the config APIs. Topic and group configs need a permission on that resource. Broker, logger
// and client metrics configs need one on the cluster.
import {
  type AlterConfigsRequest,
  type AlterConfigsResponse,
  newAlterConfigsResourceResponse as newAlterResult,
} from '@moldau/protocol/generated/alter-configs.ts';
import {
  type DescribeConfigsRequest,
  type DescribeConfigsResponse,
  newDescribeConfigsResult,
} from '@moldau/protocol/generated/describe-configs.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  type IncrementalAlterConfigsRequest,
  type IncrementalAlterConfigsResponse,
  newAlterConfigsResourceResponse as newIncrementalResult,
} from '@moldau/protocol/generated/incremental-alter-configs.ts';
import type { AlterContext } from '../../config/alter-configs.ts';
import { ConfigResourceType } from '../../config/config-resource.ts';
import { errorOutcome } from '../../config/outcome.ts';
import { AclOperation } from '../../metadata/image/acl-binding.ts';
import { encodeGrantor, findMissingDeadLetterPermission } from '../../security/acls/dead-letter-access.ts';
import {
  CLUSTER_DENIED_MESSAGE,
  GROUP_DENIED_MESSAGE,
  type Guard,
  type RequestAuthorizer,
  splitByAccess,
  TOPIC_DENIED_MESSAGE,
} from '../guard.ts';
import type { RequestContext, BrokerContext } from '../context.ts';

interface ConfigResourceRef {
  readonly resourceType: number;
  readonly resourceName: string;
}

function isResourceAuthorized(
  acl: RequestAuthorizer,
  operation: number,
  { resourceType, resourceName }: ConfigResourceRef,
): boolean {
  switch (resourceType) {
    case ConfigResourceType.TOPIC:
      return acl.allowsTopic(operation, resourceName);
    case ConfigResourceType.GROUP:
      return acl.allowsGroup(operation, resourceName);
    default:
      return acl.allowsCluster(operation);
  }
}

function toResourceDenial({ resourceType, resourceName }: ConfigResourceRef) {
  switch (resourceType) {
    case ConfigResourceType.TOPIC:
      return denial(ErrorCode.TOPIC_AUTHORIZATION_FAILED, TOPIC_DENIED_MESSAGE);
    case ConfigResourceType.GROUP:
      return denial(ErrorCode.GROUP_AUTHORIZATION_FAILED, GROUP_DENIED_MESSAGE);
    default:
      return denial(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, CLUSTER_DENIED_MESSAGE);
  }
  function denial(errorCode: ErrorCode, errorMessage: string) {
    return { errorCode, errorMessage, resourceType, resourceName };
  }
}

export const describeConfigsGuard: Guard<DescribeConfigsRequest, DescribeConfigsResponse> = (
  acl,
  request,
) => {
  const { allowed, denied } = splitByAccess(request.resources, (resource) =>
    isResourceAuthorized(acl, AclOperation.DESCRIBE_CONFIGS, resource),
  );
  return {
    allowed: { ...request, resources: allowed },
    finish: ({ results }) =>
      void results.push(...denied.map((resource) => newDescribeConfigsResult(toResourceDenial(resource)))),
  };
};

export const alterConfigsGuard: Guard<AlterConfigsRequest, AlterConfigsResponse> = (acl, request) => {
  const { allowed, denied } = splitByAccess(request.resources, (resource) =>
    isResourceAuthorized(acl, AclOperation.ALTER_CONFIGS, resource),
  );
  return {
    allowed: { ...request, resources: allowed },
    finish: ({ responses }) =>
      void responses.push(...denied.map((resource) => newAlterResult(toResourceDenial(resource)))),
  };
};

export const incrementalAlterConfigsGuard: Guard<
  IncrementalAlterConfigsRequest,
  IncrementalAlterConfigsResponse
> = (acl, request) => {
  const { allowed, denied } = splitByAccess(request.resources, (resource) =>
    isResourceAuthorized(acl, AclOperation.ALTER_CONFIGS, resource),
  );
  return {
    allowed: { ...request, resources: allowed },
    finish: ({ responses }) =>
      void responses.push(...denied.map((resource) => newIncrementalResult(toResourceDenial(resource)))),
  };
};

/**
 * Checks the dead-letter topic that results from a config change. A guard cannot: it sees only the request.
 */
export function createDeadLetterAuthorizer(
  { access, audit, config }: BrokerContext,
  context: RequestContext,
): AlterContext['authorizeDeadLetters'] {
  if (!access.enabled) return undefined;
  return (image, topic) => {
    const createsTopic = config.share.createsDeadLetterTopics && !image.topics.has(topic);
    const missing = findMissingDeadLetterPermission(access, context, { topic, createsTopic });
    if (missing === undefined) return encodeGrantor(context);
    audit.denied(context, missing.operation, `topic ${topic}`);
    return errorOutcome(
      ErrorCode.TOPIC_AUTHORIZATION_FAILED,
      `Cannot configure dead-letter topic '${topic}': User:${context.principal} needs ${missing.operation.toUpperCase()} permission on it.`,
    );
  };
}
