// Tests the admin APIs for topics, configs, offsets and groups against a real cluster.

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  joinGroupRequest,
  joinGroupResponse,
  newJoinGroupRequest,
} from '@moldau/protocol/messages/join-group';
import { eventually } from '@moldau/runtime/test-support';
import { adminUnderTest } from './admin-under-test.ts';
import { highestVersions, skipUnlessSupported } from '../skip-unless-supported.ts';

const { admin, cluster, testCluster } = await adminUnderTest();
/** The first DescribeConfigs version that returns config types. */
const WITH_CONFIG_TYPES = 3;

describe('topics', () => {
  test('are created, described, listed, expanded and deleted', async () => {
    const name = testCluster.uniqueName('admin-topic');
    const created = await admin.topics.create({
      topic: name,
      partitions: 3,
      configs: { 'retention.ms': 60_000 },
    });
    assert.equal(created.partitions, 3);
    const described = await admin.topics.describe(name);
    assert.equal(described.id, created.id);
    assert.deepEqual(
      described.partitions.map(({ partition }) => partition),
      [0, 1, 2],
    );
    const paged = await admin.topics.describe(name, { pageSize: 2 });
    assert.equal(paged.partitions.length, 3, 'over two pages');
    assert.ok((await admin.topics.list()).some((topic) => topic.name === name && topic.partitions === 3));
    await admin.topics.addPartitions({ topic: name, total: 5 });
    await eventually(async () => assert.equal((await admin.topics.describe(name)).partitions.length, 5));
    await admin.topics.delete(name);
    await assert.rejects(admin.topics.delete(name), {
      code: 'UNKNOWN_TOPIC_OR_PARTITION',
      topic: name,
    });
  });

  test('are described and deleted by id', async (t) => {
    if (await skipUnlessSupported(t, testCluster.brokers, { Metadata: 12, DeleteTopics: 6 })) return;
    const name = testCluster.uniqueName('admin-topic');
    const { id } = await admin.topics.create(name);
    assert.ok(id !== undefined);
    await eventually(async () => assert.equal((await admin.topics.describe({ id })).name, name));
    await admin.topics.delete({ id });
    await eventually(() => assert.rejects(admin.topics.describe({ id }), { code: 'UNKNOWN_TOPIC_ID' }));
  });

  test('each get their own result in a batch call', async () => {
    const good = testCluster.uniqueName('admin-topic');
    const results = await admin.topics.create(
      [good, { topic: 'no good', partitions: 1 }, { topic: good }].slice(0, 2),
    );
    assert.equal(results.get(good)?.error, undefined);
    assert.equal(results.get('no good')?.error?.code, 'INVALID_TOPIC_EXCEPTION');
    assert.throws(() => results.orThrow(), { code: 'INVALID_TOPIC_EXCEPTION', topic: 'no good' });
    const duplicate = await admin.topics.create([{ topic: good }]);
    assert.equal(duplicate.errors[0]?.code, 'TOPIC_ALREADY_EXISTS');
    await admin.topics.delete([good]);
  });

  test('are not created with validateOnly', async () => {
    const name = testCluster.uniqueName('admin-topic');
    await admin.topics.create({ topic: name }, { validateOnly: true });
    await assert.rejects(admin.topics.describe(name), { code: 'UNKNOWN_TOPIC_OR_PARTITION' });
  });

  test('are planned and reconciled idempotently by apply', async () => {
    const name = testCluster.uniqueName('admin-apply');
    const declared = [{ topic: name, partitions: 2, configs: { 'retention.ms': 1_000_000 } }];
    const dry = await admin.topics.apply(declared, { dryRun: true });
    assert.deepEqual(
      dry.map(({ step }) => step),
      ['create'],
    );
    await assert.rejects(admin.topics.describe(name), { code: 'UNKNOWN_TOPIC_OR_PARTITION' });
    await admin.topics.apply(declared);
    // Kafka brokers learn of a change shortly after the controller commits it.
    await eventually(async () => assert.deepEqual(await admin.topics.apply(declared), []));
    const steps = await admin.topics.apply([
      { topic: name, partitions: 4, configs: { 'retention.ms': null, 'cleanup.policy': 'compact' } },
    ]);
    assert.deepEqual(
      steps.map(({ step }) => step),
      ['add-partitions', 'remove-config', 'set-config'],
    );
    await eventually(async () => {
      const configs = await admin.configs.describe({ type: 'topic', name });
      assert.equal(configs.get('cleanup.policy')?.value, 'compact');
      assert.notEqual(configs.get('retention.ms')?.source, 'topic');
    });
    await eventually(() =>
      assert.rejects(admin.topics.apply([{ topic: name, partitions: 1 }]), {
        code: 'INVALID_ARGUMENT',
        message: /the topic has 4 partitions/,
      }),
    );
    assert.deepEqual(await admin.topics.apply([{ topic: name, absent: true }]), [
      { step: 'delete', topic: name },
    ]);
  });
});

describe('configs', () => {
  test('of a topic support set, append and remove', async () => {
    const name = testCluster.uniqueName('admin-configs');
    await admin.topics.create(name);
    const resource = { type: 'topic' as const, name };
    await admin.configs.alter({
      ...resource,
      set: { 'retention.ms': 5_000, 'max.message.bytes': 10_000 },
    });
    await admin.configs.alter({
      ...resource,
      append: { 'cleanup.policy': 'compact' },
      remove: ['retention.ms'],
    });
    const types = (await highestVersions(testCluster.brokers)).get('DescribeConfigs')! >= WITH_CONFIG_TYPES;
    const type = types ? 'int' : 'unknown';
    await eventually(async () => {
      const found = await admin.configs.describe(resource, { synonyms: true, documentation: true });
      assert.equal(found.get('max.message.bytes')?.value, '10000');
      assert.equal(found.get('max.message.bytes')?.source, 'topic');
      assert.equal(found.get('max.message.bytes')?.type, type);
      assert.equal(found.get('cleanup.policy')?.value, 'delete,compact');
      assert.equal(found.get('retention.ms')?.isDefault, true);
      assert.equal(found.get('max.message.bytes')?.synonyms[0]?.source, 'topic');
    });
    const only = await admin.configs.describe(resource, { names: ['cleanup.policy'] });
    assert.deepEqual([...only.keys()], ['cleanup.policy']);
    await assert.rejects(admin.configs.alter({ ...resource, set: { 'no.such': 1 } }), {
      code: 'INVALID_CONFIG',
    });
    await assert.rejects(admin.configs.alter(resource), { code: 'INVALID_ARGUMENT' });
    await admin.topics.delete(name);
  });

  test('of a broker are fetched from that broker', async () => {
    await cluster.refreshMetadata();
    const [id] = cluster.image.brokers.keys();
    const found = await admin.configs.describe({ type: 'broker', name: String(id) });
    assert.ok(found.size > 10);
  });
});

describe('groups', () => {
  test('support lag, seek, export and delete', async () => {
    const topic = testCluster.uniqueName('admin-lag');
    const group = testCluster.uniqueName('admin-group');
    await admin.topics.create({ topic, partitions: 2 });
    await cluster.topics([topic]);
    (
      await admin.groups.alterOffsets(group, [{ topic, partition: 0, offset: 0, metadata: 'mine' }])
    ).orThrow();
    const lag = await admin.groups.lag(group);
    assert.deepEqual(lag, {
      group,
      total: 0,
      partitions: [
        { topic, partition: 0, committed: 0, start: 0, end: 0, lag: 0, metadata: 'mine' },
        { topic, partition: 1, committed: undefined, start: 0, end: 0, lag: undefined, metadata: '' },
      ],
    });
    const plan = await admin.groups.seek(group, 'latest', { dryRun: true });
    assert.deepEqual(plan, [
      { topic, partition: 0, from: 0, to: 0 },
      { topic, partition: 1, from: undefined, to: 0 },
    ]);
    assert.equal((await admin.groups.committed(group)).length, 1, 'a dry run commits nothing');
    await admin.groups.seek(group, { ago: 1_000 });
    const exported = await admin.groups.export(group);
    assert.equal(exported.offsets.length, 2);
    await admin.groups.seek(group, exported);
    const described = await admin.groups.describe(group);
    assert.deepEqual([described.state, described.members], ['Empty', []]);
    assert.ok((await admin.groups.list()).some((listed) => listed.group === group));
    await admin.groups.delete(group);
    const missing = await admin.groups.describe([group, testCluster.uniqueName('unknown')]);
    assert.deepEqual(
      missing.errors.map(({ code }) => code),
      ['GROUP_ID_NOT_FOUND', 'GROUP_ID_NOT_FOUND'],
    );
    const several = await admin.groups.committed([group, testCluster.uniqueName('unknown')]);
    assert.deepEqual(several.values, [[], []]);
    await assert.rejects(admin.groups.lag(group), { code: 'GROUP_ID_NOT_FOUND' });
    await admin.topics.delete(topic);
  });
});

test('deletes the committed offset of a single partition', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { OffsetDelete: 0 })) return;
  const topic = testCluster.uniqueName('admin-forget');
  const group = testCluster.uniqueName('admin-forget-group');
  await admin.topics.create({ topic, partitions: 2 });
  await cluster.topics([topic]);
  const both = [0, 1].map((partition) => ({ topic, partition, offset: 0 }));
  (await admin.groups.alterOffsets(group, both)).orThrow();
  (await admin.groups.deleteOffsets(group, [{ topic, partition: 0 }])).orThrow();
  assert.equal((await admin.groups.committed(group)).length, 1);
  await admin.groups.delete(group);
  await admin.topics.delete(topic);
});

test('rejects offset changes while a group has members, and removes the members', async () => {
  const topic = testCluster.uniqueName('admin-active');
  const group = testCluster.uniqueName('admin-active-group');
  await admin.topics.create({ topic, partitions: 1 });
  await cluster.topics([topic]);
  (await admin.groups.alterOffsets(group, [{ topic, partition: 0, offset: 0 }])).orThrow();
  // Version 3 is the last that lets a member join without first being assigned a member ID.
  const joined = await cluster.request(
    { coordinator: 'group', key: group },
    { request: joinGroupRequest, response: joinGroupResponse },
    newJoinGroupRequest({
      groupId: group,
      sessionTimeoutMs: 30_000,
      rebalanceTimeoutMs: 30_000,
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata: new Uint8Array(0) }],
    }),
    { maxVersion: 3 },
  );
  assert.equal(joined.message.errorCode, 0);
  const described = await admin.groups.describe(group);
  assert.deepEqual(
    [described.type, described.members.map(({ memberId }) => memberId)],
    ['classic', [joined.message.memberId]],
  );
  await assert.rejects(admin.groups.seek(group, 'earliest'), {
    code: 'NON_EMPTY_GROUP',
    message: /1 member.*Stop its consumers/,
  });
  assert.equal(
    (await admin.groups.seek(group, 'earliest', { dryRun: true })).length,
    1,
    'a dry run works on a non-empty group',
  );
  const rejected = await admin.groups.alterOffsets(group, [{ topic, partition: 0, offset: 0 }]);
  // Brokers before Kafka 2.4 check the group state first.
  assert.match(rejected.errors[0]?.code ?? '', /^(UNKNOWN_MEMBER_ID|REBALANCE_IN_PROGRESS)$/);
  assert.match(rejected.errors[0]?.message ?? '', /Stop its consumers/);
  await assert.rejects(admin.groups.delete(group), { code: 'NON_EMPTY_GROUP', group });
  (await admin.groups.removeMembers(group, 'all')).orThrow();
  assert.deepEqual((await admin.groups.describe(group)).members, []);
  await admin.groups.delete(group);
  await admin.topics.delete(topic);
});

test('listing offsets reports an unknown topic as a per-item error', async () => {
  const topic = testCluster.uniqueName('admin-offsets');
  await admin.topics.create(topic);
  const results = await admin.offsets.list([
    { topic, partition: 0, at: 'earliest' },
    { topic, partition: 0, at: { time: new Date() } },
    { topic: testCluster.uniqueName('nowhere'), partition: 0, at: 'latest' },
  ]);
  const [first, second, third] = [...results];
  assert.equal(first?.value?.offset, 0);
  assert.equal(second?.value?.offset, -1);
  assert.equal(third?.error?.code, 'UNKNOWN_TOPIC_OR_PARTITION');
  const emptied = await admin.topics.empty(topic);
  assert.deepEqual(emptied.orThrow()[0], { startOffset: 0 });
  await admin.topics.delete(topic);
});
