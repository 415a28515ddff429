// Tests crashes, ACLs, a full disk and the backup.
import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { BUILT_IN_CONNECT, ErrorCode, ZERO_UUID } from '@moldau/protocol';
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import { AUTHORIZER_CONFIG, connectAsAlice } from '../../test-support/authorized-cluster.ts';
import { HOUR_MS, POINT_MS, put, simulateBackup } from '../../test-support/backup/backup-fixture.ts';
import { testBatch } from '../../test-support/batches.ts';
import { commitOffset, committedOffset, findCoordinator } from '../../test-support/requests/groups.ts';
import {
  alterDeleted,
  createTopic,
  deleteTopic,
  describeDeleted,
  describeTopic,
  produce,
  purgeTopic,
  readAll,
} from '../../test-support/requests/topics.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';

const TOPIC = 'clicks';
const MB = 1 << 20;
const config = ['offsets.topic.num.partitions=1'];

/** Creates the topic with records, which a group has read. Returns the topic's id. */
async function fill(cluster: SimulatedCluster, ...values: string[]): Promise<Uint8Array> {
  const client = await cluster.connect();
  const { topicId } = await createTopic(client, TOPIC, 2);
  for (const value of values) await put(cluster, TOPIC, value);
  await findCoordinator(client, 'billing');
  const member = { groupId: 'billing', memberId: '', generationId: -1 };
  assert.equal(await commitOffset(client, member, TOPIC, 0, values.length), ErrorCode.NONE);
  return topicId;
}

async function assertUndeleted(
  cluster: SimulatedCluster,
  topicId: Uint8Array,
  values: string[],
): Promise<void> {
  await cluster.sleep(3000);
  const client = await cluster.connect();
  assert.deepEqual((await describeTopic(client, TOPIC)).topicId, topicId);
  assert.deepEqual(
    (await readAll(client, TOPIC)).map(({ value }) => value),
    values,
  );
  assert.equal((await committedOffset(client, 'billing', TOPIC, 0)).offset, values.length);
  assert.deepEqual(
    (await cluster.disk.list('/data/logs')).filter(({ name }) => name.endsWith('-retained')),
    [],
  );
}

test('continues a deletion and an undeletion after a power failure in any step', async () => {
  const steps = ['draining', 'merging', 'regrouping', 'rejoining'];
  for (let seed = 1; seed <= 12; seed++)
    await simulate({ seed, config }, async (cluster) => {
      const interrupt = async (request: Promise<unknown>, step?: string): Promise<void> => {
        request.catch(() => {});
        const { metadata } = cluster.running.brokers[0]!.context;
        if (step !== undefined)
          await new Promise<void>((resolve) =>
            metadata.subscribe(({ undeletions }) => undeletions.get(TOPIC)?.step === step && resolve()),
          );
        if (seed > steps.length) await cluster.sleep(cluster.random.integer(seed * 100) / 100);
        cluster.powerCut();
        await cluster.start();
      };
      const topicId = await fill(cluster, 'a', 'b');
      await interrupt(deleteTopic(await cluster.connect(), TOPIC));
      await deleteTopic(await cluster.connect(), TOPIC);
      await fill(cluster, 'c');
      await interrupt(
        alterDeleted(await cluster.connect(), 'undelete', TOPIC, topicId),
        steps[seed % steps.length],
      );
      await assertUndeleted(cluster, topicId, ['a', 'b', 'c']);
    });
});

test('does not let a new reader of the name undelete the topic', () =>
  simulate({ config: AUTHORIZER_CONFIG }, async (cluster) => {
    const { metadata, audit } = cluster.running.brokers[0]!.context;
    const grant = async (operation: number): Promise<void> => {
      const resource = {
        resourceType: ResourceType.TOPIC,
        resourceName: 'cl',
        patternType: PatternType.PREFIXED,
      };
      const added = [
        { ...resource, principal: 'User:alice', host: '*', operation, permissionType: PermissionType.ALLOW },
      ];
      await metadata.propose(() => ({
        changes: [{ kind: 'acls-changed', added, removed: [] }],
        response: undefined,
      }));
    };
    const admin = await cluster.connect();
    const alice = await connectAsAlice(cluster);
    const { topicId } = await createTopic(admin, TOPIC);
    await deleteTopic(admin, TOPIC);
    const { mock: audited } = mock.method(audit, 'record');

    assert.deepEqual((await describeDeleted(alice)).deleted, []);
    assert.equal(await alterDeleted(alice, 'purge', TOPIC, topicId), ErrorCode.TOPIC_AUTHORIZATION_FAILED);
    for (const operation of [AclOperation.DELETE, AclOperation.CREATE, AclOperation.READ]) {
      assert.equal(
        await alterDeleted(alice, 'undelete', TOPIC, topicId),
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
      );
      await grant(operation);
    }
    for (const id of [topicId, ZERO_UUID])
      assert.equal(await alterDeleted(alice, 'undelete', TOPIC, id), ErrorCode.CLUSTER_AUTHORIZATION_FAILED);
    assert.equal(await alterDeleted(admin, 'undelete', TOPIC, topicId), ErrorCode.NONE);
    await deleteTopic(alice, TOPIC);
    assert.equal(await alterDeleted(alice, 'undelete', TOPIC, topicId), ErrorCode.NONE);
    assert.deepEqual(
      audited.calls.flatMap(({ arguments: [, action, resources] }) => resources.map(() => action)),
      ['topic.undelete', 'topic.delete', 'topic.undelete'],
    );
  }));

test('purges a deleted topic when the disk fills up', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const write = async (topic: string) =>
      (await produce(client, topic, testBatch(['x'.repeat(MB / 2)]))).errorCode;
    for (const topic of [TOPIC, 'orders']) await createTopic(client, topic);
    for (let count = 0; count < 50; count++) await write(TOPIC);
    await deleteTopic(client, TOPIC);
    const { free, total } = await cluster.disk.space('/data');
    cluster.disk.setCapacity(total - free);
    while (cluster.running.brokers[0]!.context.metadata.image.deletedTopics.size > 0) await write('orders');
    await cluster.sleep(3000);
    assert.equal(await write('orders'), ErrorCode.NONE);
  }));

test('does not purge a deleted topic because the clock has jumped forward', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, TOPIC);
    await deleteTopic(client, TOPIC);
    cluster.scheduler.clock.jump(48 * HOUR_MS);
    await cluster.sleep(30_000);
    assert.equal((await describeDeleted(await cluster.connect())).deleted.length, 1);
  }));

test('reads a purged topic and its groups from the backup, and backs it up again', () =>
  simulateBackup(
    { config: [...config, 'offsets.retention.check.interval.ms=5000'] },
    async (fixture, client) => {
      const { primary } = fixture;
      const topicId = await fill(primary, 'a', 'b');
      await commitOffset(client, { groupId: 'idle', memberId: '', generationId: -1 }, TOPIC, 0, 1);
      await primary.sleep(POINT_MS);
      await purgeTopic(client, TOPIC);
      await fill(primary, 'c');
      // The coordinator drops the offsets of the purged topic meanwhile.
      await primary.sleep(2 * POINT_MS);

      assert.equal(await alterDeleted(client, 'undelete', TOPIC, ZERO_UUID), ErrorCode.NONE);
      await primary.sleep(POINT_MS);
      assert.equal(await alterDeleted(client, 'undelete', TOPIC, ZERO_UUID), ErrorCode.RESOURCE_NOT_FOUND);
      assert.equal((await committedOffset(client, 'idle', TOPIC, 0)).offset, 1);
      fixture.crash('powerCut');
      await primary.start();
      await assertUndeleted(primary, topicId, ['a', 'b', 'c']);
      assert.deepEqual(await fixture.restoreValues(TOPIC), ['a', 'b', 'c']);
    },
  ));

for (const [delayMs, failures] of [
  [2 * POINT_MS, 0],
  [20 * POINT_MS, 1],
] as const)
  test(`the backup ${failures === 0 ? 'waits for' : 'reports'} a merge of ${delayMs} ms, and then continues`, () =>
    simulateBackup({ config }, async (fixture, client) => {
      const { primary } = fixture;
      const topicId = await fill(primary, 'a');
      await deleteTopic(client, TOPIC);
      await fill(primary, 'b');
      const { partitions } = primary.running.brokers[0]!.context;
      const withDeleted = partitions.withDeleted.bind(partitions);
      const delay = primary.sleep(delayMs);
      partitions.withDeleted = (...args) => delay.then(() => withDeleted(...args));
      await alterDeleted(client, 'undelete', TOPIC, topicId);
      await primary.sleep(delayMs + 2 * POINT_MS);
      assert.equal(primary.logged.filter((line) => line.includes('backup failed')).length, failures);
      assert.deepEqual(await fixture.restoreValues(TOPIC), ['a', 'b']);
    }));

test('a restored broker has no deleted topics, because a point lacks their records', () =>
  simulateBackup({ config }, async (fixture, client) => {
    await fill(fixture.primary, 'a');
    await deleteTopic(client, TOPIC);
    await fixture.primary.sleep(POINT_MS);
    const { node } = await fixture.restore();
    assert.deepEqual((await describeDeleted(await node.connect())).deleted, []);
  }));

test('brings back no connectors while strangers can reach the broker', () =>
  simulate({}, async (cluster) => {
    const name = BUILT_IN_CONNECT.configTopic;
    const client = await cluster.connect();
    const { topicId } = await createTopic(client, name);
    await deleteTopic(client, name);
    Object.assign(cluster.running.brokers[0]!.context, { exposureLockReason: 'Exposed.' });
    assert.equal(await alterDeleted(client, 'undelete', name, topicId), ErrorCode.POLICY_VIOLATION);
  }));

test('reads no topic from the planted backup of another cluster with the same key', () =>
  simulateBackup({ secret: 'key' }, async (fixture, client) => {
    const { primary: other, store } = fixture;
    await createTopic(client, TOPIC);
    await other.sleep(POINT_MS);
    await other.stop();
    await store.remove([...store.objects.keys()].filter((key) => key.startsWith('owner/')));
    const node = fixture.createNode(true);
    await node.start();
    await node.running.brokers[0]!.context.owner.takeOver(false);
    await node.sleep(2 * POINT_MS);
    assert.equal(
      await alterDeleted(await node.connect(), 'undelete', TOPIC, ZERO_UUID),
      ErrorCode.RESOURCE_NOT_FOUND,
    );
  }));
