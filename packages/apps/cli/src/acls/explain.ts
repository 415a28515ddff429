// `moldau acls explain`: shows which operations a principal is allowed to perform, and the ACL that allows or
// denies each operation. It fetches the ACLs and evaluates them locally with the broker's own authorizer. No
// operation is attempted.

import type { Command } from 'commander';
import {
  type AccessDecision,
  type Acl,
  AclEvaluator,
  type AuthorizerPolicy,
  fetchAuthorizerPolicy,
} from '@moldau/client/admin';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, commandAction } from '../command/client-command.ts';
import { formatPrincipal, formatAclSentence, parsePrincipal } from './sentence.ts';
import {
  addAclResourceOptions,
  parseAclResource,
  type AclResourceOptions,
  type AclResource,
} from './acl-options.ts';

interface ExplainOptions extends AclResourceOptions {
  readonly user?: string;
  readonly from?: string;
}

/** One row of the output. */
export interface AclExplanation {
  readonly user: string;
  readonly operation: string;
  readonly allowed: boolean;
  readonly because: string;
}

export function addAclsExplain(parent: Command): void {
  addAclResourceOptions(clientCommand(parent, 'explain'))
    .description(
      'Show which operations are allowed on a topic, a group or the cluster, and which ACL decides ' +
        'each. Without --user, show every principal that has an ACL.',
    )
    .option('--user <name>', 'evaluate for this user')
    .option('--from <address>', 'evaluate for connections from this address')
    .action(
      commandAction<ExplainOptions>(async (context, options) => {
        const resource = parseAclResource(options);
        if (resource === undefined)
          throw usageFailure(
            'No resource was specified. Pass --topic, --group, --transactional-id or --cluster.',
          );
        const admin = await context.admin();
        const acls = await admin.acls.list({}, context.call);
        const policy = await fetchAuthorizerPolicy(admin, context.call);
        const explanations = explainAcls(acls, policy, resource, options);
        await context.output.show({
          data: explanations,
          tables: [
            {
              columns: [
                { head: 'user', shrinkTo: 12 },
                'operation',
                'may',
                { head: 'because', shrinkTo: 30 },
              ],
              rows: explanations.map(({ user, operation, allowed, because }) => [
                user,
                operation,
                allowed ? 'yes' : 'no',
                because,
              ]),
              empty:
                'There are no super users and no ACLs for this resource type. Pass --user to check one user.',
            },
          ],
        });
      }),
    );
}

/**
 * Evaluates every operation on the resource for `user`. Without `user`, evaluates them for all super users
 * and for all principals that have an ACL on this resource type.
 */
export function explainAcls(
  acls: readonly Required<Acl>[],
  policy: AuthorizerPolicy,
  { resourceType, resourceName }: AclResource,
  { user, from }: { readonly user?: string; readonly from?: string },
): readonly AclExplanation[] {
  const evaluator = new AclEvaluator(acls, policy);
  const principalsWithAcls = acls
    .filter((acl) => acl.resourceType === resourceType)
    .map(({ principal }) => principal);
  const principals =
    user === undefined
      ? [...new Set([...policy.superUsers, ...principalsWithAcls])].sort()
      : [parsePrincipal(user)];
  const hasHostSpecificAcls = from === undefined && acls.some(({ host }) => host !== '*');
  const formatReason = (reason: AccessDecision['reason']): string => {
    if (typeof reason === 'object') return formatAclSentence(reason);
    if (reason === 'super-user') return 'a super user (super.users)';
    if (reason === 'no-allow-acl')
      return hasHostSpecificAcls ? 'no ACL allows it from all hosts (see --from)' : 'no ACL allows it';
    return `no ACL matches the ${resourceType} (allow.everyone.if.no.acl.found=${policy.allowEveryoneIfNoAclFound})`;
  };
  return principals.flatMap((principal) =>
    evaluator
      .explain({ principal, host: from ?? '' }, resourceType, resourceName)
      .map(({ operation, allowed, reason }) => ({
        user: formatPrincipal(principal),
        operation,
        allowed,
        because: formatReason(reason),
      })),
  );
}
