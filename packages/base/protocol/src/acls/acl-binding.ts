// ACL bindings (KIP-11, KIP-290). A binding allows or denies an operation on a resource pattern for a
// principal and host.
//
// Invariants:
// - Two bindings are equal if and only if `aclKey` returns the same string for both.
// - A binding stored in the metadata never contains ANY or UNKNOWN.

/** Kafka's resource type codes. */
export const ResourceType = {
  UNKNOWN: 0,
  ANY: 1,
  TOPIC: 2,
  GROUP: 3,
  CLUSTER: 4,
  TRANSACTIONAL_ID: 5,
  DELEGATION_TOKEN: 6,
  USER: 7,
} as const;

/** How a resource name is matched: literally or as a prefix. ANY and MATCH occur only in filters. */
export const PatternType = { UNKNOWN: 0, ANY: 1, MATCH: 2, LITERAL: 3, PREFIXED: 4 } as const;

/** Kafka's ACL operation codes. */
export const AclOperation = {
  UNKNOWN: 0,
  ANY: 1,
  ALL: 2,
  READ: 3,
  WRITE: 4,
  CREATE: 5,
  DELETE: 6,
  ALTER: 7,
  DESCRIBE: 8,
  CLUSTER_ACTION: 9,
  DESCRIBE_CONFIGS: 10,
  ALTER_CONFIGS: 11,
  IDEMPOTENT_WRITE: 12,
  CREATE_TOKENS: 13,
  DESCRIBE_TOKENS: 14,
  TWO_PHASE_COMMIT: 15,
} as const;

export const PermissionType = { UNKNOWN: 0, ANY: 1, DENY: 2, ALLOW: 3 } as const;

/** The name of the only resource of type CLUSTER. */
export const CLUSTER_NAME = 'kafka-cluster';
/** As a literal resource name, matches every resource of the type. As a host, matches every host. */
export const WILDCARD = '*';
/** Matches every principal. */
export const WILDCARD_PRINCIPAL = 'User:*';

export interface AclBinding {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly patternType: number;
  /** `User:name`, or `User:*` for all users. */
  readonly principal: string;
  /** An IP address, a CIDR range such as `10.0.0.0/8`, or `*`. */
  readonly host: string;
  readonly operation: number;
  readonly permissionType: number;
}

/** Returns a string that uniquely identifies the binding. */
export function aclKey(acl: AclBinding): string {
  const { resourceType, resourceName, patternType, principal, host, operation, permissionType } = acl;
  return JSON.stringify([
    resourceType,
    patternType,
    resourceName,
    principal,
    host,
    operation,
    permissionType,
  ]);
}
