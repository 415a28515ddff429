// `moldau acls explain`: shows which operations a principal is allowed to perform, and the ACL that allows or
// denies each operation. It fetches the ACLs and evaluates them locally with the broker's own authorizer. No
// operation is attempted.

import type { Command } from 'commander';
import {
  type AclBinding,
  aclKey,
  AclOperation,
  type AuthorizationDecision,
  Authorizer,
  PatternType,
  PermissionType,
  ResourceType,
} from '@moldau/broker/acls';
import type { Acl, AclResourceType } from '@moldau/client/admin';
import type { Admin } from '@moldau/client';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { formatPrincipal, formatAclSentence, parsePrincipal } from './sentence.ts';
import {
  addAclResourceOptions,
  parseAclResource,
  type AclResourceOptions,
  type AclResource,
} from './acl-options.ts';

/** The operations that apply to each resource type. */
const OPERATIONS: Readonly<Partial<Record<AclResourceType, readonly string[]>>> = {
  topic: ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describe-configs', 'alter-configs'],
  group: ['read', 'delete', 'describe', 'describe-configs', 'alter-configs'],
  'transactional-id': ['write', 'describe'],
  cluster: [
    'create',
    'alter',
    'describe',
    'cluster-action',
    'describe-configs',
    'alter-configs',
    'idempotent-write',
  ],
  'delegation-token': ['describe'],
  user: ['create-tokens', 'describe-tokens'],
};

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
        const [acls, policy] = [await admin.acls.list({}, context.call), await fetchPolicy(admin, context)];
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

/** The broker configs that affect authorization. */
export interface AuthorizerPolicy {
  readonly superUsers: ReadonlySet<string>;
  readonly allowEveryoneIfNoAclFound: boolean;
}

async function fetchPolicy(admin: Admin, context: CommandContext): Promise<AuthorizerPolicy> {
  const { brokers } = await admin.cluster.describe(context.call);
  const name = String(brokers[0]?.id ?? 0);
  const config = await admin.configs.describe({ type: 'broker', name }, context.call);
  const getValue = (key: string): string => config.get(key)?.value ?? '';
  return {
    superUsers: new Set(
      getValue('super.users')
        .split(';')
        .map((each) => each.trim())
        .filter((each) => each !== ''),
    ),
    allowEveryoneIfNoAclFound: getValue('allow.everyone.if.no.acl.found') === 'true',
  };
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
  const aclsByKey = new Map(acls.map((acl) => [aclKey(toAclBinding(acl)), acl]));
  const authorizer = new Authorizer({
    acls: new Map(acls.map((acl) => [aclKey(toAclBinding(acl)), toAclBinding(acl)])),
    ...policy,
  });
  const principalsWithAcls = acls
    .filter((acl) => acl.resourceType === resourceType)
    .map(({ principal }) => principal);
  const principals =
    user === undefined
      ? [...new Set([...policy.superUsers, ...principalsWithAcls])].sort()
      : [parsePrincipal(user)];
  const hasHostSpecificAcls = from === undefined && acls.some(({ host }) => host !== '*');
  const reason = ({ reason }: AuthorizationDecision): string => {
    if (typeof reason === 'object') return formatAclSentence(aclsByKey.get(aclKey(reason)) as Required<Acl>);
    if (reason === 'super-user') return 'a super user (super.users)';
    if (reason === 'no-allow-acl')
      return hasHostSpecificAcls ? 'no ACL allows it from all hosts (see --from)' : 'no ACL allows it';
    return `no ACL matches the ${resourceType} (allow.everyone.if.no.acl.found=${policy.allowEveryoneIfNoAclFound})`;
  };
  return principals.flatMap((principal) =>
    (OPERATIONS[resourceType] ?? []).map((operation) => {
      const decision = authorizer.decide(
        { principal, host: from ?? '' },
        lookupCode(AclOperation, operation),
        lookupCode(ResourceType, resourceType),
        resourceName,
      );
      return {
        user: formatPrincipal(principal),
        operation,
        allowed: decision.allowed,
        because: reason(decision),
      };
    }),
  );
}

/**
 * Looks up a protocol code by its CLI name. For example, `alter-configs` maps to the code of ALTER_CONFIGS.
 */
function lookupCode(codes: Readonly<Record<string, number>>, name: string): number {
  return codes[name.toUpperCase().replaceAll('-', '_')] ?? 0;
}

function toAclBinding(acl: Required<Acl>): AclBinding {
  return {
    resourceType: lookupCode(ResourceType, acl.resourceType),
    resourceName: acl.resourceName,
    patternType: lookupCode(PatternType, acl.pattern),
    principal: acl.principal,
    host: acl.host,
    operation: lookupCode(AclOperation, acl.operation),
    permissionType: lookupCode(PermissionType, acl.permission),
  };
}
