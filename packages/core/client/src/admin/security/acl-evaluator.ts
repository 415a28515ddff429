// Explains what a principal may do with a resource, for the CLI and the console. It evaluates fetched ACLs
// with the same Authorizer that the broker uses. No operation is attempted.

import {
  type AclBinding,
  aclKey,
  AclOperation as OperationCode,
  Authorizer,
  PatternType,
  PermissionType,
  ResourceType,
  type Subject,
} from '@moldau/protocol/acls';
import type { Admin } from '../admin.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { Acl, AclOperation, AclResourceType } from './acls.ts';

/** The operations that apply to each resource type. */
const OPERATIONS: Readonly<Record<AclResourceType, readonly AclOperation[]>> = {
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

/** The broker configs that affect authorization. */
export interface AuthorizerPolicy {
  readonly superUsers: ReadonlySet<string>;
  readonly allowEveryoneIfNoAclFound: boolean;
  /** True if the broker sets one of these configs but withholds its value, as Apache Kafka does. */
  readonly isHidden?: boolean;
  /** True for Moldau, in which a schedule topic has the ACLs of its target. */
  readonly protectsSchedules?: boolean;
}

export interface AccessDecision {
  readonly operation: AclOperation;
  readonly allowed: boolean;
  /** The deciding ACL, or the cause if no single ACL decided. */
  readonly reason: Required<Acl> | 'super-user' | 'no-acl-found' | 'no-allow-acl';
}

export class AclEvaluator {
  readonly #aclsByBinding: ReadonlyMap<AclBinding, Required<Acl>>;
  readonly #authorizer: Authorizer;

  constructor(acls: readonly Required<Acl>[], policy: AuthorizerPolicy) {
    this.#aclsByBinding = new Map(acls.map((acl) => [toAclBinding(acl), acl]));
    const bindings = [...this.#aclsByBinding.keys()];
    this.#authorizer = new Authorizer({
      ...policy,
      acls: new Map(bindings.map((each) => [aclKey(each), each])),
    });
  }

  /** Returns the decision for each operation that applies to the resource type. */
  explain(subject: Subject, resourceType: AclResourceType, resourceName: string): AccessDecision[] {
    return OPERATIONS[resourceType].map((operation) => {
      const { allowed, reason } = this.#authorizer.decide(
        subject,
        lookupCode(OperationCode, operation),
        lookupCode(ResourceType, resourceType),
        resourceName,
      );
      return {
        operation,
        allowed,
        reason: typeof reason === 'string' ? reason : this.#aclsByBinding.get(reason)!,
      };
    });
  }
}

/**
 * Reads the policy from the first broker's configs.
 *
 * @throws KafkaError CLUSTER_AUTHORIZATION_FAILED without DESCRIBE_CONFIGS on the cluster
 */
export async function fetchAuthorizerPolicy(admin: Admin, options: CallOptions): Promise<AuthorizerPolicy> {
  const { brokers } = await admin.cluster.describe(options);
  const config = await admin.configs.describe({ type: 'broker', name: String(brokers[0]?.id ?? 0) }, options);
  const superUsers = config.get('super.users');
  const allowEveryone = config.get('allow.everyone.if.no.acl.found');
  const principals = (superUsers?.value ?? '').split(';').map((each) => each.trim());
  return {
    superUsers: new Set(principals.filter((each) => each !== '')),
    allowEveryoneIfNoAclFound: allowEveryone?.value?.toLowerCase() === 'true',
    protectsSchedules: config.get('moldau.scheduler.enable') !== undefined,
    isHidden: [superUsers, allowEveryone].some((entry) => entry?.sensitive === true),
  };
}

/** Looks up a protocol code by its name. For example, `alter-configs` maps to the code of ALTER_CONFIGS. */
function lookupCode(codes: Readonly<Record<string, number>>, name: string): number {
  return codes[name.toUpperCase().replaceAll('-', '_')] ?? 0;
}

export function toAclBinding(acl: Required<Acl>): AclBinding {
  return {
    resourceType: lookupCode(ResourceType, acl.resourceType),
    resourceName: acl.resourceName,
    patternType: lookupCode(PatternType, acl.pattern),
    principal: acl.principal,
    host: acl.host,
    operation: lookupCode(OperationCode, acl.operation),
    permissionType: lookupCode(PermissionType, acl.permission),
  };
}
