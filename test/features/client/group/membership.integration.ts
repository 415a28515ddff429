// Tests one or two members against a real cluster: group protocols, static membership and commits.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openCluster } from '@moldau/client/cluster';
import { createMembership, type Membership } from '@moldau/client/service';
import { createOffsetStore, type GroupOptions } from '@moldau/client/test-support/internals';
import { KafkaError } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import { clusterForFile } from '../cluster-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { createTopic } from './create-topic.ts';
import { GroupLedger } from './group-ledger.ts';

const TIMEOUT_MS = 120_000;
/** Static membership (KIP-345) requires JoinGroup v5. */
const STATIC_MEMBERS = { JoinGroup: 5 };

const testCluster = await clusterForFile();
const cluster = testCluster.use(openCluster({ brokers: testCluster.brokers }));

const options = (groupId: string, more: Partial<GroupOptions> = {}): GroupOptions => ({
  groupId,
  protocol: 'auto',
  assignors: ['cooperative-sticky'],
  sessionTimeout: 6_000,
  heartbeatInterval: 300,
  rebalanceTimeout: 10_000,
  ...more,
});

async function until(description: string, condition: () => boolean, ledger: GroupLedger): Promise<void> {
  await waitUntil(condition, {
    timeoutMs: TIMEOUT_MS,
    message: () => `timed out waiting for ${description}\n${ledger.events.join('\n')}`,
  });
}

function start(topic: string, ledger: GroupLedger, name: string, groupOptions: GroupOptions): Membership {
  const membership = createMembership(cluster, groupOptions);
  membership.subscribe([topic]);
  membership.start(ledger.handler(name));
  return membership;
}

test('commits and fetches offsets with and without group membership', async () => {
  const topic = testCluster.uniqueName('offsets');
  const group = testCluster.uniqueName('offsets-group');
  await createTopic(cluster, topic, 2);
  const ledger = new GroupLedger();
  const member = start(topic, ledger, 'one', options(group));
  await until('both partitions', () => ledger.owners.size === 2, ledger);
  const offset = { topic, partition: 0, offset: 5, leaderEpoch: 0, metadata: 'seen' };
  await member.commit([offset]);
  assert.deepEqual(await member.committed([offset, { topic, partition: 1 }]), [offset]);
  await member.leave();
  await assert.rejects(member.commit([offset]), { code: 'ILLEGAL_GENERATION', retriable: false });

  const store = createOffsetStore(cluster, testCluster.uniqueName('standalone-group'));
  await store.commit([offset, { topic, partition: 1, offset: 9, leaderEpoch: -1 }]);
  const found = await store.committed([{ topic, partition: 1 }, offset]);
  assert.deepEqual(found.map((one) => `${one.partition}:${one.offset}:${one.leaderEpoch}`).toSorted(), [
    '0:5:0',
    '1:9:-1',
  ]);
});

test('applies concurrent commits in order', async () => {
  const topic = testCluster.uniqueName('offsets');
  await createTopic(cluster, topic, 1);
  const store = createOffsetStore(cluster, testCluster.uniqueName('many-group'));
  const commits = Array.from({ length: 50 }, (_, at) =>
    store.commit([{ topic, partition: 0, offset: at, leaderEpoch: -1 }]),
  );
  await Promise.all(commits);
  assert.equal((await store.committed([{ topic, partition: 0 }]))[0]?.offset, 49);
});

for (const protocol of ['classic', 'auto'] as const) {
  test(`${protocol}: a restarted static member gets its partitions back`, async (t) => {
    if (await skipUnlessSupported(t, testCluster.brokers, STATIC_MEMBERS)) return;
    const topic = testCluster.uniqueName('static');
    const group = testCluster.uniqueName('static-group');
    await createTopic(cluster, topic, 4);
    const ledger = new GroupLedger();
    const one = start(topic, ledger, 'one', options(group, { protocol, groupInstanceId: 'a' }));
    const two = start(topic, ledger, 'two', options(group, { protocol, groupInstanceId: 'b' }));
    await until(
      'two partitions per member',
      () => ledger.ownedBy('one').length === 2 && ledger.ownedBy('two').length === 2,
      ledger,
    );
    const before = ledger.ownedBy('one');
    const eventsBefore = ledger.events.length;
    ledger.removeMember('one');
    await one.leave();
    const restarted = start(topic, ledger, 'again', options(group, { protocol, groupInstanceId: 'a' }));
    await until('the previous partitions', () => ledger.ownedBy('again').length === 2, ledger);
    assert.deepEqual(ledger.ownedBy('again'), before);
    assert.deepEqual(ledger.violations, []);
    // No rebalance happened, so the other member received no callbacks.
    const rebalanceEvents = ledger.events
      .slice(eventsBefore)
      .filter((line) => / two (revoke|lost|rebalancing)/u.test(line));
    assert.deepEqual(rebalanceEvents, []);
    await Promise.all([restarted.leave(), two.leave()]);
  });
}

test('classic: a duplicate instance ID fences the first member with FENCED_INSTANCE_ID', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, STATIC_MEMBERS)) return;
  const topic = testCluster.uniqueName('fenced');
  const group = testCluster.uniqueName('fenced-group');
  await createTopic(cluster, topic, 4);
  const ledger = new GroupLedger();
  const twin = options(group, { protocol: 'classic', groupInstanceId: 'twin' });
  const first = start(topic, ledger, 'first', twin);
  await until('all partitions', () => ledger.ownedBy('first').length === 4, ledger);
  // The second member takes over the partitions when it joins. The first learns of that from its next
  // heartbeat.
  const second = start(topic, ledger, 'second', twin);
  await until('fenced', () => ledger.states.get('first')?.state === 'failed', ledger);
  const state = ledger.states.get('first');
  assert.equal(state?.state === 'failed' && state.error.code, 'FENCED_INSTANCE_ID');
  assert.deepEqual(ledger.ownedBy('first'), []);
  await until('the second member to run', () => ledger.states.get('second')?.state === 'running', ledger);
  await assert.rejects(first.commit([{ topic, partition: 0, offset: 1, leaderEpoch: -1 }]), {
    code: 'ILLEGAL_GENERATION',
  });
  await second.commit([{ topic, partition: 0, offset: 1, leaderEpoch: -1 }]);
  await Promise.all([first.leave(), second.leave()]);
});

test('auto: a member adopts the protocol of the existing group', async () => {
  const topic = testCluster.uniqueName('auto');
  const group = testCluster.uniqueName('auto-group');
  await createTopic(cluster, topic, 4);
  const ledger = new GroupLedger();
  const classic = start(topic, ledger, 'classic', options(group, { protocol: 'classic' }));
  await until('all', () => ledger.ownedBy('classic').length === 4, ledger);
  const auto = start(topic, ledger, 'auto', options(group));
  await until(
    'two partitions per member',
    () => ledger.ownedBy('auto').length === 2 && ledger.ownedBy('classic').length === 2,
    ledger,
  );
  assert.equal(auto.metadata?.generationId, classic.metadata?.generationId);
  await Promise.all([classic.leave(), auto.leave()]);
});

test('consumer: fails with UNSUPPORTED_BY_BROKER if the brokers lack the protocol', async (t) => {
  await cluster.topics([]);
  if (cluster.feature('group.version') >= 1) {
    t.skip('these brokers support the consumer protocol');
    return;
  }
  const ledger = new GroupLedger();
  const member = start('any', ledger, 'one', options(testCluster.uniqueName('g'), { protocol: 'consumer' }));
  await until('failed', () => member.state.state === 'failed', ledger);
  assert.ok(member.state.state === 'failed' && member.state.error instanceof KafkaError);
  assert.equal(member.state.error.code, 'UNSUPPORTED_BY_BROKER');
  await member.leave();
});
