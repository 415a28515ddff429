// `moldau acls explain`: shows which operations a principal may perform and which ACL decides each. It
// fetches the ACLs and evaluates them locally with the broker's own authorizer. No operation is attempted.

import type { Command } from 'commander';
import {
  aclKey,
  AclOperation,
  PatternType,
  PermissionType,
  ResourceType,
  type AclBinding,
} from '@moldau/broker/image/acl-binding.ts';
import { Authorizer, type Decision } from '@moldau/broker/security/acls/authorizer.ts';
import type { Acl, AclResourceType } from '@moldau/client/admin/security/acls.ts';
import type { Admin } from '@moldau/client/admin/admin.ts';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, runs, type CommandContext } from '../command/client-command.ts';
import { nameOfPrincipal, phraseOf, principalFrom } from './phrase.ts';
import { addAboutOptions, resourceOf, type AboutOptions, type AclResource } from './rule-options.ts';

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

interface ExplainOptions extends AboutOptions {
  readonly user?: string;
  readonly from?: string;
}

/** One row of the output. */
export interface Explained {
  readonly user: string;
  readonly operation: string;
  readonly allowed: boolean;
  readonly because: string;
}

export function addRulesExplain(parent: Command): void {
  addAboutOptions(clientCommand(parent, 'explain'))
    .description(
      'Show which operations are allowed on a topic, a group or the cluster, and which ACL decides ' + 'each. Without --user, show every principal that has an ACL.',
    )
    .option('--user <name>', 'evaluate for this user')
    .option('--from <address>', 'evaluate for connections from this address')
    .action(
      runs<ExplainOptions>(async (context, options) => {
        const resource = resourceOf(options);
        if (resource === undefined)
          throw usageFailure('No resource was specified. Pass --topic, --group, --transactional-id or --cluster.');
        const admin = await context.admin();
        const [acls, policy] = [await admin.acls.list({}, context.call), await policyOf(admin, context)];
        const explained = explainRules(acls, policy, resource, options);
        await context.output.show({
          data: explained,
          tables: [
            {
              columns: [
                { head: 'user', shrinkTo: 12 },
                'operation',
                'may',
                { head: 'because', shrinkTo: 30 },
              ],
              rows: explained.map(({ user, operation, allowed, because }) => [
                user,
                operation,
                allowed ? 'yes' : 'no',
                because,
              ]),
              empty: 'No ACL applies to this resource type. Only super users have access.',
            },
          ],
        });
      }),
    );
}

/** The broker configs that affect authorization. */
export interface Policy {
  readonly superUsers: ReadonlySet<string>;
  readonly allowEveryoneIfNoAclFound: boolean;
}

async function policyOf(admin: Admin, context: CommandContext): Promise<Policy> {
  const { brokers } = await admin.cluster.describe(context.call);
  const name = String(brokers[0]?.id ?? 0);
  const settings = await admin.configs.describe({ type: 'broker', name }, context.call);
  const valueOf = (key: string): string => settings.get(key)?.value ?? '';
  return {
    superUsers: new Set(
      valueOf('super.users')
        .split(';')
        .map((each) => each.trim())
        .filter((each) => each !== ''),
    ),
    allowEveryoneIfNoAclFound: valueOf('allow.everyone.if.no.acl.found') === 'true',
  };
}

/**
 * Evaluates every operation on the resource, for `user` or for all principals that have an ACL on this
 * resource type.
 */
export function explainRules(
  acls: readonly Required<Acl>[],
  policy: Policy,
  { resourceType, resourceName }: AclResource,
  { user, from }: { readonly user?: string; readonly from?: string },
): readonly Explained[] {
  const bindings = new Map(acls.map((acl) => [aclKey(bindingOf(acl)), acl]));
  const authorizer = new Authorizer({
    acls: new Map(acls.map((acl) => [aclKey(bindingOf(acl)), bindingOf(acl)])),
    ...policy,
  });
  const named = acls.filter((acl) => acl.resourceType === resourceType).map(({ principal }) => principal);
  const principals =
    user === undefined ? [...new Set([...policy.superUsers, ...named])].sort() : [principalFrom(user)];
  const isAboutAddresses = from === undefined && acls.some(({ host }) => host !== '*');
  const reason = ({ by }: Decision): string => {
    if (typeof by === 'object') return phraseOf(bindings.get(aclKey(by)) as Required<Acl>);
    if (by === 'super-user') return 'a super user (super.users)';
    if (by === 'no-rule-allows-it')
      return isAboutAddresses ? 'no ACL allows it from all hosts (see --from)' : 'no ACL allows it';
    return `no ACL matches the ${resourceType} (allow.everyone.if.no.acl.found=${policy.allowEveryoneIfNoAclFound})`;
  };
  return principals.flatMap((principal) =>
    (OPERATIONS[resourceType] ?? []).map((operation) => {
      const decision = authorizer.decide(
        { principal, host: from ?? '' },
        code(AclOperation, operation),
        code(ResourceType, resourceType),
        resourceName,
      );
      return {
        user: nameOfPrincipal(principal),
        operation,
        allowed: decision.allowed,
        because: reason(decision),
      };
    }),
  );
}

/** Looks up a code by its CLI name: `alter-configs` is ALTER_CONFIGS. */
function code(codes: Readonly<Record<string, number>>, name: string): number {
  return codes[name.toUpperCase().replaceAll('-', '_')] ?? 0;
}

function bindingOf(acl: Required<Acl>): AclBinding {
  return {
    resourceType: code(ResourceType, acl.resourceType),
    resourceName: acl.resourceName,
    patternType: code(PatternType, acl.pattern),
    principal: acl.principal,
    host: acl.host,
    operation: code(AclOperation, acl.operation),
    permissionType: code(PermissionType, acl.permission),
  };
}
