// The rounds of the ACL comparison. Each round gives the client different ACLs. Every operation has three
// rounds: granted alone, granted together with full access to the other resource types, and denied while
// everything else is allowed.
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/broker/image/acl-binding.ts';

/** The ACLs apply to resource names with this prefix, and to the cluster. */
export const PREFIX = 'm-';

export interface Rule {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly resourcePatternType: number;
  readonly operation: number;
  readonly permissionType: number;
}

export interface Round {
  /** For example `only TOPIC READ`. The name is a key in kafka-responses.txt. */
  readonly name: string;
  readonly rules: readonly Rule[];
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

const rule = (type: Type, operation: number, permissionType: number = PermissionType.ALLOW): Rule => ({
  resourceType: ResourceType[type],
  resourceName: type === 'CLUSTER' ? 'kafka-cluster' : PREFIX,
  resourcePatternType: type === 'CLUSTER' ? PatternType.LITERAL : PatternType.PREFIXED,
  operation,
  permissionType,
});
const all = (types: readonly Type[]): Rule[] => types.map((type) => rule(type, AclOperation.ALL));

function nameOf(operation: number): string {
  return Object.entries(AclOperation).find(([, code]) => code === operation)?.[0] ?? '';
}

export const ROUNDS: readonly Round[] = [
  { name: 'nothing', rules: [] },
  { name: 'everything', rules: all(TYPES) },
  ...TYPES.flatMap((type) =>
    OPERATIONS[type].flatMap((operation): Round[] => {
      const name = `${type} ${nameOf(operation)}`;
      const others = TYPES.filter((other) => other !== type);
      return [
        { name: `only ${name}`, rules: [rule(type, operation)] },
        { name: `${name} and all else`, rules: [rule(type, operation), ...all(others)] },
        { name: `not ${name}`, rules: [rule(type, operation, PermissionType.DENY), ...all(TYPES)] },
      ];
    }),
  ),
];
