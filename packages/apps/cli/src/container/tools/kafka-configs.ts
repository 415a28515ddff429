// Translates the command lines of kafka-configs.sh: configs, quotas and SCRAM users.
//
// Invariant: no error contains a config value, because it can be a password.
import { usageFailure } from '../../command/command-failure.ts';
import { declareOptions, type Invocation, type Translation, type Values } from './translation.ts';

/** Each entity type, with the option that selects one entity of it. */
const ENTITY_OPTIONS: Readonly<Record<string, string>> = {
  topics: 'topic',
  brokers: 'broker',
  groups: 'group',
  users: 'user',
  clients: 'client',
  ips: 'ip',
};
const QUOTA_ENTITIES = ['user', 'client', 'ip'];
const DEFAULT_ENTITY = '<default>';
const PASSWORD_VARIABLE = 'MOLDAU_NEW_PASSWORD';
const ENTITY = declareOptions(
  ['entity-type', 'entity-name', ...Object.values(ENTITY_OPTIONS)],
  ['entity-default'],
);

export const KAFKA_CONFIGS: readonly Translation[] = [
  {
    action: '--alter',
    options: { ...ENTITY, ...declareOptions(['add-config', 'delete-config']) },
    translate: alter,
  },
  { action: '--describe', options: { ...ENTITY, ...declareOptions([], ['all']) }, translate: describe },
];

interface Entity {
  readonly type: string;
  readonly name: string | undefined;
}

function parseEntity(values: Values): Entity {
  const name = values['entity-default'] ? DEFAULT_ENTITY : values['entity-name']?.[0];
  const entities = [
    ...(values['entity-type'] ?? []).map((type) => ({ type: ENTITY_OPTIONS[type], name })),
    ...Object.values(ENTITY_OPTIONS).flatMap((type) =>
      (values[type] ?? []).map((each) => ({ type, name: each })),
    ),
  ];
  const [{ type, name: selected } = {}] = entities;
  if (type === undefined || entities.length > 1 || (values['entity-name'] ?? []).length > 1)
    throw usageFailure(`Specify one entity, of the type ${Object.keys(ENTITY_OPTIONS).join(', ')}.`);
  return { type, name: selected };
}

function toResource({ type, name }: Entity): string[] {
  if (name === undefined) throw usageFailure('Specify the entity with --entity-name or --entity-default.');
  if (QUOTA_ENTITIES.includes(type)) return [`--${type}`, name];
  return type === 'broker' && name === DEFAULT_ENTITY ? ['brokers'] : [type, name];
}

function describe(values: Values): Invocation[] {
  const entity = parseEntity(values);
  if (!QUOTA_ENTITIES.includes(entity.type))
    return [{ argv: ['configs', 'get', ...toResource(entity), ...(values['all'] ? ['--all'] : [])] }];
  const quotas = { argv: ['quotas', 'list', ...(entity.name === undefined ? [] : toResource(entity))] };
  return entity.type === 'user' ? [quotas, { argv: ['users', 'list'] }] : [quotas];
}

function alter(values: Values): Invocation[] {
  const entity = parseEntity(values);
  const resource = toResource(entity);
  const added = (values['add-config'] ?? []).flatMap(parseAssignments);
  const deleted = (values['delete-config'] ?? []).flatMap((list) =>
    list.split(',').map((name) => name.trim()),
  );
  if (added.length + deleted.length === 0)
    throw usageFailure('--alter needs --add-config or --delete-config.');
  const isScram = (name: string): boolean => entity.type === 'user' && name.startsWith('SCRAM-');
  if (deleted.some(isScram))
    throw usageFailure('Deleting one SCRAM credential is not supported.', 'Use "moldau users remove".');
  const users = added
    .filter(([name]) => isScram(name))
    .map((credential) => setPassword(entity.name!, credential));
  if (new Set(users.map(({ environment }) => environment![PASSWORD_VARIABLE])).size > 1)
    throw usageFailure('A user has the same password for both SCRAM mechanisms.');
  const pairs = added.filter(([name]) => !isScram(name)).map((pair) => pair.join('='));
  if (QUOTA_ENTITIES.includes(entity.type)) {
    const changes = [
      ...pairs.flatMap((pair) => ['--quota', pair]),
      ...deleted.flatMap((name) => ['--remove', name]),
    ];
    return changes.length === 0 ? users : [...users, { argv: ['quotas', 'set', ...resource, ...changes] }];
  }
  return [
    ...(pairs.length > 0 ? [{ argv: ['configs', 'set', ...resource, ...pairs] }] : []),
    ...(deleted.length > 0 ? [{ argv: ['configs', 'unset', ...resource, ...deleted] }] : []),
  ];
}

function setPassword(user: string, [mechanism, text]: readonly [string, string]): Invocation {
  if (user === DEFAULT_ENTITY)
    throw usageFailure(`${mechanism} needs the name of a user. Pass --entity-name.`);
  // As in Kafka, the password extends to the end, so it can contain commas.
  const [, iterations, password] = /^(?:iterations=(\d+),)?password=([^]+)$/.exec(text) ?? [];
  if (password === undefined)
    throw usageFailure(`${mechanism} must have the form [iterations=N,password=TEXT].`);
  const options = ['--mechanism', mechanism, '--keep-static-password', '--password-env', PASSWORD_VARIABLE];
  return {
    argv: [
      'users',
      'set',
      user,
      ...options,
      ...(iterations === undefined ? [] : ['--iterations', iterations]),
    ],
    environment: { [PASSWORD_VARIABLE]: password },
  };
}

/** Parses `a=1,b=[2,3]`. Brackets group a value that contains commas. */
function parseAssignments(text: string): (readonly [string, string])[] {
  const matches = [...text.matchAll(/\s*([^=,]+)=(?:\[([^\]]*)\]|([^,]*))(?:,|$)/gy)];
  if (matches.reduce((length, [match]) => length + match.length, 0) !== text.length)
    throw usageFailure('--add-config must have the form name=value,name=[value,value].');
  return matches.map(([, name, grouped, plain]) => [name!.trim(), grouped ?? plain!.trim()]);
}
