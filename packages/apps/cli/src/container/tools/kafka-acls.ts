// Translates the command lines of kafka-acls.sh.
//
// Invariant: the ACLs are exactly those that Kafka's script would create.
import { usageFailure } from '../../command/command-failure.ts';
import { declareOptions, type Invocation, type Translation, type Values } from './translation.ts';

const NAMED_RESOURCES = ['topic', 'group', 'transactional-id'];

/** The operations that each convenience flag grants, by resource. */
const ROLES: Readonly<Record<string, Values>> = {
  producer: { topic: ['write', 'describe', 'create'], 'transactional-id': ['write', 'describe'] },
  consumer: { topic: ['read', 'describe'], group: ['read'] },
  idempotent: { cluster: ['idempotent-write'] },
};

export const KAFKA_ACLS: readonly Translation[] = [
  {
    action: '--add',
    options: declareOptions(
      [
        ...NAMED_RESOURCES,
        ...['allow', 'deny'].flatMap((permission) => [`${permission}-principal`, `${permission}-host`]),
        'operation',
        'resource-pattern-type',
      ],
      ['cluster', 'force', ...Object.keys(ROLES)],
    ),
    translate: add,
  },
  {
    action: '--list',
    options: declareOptions(NAMED_RESOURCES, ['cluster']),
    translate: (values) => [{ argv: ['acls', 'list', ...listResources(values).flatMap(({ argv }) => argv)] }],
  },
];

function listResources(values: Values): { readonly type: string; readonly argv: readonly string[] }[] {
  return [
    ...NAMED_RESOURCES.flatMap((type) =>
      (values[type] ?? []).map((name) => ({ type, argv: [`--${type}`, name] })),
    ),
    ...(values['cluster'] || values['idempotent'] ? [{ type: 'cluster', argv: ['--cluster'] }] : []),
  ];
}

function add(values: Values): Invocation[] {
  const pattern = values['resource-pattern-type']?.[0]?.toLowerCase() ?? 'literal';
  if (pattern !== 'literal' && pattern !== 'prefixed')
    throw usageFailure('--resource-pattern-type must be literal or prefixed.');
  const roles = Object.keys(ROLES).filter((role) => values[role]);
  if (roles.length > 0 && (values['operation'] || values['deny-principal']))
    throw usageFailure(`--${roles[0]} cannot be used with --operation or --deny-principal.`);
  // Each ACL is a command of its own. If one fails, no access must be allowed without its exceptions.
  const grants = ['deny', 'allow'].flatMap((permission) =>
    (values[`${permission}-principal`] ?? []).flatMap((principal) =>
      (values[`${permission}-host`] ?? ['*']).map((host) => [
        '--principal',
        principal.trim(),
        '--host',
        host,
        ...(permission === 'deny' ? ['--deny'] : []),
      ]),
    ),
  );
  const invocations = listResources(values).flatMap(({ type, argv }) => {
    const operations =
      roles.length > 0 ? roles.flatMap((role) => ROLES[role]![type] ?? []) : (values['operation'] ?? ['all']);
    if (operations.length === 0) throw usageFailure(`--${roles[0]} does not apply to --${type}.`);
    const resource = pattern === 'prefixed' && type !== 'cluster' ? [...argv, '--prefixed'] : argv;
    return grants.map((grant) => ({
      argv: ['acls', 'add', ...resource, ...grant, '--operation', [...new Set(operations)].join(',')],
    }));
  });
  if (invocations.length === 0)
    throw usageFailure('--add needs a resource, and --allow-principal or --deny-principal.');
  return invocations;
}
