// Managing ACLs requires an authorizer and the matching permission on the cluster.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { AclOperation, CLUSTER_NAME, ResourceType } from '../image/acl-binding.ts';
import { refusal, type Outcome } from '../settings/outcome.ts';
import { wordOf } from './audit/changes.ts';
import { CLUSTER_REFUSED } from './access/refusal-text.ts';
import type { RequestContext, Services } from './services.ts';

/** Returns the error, or undefined if the client may alter ACLs. */
export function mayAlterAcls(services: Services, context: RequestContext): Outcome | undefined {
  return refusalOf(services, context, AclOperation.ALTER, 'No Authorizer is configured.');
}

/** Returns the error, or undefined if the client may describe ACLs. */
export function mayDescribeAcls(services: Services, context: RequestContext): Outcome | undefined {
  return refusalOf(services, context, AclOperation.DESCRIBE, 'No Authorizer is configured on the broker');
}

function refusalOf(
  { access, audit }: Services,
  context: RequestContext,
  operation: number,
  disabled: string,
): Outcome | undefined {
  if (!access.enabled) return refusal(ErrorCode.SECURITY_DISABLED, disabled);
  if (access.may(context, operation, ResourceType.CLUSTER, CLUSTER_NAME)) return undefined;
  audit.refused(context, wordOf(AclOperation, operation), `cluster ${CLUSTER_NAME}`);
  return refusal(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, CLUSTER_REFUSED);
}
