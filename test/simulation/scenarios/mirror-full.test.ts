// Tests what a full mirror copies besides records, and who may operate a mirror.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queue } from '@moldau/client';
import type { Acl } from '@moldau/client/admin';
import { alterMirrorRequest } from '@moldau/protocol/messages/alter-mirror';
import {
  fetchTopicKeysRequest,
  fetchTopicKeysResponse,
  newFetchTopicKeysRequest,
} from '@moldau/protocol/messages/fetch-topic-keys';
import {
  localCluster,
  ORDERS,
  type Pair,
  readState,
  readTree,
  readValues,
  send,
  simulatePair,
} from '../mirror/pair.ts';
import { openRegistry } from '../mirror/registry.ts';
import { MIRROR, Side } from '../mirror/side.ts';
import { useSynchronousCrypto } from '../synchronous-crypto.ts';
import { MINUTE, SECOND } from '../world.ts';

const SCRAM = 'SCRAM-SHA-256';
const MIRROR_PASSWORD = 'password of the mirror';
const SECURE = {
  config: [
    'listeners=SASL_PLAINTEXT://:9092',
    `sasl.enabled.mechanisms=PLAIN,${SCRAM}`,
    'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.' +
      'PlainLoginModule required user_operator="secret" user_guest="secret";',
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:operator;User:mirror',
  ],
};
const logIn = (username: string) => ({ sasl: { mechanism: 'PLAIN', username, password: 'secret' } }) as const;
const allow = (user: string, operation: Acl['operation'], resourceType: Acl['resourceType']): Acl => ({
  principal: `User:${user}`,
  operation,
  resourceType,
  resourceName: resourceType === 'cluster' ? 'kafka-cluster' : 'orders',
  permission: 'allow',
});

async function simulateSecureCopy(body: (pair: Pair) => Promise<void>): Promise<void> {
  using _ = useSynchronousCrypto();
  await simulatePair({ source: SECURE, target: SECURE, client: logIn('operator') }, async (pair) => {
    const credentials = { mechanism: SCRAM, user: 'mirror', password: MIRROR_PASSWORD } as const;
    await pair.source.kafka.admin.users.set(credentials);
    const source = { brokers: [], tls: null, sasl: { ...credentials, tokenUrl: null, scope: null } };
    const { findings } = await pair.target.follow(pair.source, { full: true }, { source });
    assert.deepEqual(
      findings.map(({ kind }) => kind),
      ['unencrypted'],
    );
    await body(pair);
  });
}

test('copies and revokes users, ACLs, quotas and group configs', () =>
  simulateSecureCopy(async ({ source, target, world, expectSoon }) => {
    const { admin } = source.kafka;
    const readEntries = async ({ kafka: { admin: each } }: Side) => ({
      users: await each.users.list(),
      acls: await each.acls.list({}),
      quotas: await each.quotas.describe({}),
      config: (await each.configs.describe({ type: 'group', name: 'workers' })).get(
        'share.auto.offset.reset',
      )!.value,
    });
    await admin.users.set({ user: 'ada', password: 'first', mechanism: SCRAM });
    await admin.acls.create([allow('ada', 'write', 'topic'), allow('eve', 'read', 'topic')]);
    await admin.quotas.alter({ entity: { user: 'ada' }, set: { producer_byte_rate: 1e6 } });
    await admin.configs.alter({
      type: 'group',
      name: 'workers',
      set: { 'share.auto.offset.reset': 'earliest' },
    });
    await expectSoon(() => readEntries(target), await readEntries(source));

    await admin.users.set({ user: 'ada', password: 'second', mechanism: SCRAM });
    await admin.acls.delete(allow('eve', 'read', 'topic'));
    await admin.quotas.alter({ entity: { user: 'ada' }, remove: ['producer_byte_rate'] });
    await admin.configs.alter({ type: 'group', name: 'workers', remove: ['share.auto.offset.reset'] });
    await admin.acls.create({ ...allow('*', 'write', 'topic'), resourceName: 'frozen', permission: 'deny' });
    assert.equal((await target.alter('promote')).isApplied, true);
    assert.deepEqual(await readEntries(target), await readEntries(source));
    const connect = (password: string): Side =>
      new Side(world, 'ada', target.brokers, { sasl: { mechanism: SCRAM, username: 'ada', password } });
    await send(connect('second'), ['a']);
    await assert.rejects(send(connect('first'), ['b']), { code: 'SASL_AUTHENTICATION_FAILED' });
  }));

test("adds no password to a user of this cluster, and follows each mechanism of the source's users", () =>
  simulateSecureCopy(async ({ source, target, expectSoon }) => {
    const { users } = source.kafka.admin;
    const readUser = async ({ kafka }: Side, name: string) =>
      (await kafka.admin.users.list()).find(({ user }) => user === name);
    await target.kafka.admin.users.set({ user: 'root', password: 'own', mechanism: 'SCRAM-SHA-512' });
    const own = await readUser(target, 'root');
    await users.set({ user: 'root', password: 'planted', mechanism: SCRAM });
    for (const mechanism of [SCRAM, 'SCRAM-SHA-512'] as const)
      await users.set({ user: 'ada', password: 'p', mechanism });
    await expectSoon(() => readUser(target, 'ada'), await readUser(source, 'ada'));
    await users.delete({ user: 'ada', mechanism: SCRAM });
    await expectSoon(() => readUser(target, 'ada'), await readUser(source, 'ada'));
    assert.deepEqual(await readUser(target, 'root'), own);
  }));

test('copies the revocation of a password in sasl.jaas.config', () =>
  simulateSecureCopy(async ({ source, target, world }) => {
    const connect = () => new Side(world, 'guest', target.brokers, logIn('guest')).kafka.admin.topics.list();
    await connect();
    await source.kafka.admin.users.delete({ user: 'guest' });
    assert.equal((await target.alter('promote')).isApplied, true);
    await assert.rejects(connect(), { code: 'SASL_AUTHENTICATION_FAILED' });
  }));

test("does not write the dead letters of a copied group config with the brokers' permissions", () =>
  simulateSecureCopy(async ({ source, target }) => {
    const set = { 'errors.deadletterqueue.topic.name': 'dlq.orders' };
    await source.kafka.admin.configs.alter({ type: 'group', name: 'workers', set });
    assert.equal((await target.alter('promote')).isApplied, true);
    // Without a grantor, everyone who may change the config needs the permissions.
    const { groupConfigs } = localCluster(target).running.brokers[0]!.context.metadata.image;
    assert.deepEqual(Object.fromEntries(groupConfigs.get('workers')!), set);
  }));

test('reports the revocations of a promoted copy, and the reverse mirror keeps them', () =>
  simulateSecureCopy(async ({ source, target, expectSoon }) => {
    const readEntries = async ({ kafka: { admin } }: Side) => [
      await admin.users.list(),
      await admin.acls.list({}),
    ];
    const [acl, eve] = [allow('eve', 'read', 'topic'), { user: 'eve', mechanism: SCRAM } as const];
    await source.kafka.admin.users.set({ ...eve, password: 'secret' });
    await source.kafka.admin.acls.create(acl);
    assert.equal((await target.alter('promote')).isApplied, true);
    await target.kafka.admin.users.delete(eve);
    await target.kafka.admin.acls.delete(acl);
    const sasl = { mechanism: SCRAM, user: 'mirror', password: MIRROR_PASSWORD, tokenUrl: null, scope: null };
    const reverse = (discardDivergent: boolean) =>
      source.follow(target, { full: true }, { source: { brokers: [], tls: null, sasl }, discardDivergent });
    const { isApplied, findings } = await reverse(false);
    assert.deepEqual(
      [isApplied, ...findings.map(({ kind }) => kind)],
      [false, 'divergent-entry', 'divergent-entry', 'unencrypted'],
    );
    assert.equal((await reverse(true)).isApplied, true);
    await expectSoon(() => readEntries(source), await readEntries(target));
  }));

test('requires permissions on the cluster, and audits the operations', () =>
  simulateSecureCopy(async ({ target, world }) => {
    const guest = new Side(world, 'guest', target.brokers, logIn('guest'));
    const denied = { code: 'CLUSTER_AUTHORIZATION_FAILED' };
    await assert.rejects(guest.status(), denied);
    await target.kafka.admin.acls.create(allow('guest', 'describe', 'cluster'));
    assert.deepEqual((await guest.status()).topics, []);
    await assert.rejects(guest.alter('failover'), denied);
    await target.kafka.admin.acls.create(allow('guest', 'alter', 'cluster'));
    await guest.alter('failover', { dryRun: true });
    await guest.alter('failover');
    const { recent } = localCluster(target).running.brokers[0]!.context.audit;
    assert.deepEqual(
      recent.flatMap(({ action, user }) => (/^mirror|^denied/.test(action) ? `${user} ${action}` : [])),
      [
        'operator mirror.create',
        'guest denied',
        'guest denied',
        'guest mirror.check',
        'guest mirror.failover',
      ],
    );
  }));

test('fences the source only with a permit, and then rejects changes at its address', () =>
  simulateSecureCopy(async ({ source, target, world }) => {
    await source.kafka.admin.acls.create(allow('guest', 'describe', 'cluster'));
    await target.kafka.admin.acls.create(allow('guest', 'alter', 'cluster'));
    const guest = new Side(world, 'guest', target.brokers, logIn('guest'));
    await assert.rejects(guest.switch(), { code: 'CLUSTER_AUTHORIZATION_FAILED' });
    const forged = { source: { brokers: ['target-broker:9092'], tls: null, sasl: null }, permit: '' };
    await assert.rejects(guest.alter('switch', forged), /No administrator/);
    await target.switch();
    assert.deepEqual([source.mirrorState, target.mirrorState], ['following', 'promoted']);
    const { acls, users, topics } = source.kafka.admin;
    await assert.rejects(acls.delete(allow('guest', 'describe', 'cluster')), /has moved/);
    await assert.rejects(users.delete({ user: 'mirror', mechanism: SCRAM }), /has moved/);
    await assert.rejects(topics.create('new'), /has moved/);
  }));

test("does not reveal the mirror's password in a switch without TLS", (t) =>
  simulateSecureCopy(async ({ source, target }) => {
    const decode = t.mock.method(alterMirrorRequest, 'decode');
    await target.switch();
    const fence = decode.mock.calls.find(({ result }) => result?.operation === 'fence')!.result!;
    assert.equal(fence.source!.sasl!.user, 'mirror');
    assert(!JSON.stringify(fence).includes(MIRROR_PASSWORD));
    assert.equal(source.mirrorState, 'following');
  }));

test('sends clients to the target if the only listener is not named PLAINTEXT', () =>
  simulateSecureCopy(async ({ source, target, world }) => {
    await target.switch();
    const client = new Side(world, 'shop', source.brokers, { ...logIn('operator'), clientId: 'shop' });
    await send(client, ['a']);
    assert.deepEqual(await readValues(target), ['a']);
  }));

test('audits the addresses of a source, even if the operation fails', () =>
  simulateSecureCopy(async ({ target }) => {
    const sasl = { mechanism: 'PLAIN', user: 'u', password: 'p', tokenUrl: 'http://idp/?key=k', scope: null };
    const { definition } = await target.status();
    const source = { brokers: ['probed:22'], tls: null, sasl };
    await assert.rejects(target.alter('update', { definition, source }));
    const { action, resource } = localCluster(target).running.brokers[0]!.context.audit.recent.at(-1)!;
    assert.deepEqual([action, resource], ['mirror.error', `update ${MIRROR} from probed:22,idp`]);
  }));

test("stores the source's password encrypted, and uses it after a power failure", () =>
  simulateSecureCopy(async ({ source, target, expectSoon }) => {
    target.brokers.crash(0);
    for (const [path, bytes = []] of await readTree(localCluster(target).disk))
      assert(!Buffer.from(bytes).includes(MIRROR_PASSWORD), path);
    await target.brokers.start(0);
    await send(source, ['a']);
    await expectSoon(() => readValues(target), ['a']);
    assert(!JSON.stringify([await target.status(), target.brokers.cluster.logged]).includes(MIRROR_PASSWORD));
  }));

test('delivers only the unacknowledged records of a share group after a promotion', () =>
  simulatePair({ target: { engine: 'cluster' } }, async ({ source, target, world }) => {
    const set = { 'share.auto.offset.reset': 'earliest' };
    await source.kafka.admin.configs.alter({ type: 'group', name: 'workers', set });
    await send(source, ['a', 'b', 'c', 'd', 'e']);
    await target.follow(source, { full: true });
    const options = { group: 'workers', topics: ['orders'], acknowledge: 'explicit' } as const;
    const before = source.kafka.shareConsumer(options);
    for await (const record of before) {
      if (record.offset % 2 === 0) record.accept();
      if (record.offset === 4) break;
    }
    await before.close();
    assert.equal((await target.alter('promote')).isApplied, true);
    const received: number[] = [];
    void (async () => {
      for await (const record of target.kafka.shareConsumer(options)) {
        received.push(record.offset);
        record.accept();
      }
    })();
    await world.sleep(15 * SECOND);
    assert.deepEqual(received, [1, 3]);
  }));

test('delivers a scheduled record once, and on the copy only after its promotion', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    const producer = source.kafka.producer();
    await producer.send('orders', { value: 'early', deliverAt: world.clock.now() + 10 * SECOND });
    await producer.send('orders', { value: 'late', deliverAt: world.clock.now() + MINUTE });
    await target.follow(source, { full: true });
    await expectSoon(() => readState(target), 'running');
    await world.sleep(2 * SECOND);
    target.setLink(source, 'partition');
    await world.sleep(15 * SECOND);
    assert.deepEqual([await readValues(source), await readValues(target)], [['early'], []]);
    target.setLink(source, 'heal');
    assert.equal((await target.alter('promote')).isApplied, true);
    await world.sleep(MINUTE);
    assert.deepEqual(await readValues(target), ['early', 'late']);
  }));

test('a queue is controlled with the documented ACLs, and stays paused and purged on the copy', () =>
  simulateSecureCopy(async ({ source, target, world }) => {
    const grant = async (type: 'group' | 'topic', ...operations: Acl['operation'][]): Promise<void> => {
      const names =
        type === 'group' ? ['mails'] : ['mails', 'mails.high', 'mails.low', 'mails.ids', '_retries.mails'];
      const acls = names.flatMap((resourceName) =>
        operations.map((operation) => ({ ...allow('guest', operation, type), resourceName })),
      );
      (await source.kafka.admin.acls.create(acls)).orThrow();
    };
    await queue(source.kafka, 'mails').addMany([{ value: 1 }, { value: 2, delay: 60 * MINUTE }]);
    const { kafka } = new Side(world, 'guest', source.brokers, logIn('guest'));
    const mails = queue(kafka, 'mails');
    const purge = () => kafka.admin.shareGroups.purge('mails', ['mails']);
    await grant('topic', 'describe');
    await assert.rejects(mails.counts(), { code: 'GROUP_AUTHORIZATION_FAILED' });
    await grant('group', 'describe');
    assert.equal((await mails.counts()).waiting, 1);
    await assert.rejects(purge(), { code: 'GROUP_AUTHORIZATION_FAILED' });
    await grant('group', 'read', 'alter-configs');
    await assert.rejects(purge(), { code: 'TOPIC_AUTHORIZATION_FAILED' });
    await grant('topic', 'read', 'write', 'describe-configs');
    assert.equal(await mails.purge(), 2);
    await mails.pause();
    await mails.add(3);
    await world.sleep(MINUTE);
    source.brokers.crash(0);
    assert.equal((await target.alter('failover')).isApplied, true);
    const copy = queue(target.kafka, 'mails');
    assert.deepEqual([await copy.isPaused(), (await copy.counts()).waiting], [true, 1]);
  }));

test("has the key for the secrets of the source's connectors", () =>
  simulatePair({}, async ({ source, target, world }) => {
    await target.follow(source, { full: true });
    const api = { request: fetchTopicKeysRequest, response: fetchTopicKeysResponse };
    const request = newFetchTopicKeysRequest({ topic: 'orders', createIfMissing: true });
    const fetchKeys = async ({ kafka }: Side) =>
      (await kafka.cluster.request('any', api, request)).message.keys.map(({ secret }) => [...secret]);
    await world.sleep(10 * SECOND);
    assert.deepEqual(await fetchKeys(target), [], 'a copy gets no key of its own');
    const [key] = await fetchKeys(source);
    await world.sleep(10 * SECOND);
    await target.alter('failover');
    assert.deepEqual(await fetchKeys(target), [key]);
  }));

test('a full copy refers an undeletion to the owner', () =>
  simulatePair({}, async ({ source, target }) => {
    await target.follow(source, { full: true });
    await assert.rejects(target.kafka.admin.topics.undelete('orders'), /on the owner/);
  }));

for (const [name, options, knownCount] of [
  ['a single node', {}, 1],
  ['a source without schemas', {}, 0],
  ['a cluster as the source', { source: { engine: 'cluster' } }, 1],
  ['a cluster as the target', { target: { engine: 'cluster' } }, 1],
] as const)
  test(`a failover repeats no schema id or leader epoch, and names its guarantee, with ${name}`, () =>
    simulatePair(options, async (pair) => {
      const { source, target, world } = pair;
      const before = openRegistry(pair, source);
      const after = openRegistry(pair, target);
      if (knownCount > 0) await before.register('int');
      await target.follow(source, { full: true });
      await world.sleep(3 * SECOND);
      target.setLink(source, 'partition');
      const lostId = await before.register('long');
      const { findings } = await target.alter('failover');
      assert.match(JSON.stringify(findings), /will be a drill.*from another moment/);
      await pair.expectSoon(() => after.listSubjects(), knownCount > 0 ? ['int'] : []);
      assert((await after.register('string')) > lostId);
      // A restore of the source would have used the seconds since 2020 as its epoch.
      assert((await target.readLog(ORDERS)).leaderEpoch > 100_000_000);
    }));
