// ACL checks for the config APIs. Topic and group configs need a permission on that resource. Broker, logger
// and client metrics configs need one on the cluster.
import {
  newAlterConfigsResourceResponse as newAlterResult,
  type AlterConfigsRequest,
  type AlterConfigsResponse,
} from '@moldau/protocol/generated/alter-configs.ts';
import {
  newDescribeConfigsResult,
  type DescribeConfigsRequest,
  type DescribeConfigsResponse,
} from '@moldau/protocol/generated/describe-configs.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newAlterConfigsResourceResponse as newIncrementalResult,
  type IncrementalAlterConfigsRequest,
  type IncrementalAlterConfigsResponse,
} from '@moldau/protocol/generated/incremental-alter-configs.ts';
import { AclOperation } from '../../image/acl-binding.ts';
import { encodeGrantor, missingDeadLetterPermission } from '../../security/acls/dead-letter-access.ts';
import type { AlterContext } from '../../settings/alter-configs.ts';
import { ConfigResourceType } from '../../settings/config-resource.ts';
import { refusal } from '../../settings/outcome.ts';
import type { RequestContext, Services } from '../services.ts';
import { split, type Asking, type Guard } from './guard.ts';
import { CLUSTER_REFUSED, GROUP_REFUSED, TOPIC_REFUSED } from './refusal-text.ts';

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

function may(asking: Asking, operation: number, { resourceType, resourceName }: Resource): boolean {
  switch (resourceType) {
    case ConfigResourceType.TOPIC:
      return asking.topic(operation, resourceName);
    case ConfigResourceType.GROUP:
      return asking.group(operation, resourceName);
    default:
      return asking.cluster(operation);
  }
}

function refusalOf({ resourceType, resourceName }: Resource) {
  switch (resourceType) {
    case ConfigResourceType.TOPIC:
      return refused(ErrorCode.TOPIC_AUTHORIZATION_FAILED, TOPIC_REFUSED);
    case ConfigResourceType.GROUP:
      return refused(ErrorCode.GROUP_AUTHORIZATION_FAILED, GROUP_REFUSED);
    default:
      return refused(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, CLUSTER_REFUSED);
  }
  function refused(errorCode: ErrorCode, errorMessage: string) {
    return { errorCode, errorMessage, resourceType, resourceName };
  }
}

export const describeConfigsGuard: Guard<DescribeConfigsRequest, DescribeConfigsResponse> = (asking, request) => {
  const { kept, refused } = split(request.resources, (resource) =>
    may(asking, AclOperation.DESCRIBE_CONFIGS, resource),
  );
  return {
    allowed: { ...request, resources: kept },
    finish: ({ results }) =>
      void results.push(...refused.map((resource) => newDescribeConfigsResult(refusalOf(resource)))),
  };
};

export const alterConfigsGuard: Guard<AlterConfigsRequest, AlterConfigsResponse> = (asking, request) => {
  const { kept, refused } = split(request.resources, (resource) =>
    may(asking, AclOperation.ALTER_CONFIGS, resource),
  );
  return {
    allowed: { ...request, resources: kept },
    finish: ({ responses }) =>
      void responses.push(...refused.map((resource) => newAlterResult(refusalOf(resource)))),
  };
};

export const incrementalAlterConfigsGuard: Guard<
  IncrementalAlterConfigsRequest,
  IncrementalAlterConfigsResponse
> = (asking, request) => {
  const { kept, refused } = split(request.resources, (resource) =>
    may(asking, AclOperation.ALTER_CONFIGS, resource),
  );
  return {
    allowed: { ...request, resources: kept },
    finish: ({ responses }) =>
      void responses.push(...refused.map((resource) => newIncrementalResult(refusalOf(resource)))),
  };
};

/** Checks the dead-letter topic that results from a config change. A guard cannot: it sees only the request. */
export function deadLetterAuthorizer(
  { access, audit, settings }: Services,
  context: RequestContext,
): AlterContext['authorizeDeadLetters'] {
  if (!access.enabled) return undefined;
  return (image, topic) => {
    const createsTopic = settings.share.createsDeadLetterTopics && !image.topics.has(topic);
    const missing = missingDeadLetterPermission(access, context, { topic, createsTopic });
    if (missing === undefined) return encodeGrantor(context);
    audit.refused(context, missing.operation, `topic ${topic}`);
    return refusal(
      ErrorCode.TOPIC_AUTHORIZATION_FAILED,
      `Cannot configure dead-letter topic '${topic}': User:${context.principal} needs ${missing.operation.toUpperCase()} permission on it.`,
    );
  };
}
