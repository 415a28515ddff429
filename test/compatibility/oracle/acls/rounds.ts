// The rounds of the ACL comparison. Each round gives the client different ACLs. Every operation has three
// rounds: granted alone, granted together with full access to the other resource types, and denied while
// everything else is allowed.
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';

/** The ACLs apply to resource names with this prefix, and to the cluster. */
export const PREFIX = 'm-';

export interface Acl {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly resourcePatternType: number;
  readonly operation: number;
  readonly permissionType: number;
}

/** A filter that matches every ACL. */
export const ANY_ACL = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
};

export interface Round {
  /** For example `only TOPIC READ`. The name is a key in kafka-responses.txt. */
  readonly name: string;
  readonly acls: readonly Acl[];
}

const { READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS } =
  AclOperation;

/** The valid operations of each resource type, as in Kafka's AclEntry. */
const OPERATIONS = {
  TOPIC: [READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS],
  GROUP: [READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS],
  TRANSACTIONAL_ID: [WRITE, DESCRIBE],
  CLUSTER: [
    CREATE,
    ALTER,
    DESCRIBE,
    CLUSTER_ACTION,
    DESCRIBE_CONFIGS,
    ALTER_CONFIGS,
    AclOperation.IDEMPOTENT_WRITE,
  ],
} as const;

type Type = keyof typeof OPERATIONS;
const TYPES = Object.keys(OPERATIONS) as readonly Type[];

const acl = (type: Type, operation: number, permissionType: number = PermissionType.ALLOW): Acl => ({
  resourceType: ResourceType[type],
  resourceName: type === 'CLUSTER' ? 'kafka-cluster' : PREFIX,
  resourcePatternType: type === 'CLUSTER' ? PatternType.LITERAL : PatternType.PREFIXED,
  operation,
  permissionType,
});
const allowAll = (types: readonly Type[]): Acl[] => types.map((type) => acl(type, AclOperation.ALL));

export const ROUNDS: readonly Round[] = [
  { name: 'nothing', acls: [] },
  { name: 'everything', acls: allowAll(TYPES) },
  ...TYPES.flatMap((type) =>
    OPERATIONS[type].flatMap((operation): Round[] => {
      const name = `${type} ${operationName(operation)}`;
      const others = TYPES.filter((other) => other !== type);
      return [
        { name: `only ${name}`, acls: [acl(type, operation)] },
        { name: `${name} and all else`, acls: [acl(type, operation), ...allowAll(others)] },
        { name: `not ${name}`, acls: [acl(type, operation, PermissionType.DENY), ...allowAll(TYPES)] },
      ];
    }),
  ),
];

function operationName(operation: number): string {
  return Object.entries(AclOperation).find(([, code]) => code === operation)?.[0] ?? '';
}
