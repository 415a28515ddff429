// Managing ACLs requires an authorizer and the matching permission on the cluster.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { AclOperation, CLUSTER_NAME, ResourceType } from '../image/acl-binding.ts';
import { errorOutcome, type Outcome } from '../settings/outcome.ts';
import { enumName } from './audit/changes.ts';
import { CLUSTER_DENIED_MESSAGE } from './access/refusal-text.ts';
import type { RequestContext, Services } from './services.ts';

/** Returns the error, or undefined if the client may alter ACLs. */
export function checkAlterAcls(services: Services, context: RequestContext): Outcome | undefined {
  return checkAclAccess(services, context, AclOperation.ALTER, 'No Authorizer is configured.');
}

/** Returns the error, or undefined if the client may describe ACLs. */
export function checkDescribeAcls(services: Services, context: RequestContext): Outcome | undefined {
  return checkAclAccess(services, context, AclOperation.DESCRIBE, 'No Authorizer is configured on the broker');
}

function checkAclAccess(
  { access, audit }: Services,
  context: RequestContext,
  operation: number,
  disabledMessage: string,
): Outcome | undefined {
  if (!access.enabled) return errorOutcome(ErrorCode.SECURITY_DISABLED, disabledMessage);
  if (access.isAllowed(context, operation, ResourceType.CLUSTER, CLUSTER_NAME)) return undefined;
  audit.denied(context, enumName(AclOperation, operation), `cluster ${CLUSTER_NAME}`);
  return errorOutcome(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, CLUSTER_DENIED_MESSAGE);
}
