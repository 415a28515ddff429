// Steps for ACLs and SCRAM users.
//
// Without an authorizer, both servers reject the ACL requests. To compare ACL handling, start both with
// authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer and
// allow.everyone.if.no.acl.found=true. The steps delete all ACLs afterwards, because other steps use the same
// Kafka.
import type { StructValue } from '@moldau/protocol/test-support';
import type { RunState, Step } from '../step.ts';
import { list } from './requests.ts';

const TOPIC = 2;
const GROUP = 3;
const CLUSTER = 4;
const ANY = 1;
const MATCH = 2;
const LITERAL = 3;
const PREFIXED = 4;
const READ = 3;
const WRITE = 4;
const DESCRIBE = 8;
const DENY = 2;
const ALLOW = 3;

interface Acl {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly resourcePatternType: number;
  readonly principal: string;
  readonly host: string;
  readonly operation: number;
  readonly permissionType: number;
}

const topicName = ({ run }: RunState): string => `access-${run}`;

const acl = (state: RunState, init: Partial<Acl> = {}): Acl => ({
  resourceType: TOPIC,
  resourceName: topicName(state),
  resourcePatternType: LITERAL,
  principal: 'User:oracle',
  host: '*',
  operation: READ,
  permissionType: ALLOW,
  ...init,
});

const create = (name: string, acls: (state: RunState) => readonly Acl[]): Step => ({
  name: `acls: create ${name}`,
  api: 'CreateAcls',
  propagates: true,
  fields: (state) => ({ creations: acls(state) }),
});

const aclFilter = (state: RunState, init: Record<string, unknown> = {}) => ({
  resourceTypeFilter: TOPIC,
  resourceNameFilter: topicName(state),
  patternTypeFilter: ANY,
  principalFilter: null,
  hostFilter: null,
  operation: ANY,
  permissionType: ANY,
  ...init,
});

/** Neither server guarantees an order. */
function sorted(response: StructValue): unknown {
  const text = (value: unknown): string => JSON.stringify(value);
  const inOrder = (values: unknown): unknown[] =>
    [...list(values ?? [])].sort((a, b) => (text(a) < text(b) ? -1 : 1));
  return {
    ...response,
    ...('resources' in response
      ? {
          resources: inOrder(
            list(response['resources']).map((resource) => ({ ...resource, acls: inOrder(resource['acls']) })),
          ),
        }
      : {}),
    ...('filterResults' in response
      ? {
          filterResults: list(response['filterResults']).map((result) => ({
            ...result,
            matchingAcls: inOrder(result['matchingAcls']),
          })),
        }
      : {}),
    ...('results' in response ? { results: inOrder(response['results']) } : {}),
  };
}

const describe = (name: string, init: (state: RunState) => Record<string, unknown> = () => ({})): Step => ({
  name: `acls: describe ${name}`,
  api: 'DescribeAcls',
  fields: (state) => aclFilter(state, init(state)),
  compared: sorted,
});

const remove = (name: string, filters: (state: RunState) => readonly Record<string, unknown>[]): Step => ({
  name: `acls: delete ${name}`,
  api: 'DeleteAcls',
  propagates: true,
  fields: (state) => ({ filters: filters(state) }),
  compared: sorted,
});

const ACL_STEPS: readonly Step[] = [
  create('two', (state) => [acl(state), acl(state, { operation: WRITE })]),
  create('a duplicate', (state) => [acl(state)]),
  create('a prefix and a wildcard', (state) => [
    acl(state, { resourceName: 'acc', resourcePatternType: PREFIXED, host: '192.0.2.1' }),
    acl(state, { resourceName: '*', principal: 'User:nobody', permissionType: DENY }),
  ]),
  create('with an empty name and a wrong cluster name', (state) => [
    acl(state, { resourceName: '' }),
    acl(state, { resourceType: CLUSTER }),
  ]),
  create('with ANY resource type', (state) => [acl(state, { resourceType: ANY })]),
  create('with ANY pattern type', (state) => [acl(state, { resourcePatternType: ANY })]),
  create('with MATCH pattern type', (state) => [acl(state, { resourcePatternType: MATCH })]),
  create('with ANY operation', (state) => [acl(state, { operation: ANY })]),
  create('with ANY permission', (state) => [acl(state, { permissionType: ANY })]),
  create('with an unknown operation', (state) => [acl(state, { operation: 99 })]),
  create('with a malformed principal', (state) => [acl(state, { principal: 'nobody' })]),
  create('nothing', () => []),
  describe('by name'),
  describe('matching the topic', () => ({ patternTypeFilter: MATCH })),
  describe('by operation', () => ({ operation: WRITE })),
  describe('by principal', () => ({ principalFilter: 'User:nobody', resourceNameFilter: null })),
  describe('prefixes', () => ({ patternTypeFilter: PREFIXED, resourceNameFilter: 'acc' })),
  describe('another resource type', () => ({ resourceTypeFilter: GROUP })),
  describe('by permission', () => ({ permissionType: DENY, resourceNameFilter: '*' })),
];

const CLEANUP_STEPS: readonly Step[] = [
  remove('by operation', (state) => [aclFilter(state, { operation: WRITE })]),
  remove('by two filters', (state) => [aclFilter(state), aclFilter(state, { operation: DESCRIBE })]),
  remove('the rest', () => [
    { ...aclFilter({ run: '' } as RunState), resourceTypeFilter: ANY, resourceNameFilter: null },
  ]),
  remove('nothing', () => []),
];

const upsertion = (state: RunState, name: string, init: Record<string, unknown> = {}) => ({
  name: `${name}-${state.run}`,
  mechanism: 1,
  iterations: 4096,
  salt: new Uint8Array(16).fill(3),
  saltedPassword: new Uint8Array(32).fill(5),
  ...init,
});

const alter = (name: string, fields: (state: RunState) => Record<string, unknown>): Step => ({
  name: `users: ${name}`,
  api: 'AlterUserScramCredentials',
  propagates: true,
  fields,
  compared: sorted,
});

const users = (name: string, names: (state: RunState) => readonly string[]): Step => ({
  name: `users: describe ${name}`,
  api: 'DescribeUserScramCredentials',
  fields: (state) => ({ users: names(state).map((user) => ({ name: `${user}-${state.run}` })) }),
  compared: sorted,
});

const USER_STEPS: readonly Step[] = [
  alter('set two', (state) => ({
    upsertions: [upsertion(state, 'a'), upsertion(state, 'b', { mechanism: 2, iterations: 8192 })],
  })),
  alter('set invalid credentials', (state) => ({
    upsertions: [
      upsertion(state, 'few', { iterations: 4095 }),
      upsertion(state, 'many', { iterations: 16_385 }),
      upsertion(state, 'odd', { mechanism: 7 }),
      { ...upsertion(state, ''), name: '' },
    ],
  })),
  alter('set one twice', (state) => ({
    upsertions: [upsertion(state, 'c'), upsertion(state, 'c', { mechanism: 2 })],
  })),
  alter('delete and set', (state) => ({
    deletions: [{ name: `a-${state.run}`, mechanism: 1 }],
    upsertions: [upsertion(state, 'a', { mechanism: 2 })],
  })),
  alter('delete unknown credentials', (state) => ({
    deletions: [
      { name: `none-${state.run}`, mechanism: 1 },
      { name: `a-${state.run}`, mechanism: 2 },
      { name: `b-${state.run}`, mechanism: 9 },
    ],
  })),
  users('two known and one unknown', () => ['a', 'b', 'none']),
  users('one twice', () => ['a', 'a']),
  alter('delete both', (state) => ({
    deletions: [
      { name: `a-${state.run}`, mechanism: 1 },
      { name: `b-${state.run}`, mechanism: 2 },
    ],
  })),
  users('deleted users', () => ['a', 'b']),
];

export const access: readonly Step[] = [...ACL_STEPS, ...CLEANUP_STEPS, ...USER_STEPS];
