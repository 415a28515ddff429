// The stored values are from the metadata logs of the builds that their names give.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { migrateChanges, migrateSnapshot, planFinalChanges } from './migrate-metadata.ts';

const NOW_MS = 1_799_520_700_000;
const SNAPSHOT_OF_DFF8DBD2A = JSON.parse(
  '{"version":0,"clusterId":"","nextProducerId":0,"brokers":[],"topics":[],"configs":{"topic":{},' +
    '"broker":{},"group":{},"clientMetrics":{}},"runs":0,"features":{"metadata.version":30,' +
    '"transaction.version":2},"acls":[],"scramCredentials":[],"clientQuotas":[]}',
) as object;
const STANDBY_OF_AB9632BDD = {
  name: 'standby',
  state: 'following',
  definition: {
    topics: ['.*'],
    excludedTopics: [],
    groups: ['.*'],
    acls: false,
    schemas: false,
    standby: true,
    maxBytesPerSecond: 0,
  },
  brokers: ['127.0.0.1:25110'],
  security: 'plaintext',
  encryptedSource: 'moldau-encrypted:v1:FcOz4DC7TAb9gloMbJnw+A26nH1xJKj31P+mH0Vm9MGGIb6ZiEl2bzkpgPtl',
  sourceClusterId: '6X5wrHKkdBH0HZPdtGEP4w',
  completeAsOfMs: 0,
  releasedTopics: [],
};
const COPY = {
  mirror: 'standby',
  sourceId: '3YHrRVMyTm6Cn0vc3yt8CA',
  sinceMs: 1_799_520_635_699,
  initialEnds: [6],
  stopped: {},
  isClosing: false,
};
const PARTITION = { leader: 0, leaderEpoch: 10_013, replicas: [0], isr: [0] };
const FOLLOW_ORDERS = [
  { kind: 'topic-created', name: 'orders', id: COPY.sourceId, partitions: [PARTITION], configs: {} },
  { kind: 'mirrors-changed', topics: [['orders', COPY]] },
];
const { standby: _, ...DEFINITION } = STANDBY_OF_AB9632BDD.definition;
const FULL_MIRROR = { ...STANDBY_OF_AB9632BDD, definition: { ...DEFINITION, full: true } };

const setStandby = (fields: object = {}): object => ({
  kind: 'mirrors-changed',
  mirrors: [['standby', { ...STANDBY_OF_AB9632BDD, ...fields }]],
});
const setConfigs = (configs: object): object => ({
  kind: 'configs-changed',
  resource: 'broker',
  name: '',
  configs,
});

function collect<Result>(work: (notify: (message: string) => void) => Result): [Result, string] {
  const notices: string[] = [];
  return [work((message) => notices.push(message)), notices.join('\n')];
}

const planFinal = (changes: readonly object[], snapshot?: object) =>
  collect((notify) => planFinalChanges(snapshot, changes, NOW_MS, notify));

test('fills in the fields and the group protocols that the first snapshots lack', () => {
  const [snapshot, notices] = collect((notify) => migrateSnapshot(SNAPSHOT_OF_DFF8DBD2A, 1, notify));
  assert.partialDeepStrictEqual(snapshot, {
    features: { 'metadata.version': 30, 'group.version': 1, 'share.version': 2, 'streams.version': 1 },
    delegationTokens: [],
    topicKeys: [],
    deletedTopicIds: [],
    lastFailoverMs: 0,
    drill: null,
  });
  assert.match(notices, /share groups/);
  assert.deepEqual(
    collect((notify) => migrateSnapshot(snapshot, 1, notify)),
    [snapshot, ''],
  );
});

test('leaves a feature off that an operator has removed', () => {
  const features = { 'metadata.version': 33, 'group.version': 1 };
  const migrated = migrateSnapshot({ ...SNAPSHOT_OF_DFF8DBD2A, features }, 1, assert.fail);
  assert.deepEqual((migrated as { features: object }).features, features);
});

test('gives a version only to the credentials that have none', () => {
  const added = [
    { user: 'a', mechanism: 1 },
    { user: 'b', mechanism: 1, createdVersion: 7 },
  ];
  const change = { kind: 'scram-credentials-changed', added, removed: [] };
  assert.deepEqual(migrateChanges([change], 1, assert.fail), [
    { ...change, added: [{ ...added[0], createdVersion: 0 }, added[1]] },
  ]);
});

test('drops the broker configs that AlterConfigs would reject, without logging their values', () => {
  const kept = {
    'log.cleaner.threads': '2',
    'moldau.cluster.deletion.grace.ms': '1',
    'listener.name.a.moldau.ssl.keystore.key.location': 'k',
  };
  const dropped = { 'moldau.misspelled': 'secret', 'listener.name.a.moldau.x': '1', 'moldau.y': null };
  const [changes, notices] = collect((notify) =>
    migrateChanges([setConfigs({ ...kept, ...dropped })], 2, notify),
  );
  assert.deepEqual(changes, [setConfigs(kept)]);
  assert.deepEqual(notices.match(/[\w.]*moldau\.\w+|secret/g), [
    'moldau.misspelled',
    'listener.name.a.moldau.x',
  ]);
  const configs = { broker: { '': kept, 0: { 'moldau.drill': 'true' } } };
  const snapshot = migrateSnapshot({ ...SNAPSHOT_OF_DFF8DBD2A, configs }, 1, () => {});
  assert.deepEqual((snapshot as { configs: typeof configs }).configs.broker, { '': kept });
});

test('converts the fields of a standby, and the drill that no longer exists', () => {
  const primary = [{ listener: 'PLAINTEXT', nodeId: 0, host: 'b', port: 9092 }];
  const stored = [
    { ...setStandby({ primary }), standbys: [['id', null]] },
    setStandby({ state: 'failed-over', pointMs: 1, failbackBrokers: ['b:9092'] }),
    { kind: 'mirrors-changed', topics: [['orders', { ...COPY, failover: { step: 'rewinding' } }]] },
    { kind: 'owner-changed', epoch: 3, drill: 'emptied' },
  ];
  assert.deepEqual(migrateChanges(stored, 2, assert.fail), [
    { kind: 'mirrors-changed', mirrors: [['standby', { ...FULL_MIRROR, movedTo: primary }]] },
    {
      kind: 'mirrors-changed',
      mirrors: [['standby', { ...FULL_MIRROR, state: 'failed-over', encryptedSource: '' }]],
    },
    { kind: 'mirrors-changed', topics: [['orders', { ...COPY, isFailover: true }]] },
    { kind: 'owner-changed', epoch: 3, drill: 'replaced' },
  ]);
});

test('ends a standby with a failover, whether the snapshot or a change has it', () => {
  const ended = { ...FULL_MIRROR, state: 'failing-over', encryptedSource: '', tookOverAtMs: NOW_MS };
  const state = { ...PARTITION, leaderEpoch: (NOW_MS - Date.UTC(2020, 0, 1)) / 1000 };
  const expected = [
    { kind: 'partition-changed', topic: 'orders', partition: 0, state },
    {
      kind: 'mirrors-changed',
      mirrors: [['standby', ended]],
      topics: [['orders', { ...COPY, isClosing: true, isFailover: true }]],
      lastFailoverMs: NOW_MS,
    },
    { kind: 'owner-changed', epoch: 5, drill: 'copied' },
  ];
  const [changes, notices] = planFinal([
    setStandby(),
    ...FOLLOW_ORDERS,
    { kind: 'owner-changed', epoch: 5, drill: null },
  ]);
  assert.deepEqual(changes, expected);
  assert.match(notices, /was a standby.*moldau takeover/);
  const snapshot = {
    ...SNAPSHOT_OF_DFF8DBD2A,
    topics: [{ name: 'orders', id: COPY.sourceId, partitions: [[0, 10_013, [0]]] }],
    mirrors: [STANDBY_OF_AB9632BDD],
    mirroredTopics: [['orders', COPY]],
    ownerEpoch: 5,
  };
  assert.deepEqual(planFinal([], snapshot)[0], expected);
});

test('raises the last epoch of each partition that a standby still has', () => {
  const high = { ...PARTITION, leaderEpoch: 300_000_000 };
  const log = [
    setStandby(),
    ...FOLLOW_ORDERS,
    { kind: 'partitions-added', topic: 'orders', partitions: [PARTITION] },
    { kind: 'partition-changed', topic: 'orders', partition: 1, state: high },
  ];
  assert.partialDeepStrictEqual(planFinal(log)[0][1], { partition: 1, state: { leaderEpoch: 300_010_065 } });
  const [changes] = planFinal([...log, { kind: 'topic-deleted', name: 'orders' }]);
  assert.equal(changes.length, 2);
  assert.partialDeepStrictEqual(changes[0], { mirrors: [['standby', { state: 'failed-over' }]] });
});

test('makes a former primary a drill that refuses clients', () => {
  for (const fields of [{ state: 'fenced' }, { state: 'reversing' }, { primary: [] }]) {
    const [changes] = planFinal([setStandby(fields)]);
    assert.deepEqual(changes.at(-1), { kind: 'owner-changed', epoch: 0, drill: 'replaced' });
    assert.doesNotMatch(JSON.stringify(changes), /movedTo/);
  }
});

test('leaves a standby the owner once it has begun to take over', () => {
  for (const state of ['switching', 'promoting', 'failing-over', 'promoted', 'failed-over'])
    assert.deepEqual(planFinal([setStandby({ state })]), [[], '']);
});

test('tells a primary what is left of its standby', () => {
  const user = { user: 'moldau-standby-0a1b2c', mechanism: 2 };
  const log = [
    { kind: 'mirrors-changed', standbys: [['id', { principal: user.user, isAwaited: true }]] },
    { kind: 'scram-credentials-changed', added: [user], removed: [] },
  ];
  const [changes, notices] = planFinal(log);
  assert.deepEqual(changes, []);
  assert.match(notices, /had a standby[^]*moldau-standby-0a1b2c/);
  const removal = [
    { kind: 'mirrors-changed', standbys: [['id', null]] },
    { kind: 'scram-credentials-changed', added: [], removed: [`2 ${user.user}`] },
  ];
  assert.deepEqual(planFinal([...log, ...removal]), [[], '']);
});

test('keeps a drill only if moldau.drill is still true', () => {
  const snapshot = { ...SNAPSHOT_OF_DFF8DBD2A, configs: { broker: { '': { 'moldau.drill': 'true' } } } };
  assert.deepEqual(planFinal([], snapshot)[0], [{ kind: 'owner-changed', epoch: 0, drill: 'restored' }]);
  for (const value of [null, 'false'])
    assert.deepEqual(planFinal([setConfigs({ 'moldau.drill': value })], snapshot)[0], []);
});

test('rejects JSON of another shape with a typed error', () => {
  const error = { name: 'MetadataMigrationError' };
  assert.throws(() => migrateSnapshot(null, 1, assert.fail), error);
  assert.throws(() => migrateChanges([null], 2, assert.fail), error);
  assert.throws(() => planFinal([{ kind: 'partitions-added', topic: 'unknown', partitions: [] }]), error);
});
