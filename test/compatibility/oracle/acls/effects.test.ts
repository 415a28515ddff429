// Tier: slow, because it takes many seconds.
// Tests the ACL matrix by its effects. `test/compatibility/oracle/acls/responses.test.ts` compares the
// responses to requests that change nothing. Here every request would change something, and the broker's
// whole state is compared before and after it.
//
// In every round, a request on a permitted resource must have exactly its listed effects if the round grants
// the permissions that Kafka documents for it, and none otherwise. The same request on a resource that no ACL
// names must have no effect in any round, unless a cluster permission covers it.
import assert from 'node:assert/strict';
import test from 'node:test';
import { type BrokerContext, ensureInternalTopic } from '@moldau/broker/test-support/internals';
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import { testBatch } from '@moldau/broker/test-support/storage';
import { createTopic, produce, simulate, type SimulatedCluster } from '@moldau/broker/test-support';
import { requestByName } from '../request-by-name.ts';
import { type Acl, ANY_ACL, PREFIX, ROUNDS } from './rounds.ts';

type Permission = `${'TOPIC' | 'GROUP' | 'TRANSACTIONAL_ID' | 'CLUSTER'} ${keyof typeof AclOperation}`;

interface Action {
  readonly api: string;
  readonly version?: number;
  /** `%` in a string stands for the prefix of the resource under test. */
  readonly fields: Record<string, unknown>;
  /** Any one of these sets authorizes the request. */
  readonly needs: readonly (readonly Permission[])[];
  /** The keys of `snapshot` that change. */
  readonly effects: readonly string[];
}

const BROKER_CONFIGS = [
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'offsets.topic.num.partitions=1',
  'transaction.state.log.num.partitions=1',
  'share.coordinator.state.topic.num.partitions=1',
];
const FORBIDDEN = 'other-';
const PROPAGATION_MS = 50;
const OFFSETS = 'log __consumer_offsets';
const TRANSACTIONS = 'log __transaction_state';

const action = (
  api: string,
  fields: Action['fields'],
  needs: Action['needs'],
  ...effects: string[]
): Action => ({ api, fields, needs, effects });
const alterConfig = (resourceType: number, resourceName: string, name: string, value: string) => ({
  resources: [{ resourceType, resourceName, configs: [{ name, value }] }],
});
const commit = (groupId: string, name: string) => ({
  groupId,
  generationIdOrMemberEpoch: -1,
  topics: [{ name, partitions: [{ partitionIndex: 0, committedOffset: 1 }] }],
});
const READ_BOTH: Action['needs'] = [['GROUP READ', 'TOPIC READ']];
const DLQ = 'errors.deadletterqueue.topic.name';
const SOME_ACL = {
  resourceType: 2,
  resourceName: '%x',
  resourcePatternType: 3,
  principal: 'User:x',
  host: '*',
  operation: 3,
  permissionType: 3,
};

const ACTIONS: readonly Action[] = [
  {
    ...action(
      'Produce',
      {
        acks: -1,
        timeoutMs: 1000,
        topicData: [{ name: '%topic', partitionData: [{ index: 0, records: testBatch(['x']) }] }],
      },
      [['TOPIC WRITE']],
      'log %topic',
    ),
    version: 12,
  },
  action(
    'DeleteRecords',
    { topics: [{ name: '%topic', partitions: [{ partitionIndex: 0, offset: 1 }] }] },
    [['TOPIC DELETE']],
    'log %topic',
  ),
  action(
    'CreateTopics',
    { topics: [{ name: '%new', numPartitions: 1, replicationFactor: 1 }] },
    [['TOPIC CREATE'], ['CLUSTER CREATE']],
    'topics %new',
    'log %new',
  ),
  action(
    'Metadata',
    { topics: [{ name: '%auto' }], allowAutoTopicCreation: true },
    [
      ['TOPIC DESCRIBE', 'TOPIC CREATE'],
      ['TOPIC DESCRIBE', 'CLUSTER CREATE'],
    ],
    'topics %auto',
    'log %auto',
  ),
  action(
    'CreatePartitions',
    { topics: [{ name: '%topic', count: 2, assignments: null }] },
    [['TOPIC ALTER']],
    'topics %topic',
  ),
  action(
    'DeleteTopics',
    { topics: [{ name: '%doomed' }] },
    [['TOPIC DELETE'], ['CLUSTER DELETE']],
    'topics %doomed',
    'log %doomed',
  ),
  ...['AlterConfigs', 'IncrementalAlterConfigs'].flatMap((api, i) => [
    action(
      api,
      alterConfig(2, '%topic', 'retention.bytes', `${1e9 + i}`),
      [['TOPIC ALTER_CONFIGS']],
      'topicConfigs %topic',
    ),
    action(
      api,
      alterConfig(32, `%${api}`, 'share.auto.offset.reset', 'earliest'),
      [['GROUP ALTER_CONFIGS']],
      `groupConfigs %${api}`,
    ),
    action(
      api,
      alterConfig(32, `m-${api}`, DLQ, '%dlq'),
      [['GROUP ALTER_CONFIGS', 'TOPIC WRITE']],
      `groupConfigs m-${api}`,
    ),
  ]),
  { ...action('OffsetCommit', commit('%group', 'm-topic'), READ_BOTH, OFFSETS), version: 9 },
  { ...action('OffsetCommit', commit('m-group', '%topic'), READ_BOTH, OFFSETS), version: 9 },
  action(
    'OffsetDelete',
    { groupId: 'm-group', topics: [{ name: '%topic', partitions: [{ partitionIndex: 0 }] }] },
    [['GROUP DELETE', 'TOPIC READ']],
    OFFSETS,
  ),
  action('DeleteGroups', { groupsNames: ['%doomed'] }, [['GROUP DELETE']], OFFSETS),
  action(
    'ConsumerGroupHeartbeat',
    {
      groupId: '%consumers',
      memberId: 'm',
      rebalanceTimeoutMs: 1000,
      subscribedTopicNames: ['m-topic'],
      topicPartitions: [],
    },
    [['GROUP READ', 'TOPIC DESCRIBE']],
    OFFSETS,
  ),
  action(
    'InitProducerId',
    { transactionalId: '%id', transactionTimeoutMs: 60_000 },
    [['TRANSACTIONAL_ID WRITE']],
    TRANSACTIONS,
  ),
];

/** These have no resource name, so they run once per round. */
const CLUSTER_ACTIONS: readonly Action[] = [
  action(
    'FindCoordinator',
    { keyType: 2, coordinatorKeys: ['g:AAAAAAAAAAAAAAAAAAAAAQ:0'] },
    [['CLUSTER CLUSTER_ACTION']],
    'topics __share_group_state',
    'topicConfigs __share_group_state',
    'log __share_group_state',
  ),
  action(
    'IncrementalAlterConfigs',
    alterConfig(4, '', 'log.retention.bytes', '1000000000'),
    [['CLUSTER ALTER_CONFIGS']],
    'brokerConfigs',
  ),
  action(
    'IncrementalAlterConfigs',
    alterConfig(16, 'metrics', 'interval.ms', '60000'),
    [['CLUSTER ALTER_CONFIGS']],
    'clientMetricsConfigs',
  ),
  action(
    'AlterClientQuotas',
    {
      entries: [
        { entity: [{ entityType: 'user', entityName: 'x' }], ops: [{ key: 'producer_byte_rate', value: 1 }] },
      ],
    },
    [['CLUSTER ALTER_CONFIGS']],
    'clientQuotas',
  ),
  action(
    'AlterUserScramCredentials',
    { upsertions: [{ name: 'x', mechanism: 1, iterations: 4096 }] },
    [['CLUSTER ALTER']],
    'scramCredentials',
  ),
  action('CreateAcls', { creations: [SOME_ACL] }, [['CLUSTER ALTER']], 'acls'),
  action('DeleteAcls', { filters: [{ ...ANY_ACL, hostFilter: 'admin' }] }, [['CLUSTER ALTER']], 'acls'),
];

/** These run last, because they need __share_group_state to exist. */
const SHARE_ACTIONS: readonly Action[] = [
  action(
    'AlterShareGroupOffsets',
    {
      groupId: '%shares',
      topics: [{ topicName: 'm-topic', partitions: [{ partitionIndex: 0, startOffset: 0 }] }],
    },
    READ_BOTH,
    'log __share_group_state',
  ),
  action(
    'AlterShareGroupOffsets',
    {
      groupId: 'm-shares',
      topics: [{ topicName: '%topic', partitions: [{ partitionIndex: 0, startOffset: 1 }] }],
    },
    READ_BOTH,
    'log __share_group_state',
  ),
];

/** The metadata and the extent of every topic's first partition, as comparable text by key. */
function snapshot({ metadata: { image }, partitions }: BrokerContext): Map<string, string> {
  const state = new Map<string, string>();
  const text = (value: unknown): string =>
    JSON.stringify(value, (_, each: unknown) => (each instanceof Map ? [...each] : each));
  for (const part of ['topics', 'topicConfigs', 'groupConfigs'] as const)
    for (const [name, value] of image[part]) state.set(`${part} ${name}`, text(value));
  for (const part of [
    'brokerConfigs',
    'clientMetricsConfigs',
    'clientQuotas',
    'acls',
    'scramCredentials',
    'delegationTokens',
    'features',
  ] as const)
    state.set(part, text([...image[part]]));
  for (const { name, id } of image.topics.values()) {
    const partition = partitions.get(id, 0);
    state.set(`log ${name}`, `${partition?.logStartOffset}-${partition?.highWatermark}`);
  }
  return state;
}

/** Kafka's semantics for the ACLs of one round, written independently of the broker's authorizer. */
function isGranted(acls: readonly Acl[], permission: Permission): boolean {
  const [type, operation] = permission.split(' ') as [keyof typeof ResourceType, keyof typeof AclOperation];
  const has = (permissionType: number, ...names: (keyof typeof AclOperation)[]): boolean =>
    acls.some(
      (acl) =>
        acl.resourceType === ResourceType[type] &&
        acl.permissionType === permissionType &&
        names.some((name) => acl.operation === AclOperation[name]),
    );
  const implying = operation === 'DESCRIBE' ? (['READ', 'WRITE', 'DELETE', 'ALTER'] as const) : [];
  return !has(PermissionType.DENY, operation) && has(PermissionType.ALLOW, operation, 'ALL', ...implying);
}

function withPrefix<Value>(value: Value, prefix: string): Value {
  if (typeof value === 'string') return value.replace('%', prefix) as Value;
  if (Array.isArray(value)) return value.map((item: unknown) => withPrefix(item, prefix)) as Value;
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, withPrefix(item, prefix)]),
  ) as Value;
}

/** Returns the requests whose effects differ from the expected ones. */
async function runRound(cluster: SimulatedCluster, acls: readonly Acl[]): Promise<string[]> {
  const { context: broker } = cluster.running.brokers[0]!;
  const everything = [
    ResourceType.TOPIC,
    ResourceType.GROUP,
    ResourceType.TRANSACTIONAL_ID,
    ResourceType.CLUSTER,
  ].map((resourceType) => ({
    resourceType,
    resourceName: '*',
    patternType: PatternType.LITERAL,
    operation: AclOperation.ALL,
    permissionType: PermissionType.ALLOW,
    host: 'admin',
  }));
  const roundAcls = acls.map(({ resourcePatternType, ...acl }) => ({
    ...acl,
    patternType: resourcePatternType,
    host: 'client',
  }));
  const added = [...everything, ...roundAcls].map((acl) => ({ ...acl, principal: 'User:ANONYMOUS' }));
  await broker.metadata.propose(() => ({
    changes: [{ kind: 'acls-changed', added, removed: [] }],
    response: 0,
  }));
  const [admin, client] = [await cluster.connect(0, 'admin'), await cluster.connect(0, 'client')];
  for (const keyType of [0, 1])
    await requestByName(admin, 'FindCoordinator', { keyType, coordinatorKeys: ['x'] });
  for (const prefix of [PREFIX, FORBIDDEN]) {
    for (const name of ['topic', 'doomed']) await createTopic(admin, prefix + name);
    await produce(admin, `${prefix}topic`, testBatch(['a', 'b']));
    for (const group of ['m-group', `${prefix}doomed`])
      await requestByName(admin, 'OffsetCommit', commit(group, `${prefix}topic`), 9);
  }
  const mismatches: string[] = [];
  const runAction = async (
    { api, version, fields, needs, effects }: Action,
    prefix: string,
    ignored = '',
  ): Promise<void> => {
    const before = snapshot(broker);
    await requestByName(client, api, withPrefix(fields, prefix), version);
    await cluster.sleep(PROPAGATION_MS);
    const after = snapshot(broker);
    const changed = [...new Set([...before.keys(), ...after.keys()])].filter(
      (key) => key !== ignored && before.get(key) !== after.get(key),
    );
    const covers = (permission: Permission): boolean =>
      isGranted(acls, permission) && (prefix === PREFIX || permission.startsWith('CLUSTER'));
    const expected = needs.some((set) => set.every(covers)) ? withPrefix(effects, prefix) : [];
    if (changed.toSorted().join() !== expected.toSorted().join())
      mismatches.push(`${api} on ${prefix}*: changed [${changed.join()}], expected [${expected.join()}]`);
  };
  for (const each of ACTIONS) for (const prefix of [FORBIDDEN, PREFIX]) await runAction(each, prefix);
  for (const each of CLUSTER_ACTIONS) await runAction(each, PREFIX);
  // As in Kafka, READ on the group alone is enough to create the empty share group in __consumer_offsets.
  const mayCreateGroup = isGranted(acls, 'GROUP READ') ? OFFSETS : '';
  await ensureInternalTopic(broker, '__share_group_state');
  await cluster.sleep(PROPAGATION_MS);
  for (const each of SHARE_ACTIONS)
    for (const prefix of [FORBIDDEN, PREFIX]) await runAction(each, prefix, mayCreateGroup);
  return mismatches;
}

test('a request changes exactly what its ACLs permit, for every set of ACLs', async () => {
  const mismatches: string[] = [];
  for (const { name, acls } of ROUNDS)
    await simulate({ config: BROKER_CONFIGS }, async (cluster) => {
      mismatches.push(...(await runRound(cluster, acls)).map((difference) => `${name}: ${difference}`));
    });
  assert.deepEqual(mismatches.slice(0, 20), []);
});
