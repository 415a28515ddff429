// Tier: slow, because each test starts a simulated node and a cluster.
// Tests the cases of a move to a cluster that the `move` simulation does not generate.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedMachines } from '@moldau/broker/test-support';
import { localCluster, ORDERS, type Pair, readValues, send, simulatePair } from '../mirror/pair.ts';
import type { Side } from '../mirror/side.ts';
import { MINUTE, SECOND } from '../world.ts';

const config = ['moldau.cluster.id=c3dpdGNoLXNpbXVsYXRpbw', 'offsets.topic.num.partitions=4'];
const GROUPS = ['a', 'b', 'c', 'd'];

/** The cluster is the target, and its second process is stopped. */
function simulateMove(body: (pair: Pair) => Promise<void>): Promise<void> {
  return simulatePair({ source: { config }, target: { config, engine: 'cluster' } }, async (pair) => {
    const { source, target, world } = pair;
    await target.brokers.stop(1);
    await send(source, ['a', 'b']);
    for (const group of GROUPS)
      await source.kafka.admin.groups.alterOffsets(group, [{ ...ORDERS, offset: 1 }]);
    await target.follow(source, { full: true });
    await world.sleep(2 * SECOND);
    await body(pair);
  });
}

async function assertMoved({ source, target }: Pair): Promise<void> {
  await source.awaitFollowing();
  await send(target, ['c']);
  assert.deepEqual(await readValues(target), ['a', 'b', 'c']);
  assert.deepEqual(await target.readOffsets(), new Map(GROUPS.map((group) => [`${group} orders-0`, 1])));
}

test('rejects a switch in either direction while the cluster has two processes', () =>
  simulateMove(async (pair) => {
    const { source, target } = pair;
    await target.brokers.start(1);
    await assert.rejects(target.switch(), /one process.*machine-1:9092/);
    await target.brokers.stop(1);
    await target.switch();
    await target.brokers.start(1);
    await assert.rejects(source.switch(), /one process.*machine-1:9092/);
    await assertMoved(pair);
  }));

test('rejects a switch to a target that lacks a protection of the source', () => {
  const acls = [
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:ANONYMOUS',
  ];
  return simulatePair({ source: { config: [...config, ...acls] }, target: { config } }, async (pair) => {
    await pair.target.follow(pair.source, { full: true });
    const { isApplied, findings } = await pair.target.switch();
    assert.equal(isApplied, false);
    assert.match(JSON.stringify(findings), /lacks protections of the source: acls/);
  });
});

async function readRetention({ kafka }: Side): Promise<string> {
  const configs = await kafka.admin.configs.describe({ type: 'topic', name: 'orders' });
  const { value, source } = configs.get('retention.ms')!;
  return `${value} ${source}`;
}

test('copies the cluster-wide broker configs in both directions, and names those of one broker', () =>
  simulateMove(async ({ source, target, expectSoon }) => {
    const { configs, cluster } = source.kafka.admin;
    const name = `${(await cluster.describe()).brokers[0]!.id}`;
    await configs.alter({ type: 'broker', name: '', set: { 'log.retention.ms': '-1' } });
    await configs.alter({ type: 'broker', name, set: { 'max.connections': '999' } });
    assert.match(JSON.stringify((await target.switch()).findings), /here too: max.connections\./);
    assert.equal(await readRetention(target), '-1 default-broker');
    await target.kafka.admin.configs.alter({
      type: 'broker',
      name: '',
      set: { 'log.retention.ms': '999999' },
    });
    await expectSoon(() => readRetention(source), '999999 default-broker');
  }));

test('never shortens the retention of a copy when the source returns to its static config', () =>
  simulatePair(
    { source: { config: ['log.retention.ms=-1'] } },
    async ({ source, target, world, expectSoon }) => {
      const defaults = { type: 'broker', name: '' } as const;
      await source.kafka.admin.configs.alter({ ...defaults, set: { 'log.retention.ms': '-1' } });
      await target.follow(source, { full: true });
      await expectSoon(() => readRetention(target), '-1 default-broker');
      await source.kafka.admin.configs.alter({ ...defaults, remove: ['log.retention.ms'] });
      const { metadata } = localCluster(target).running.brokers[0]!.context;
      await world.until(MINUTE, () => metadata.image.brokerConfigs.get('')?.has('log.retention.ms') !== true);
      assert.equal(await readRetention(target), '-1 topic');
    },
  ));

test('moved topics accept writes despite min.insync.replicas, also after their only replica is lost', () =>
  simulatePair(
    { target: { engine: 'cluster', config: ['default.replication.factor=2', 'min.insync.replicas=2'] } },
    async ({ source, target }) => {
      await target.brokers.stop(1);
      await target.follow(source, { full: true });
      await target.switch();
      await send(target, ['a']);
      await target.brokers.start(1);
      target.brokers.crash(0);
      await send(target, ['b']);
      assert.deepEqual(await readValues(target), ['a', 'b']);
    },
  ));

test('abandons the switch if a process joins before the decision', () =>
  simulateMove(async ({ source, target, world }) => {
    const rejected = assert.rejects(target.switch(), /one process/);
    while (source.mirrorState !== 'fenced') await world.sleep(1);
    await target.brokers.start(1);
    await rejected;
    await world.connect().producer().send('orders', { value: 'c' });
    assert.deepEqual([source.mirrorState, target.mirrorState], [undefined, 'following']);
  }));

for (const fault of ['crash', 'disconnectFromDatabase'] as const)
  test(`completes a decided switch in another process after ${fault}()`, () =>
    simulateMove(async (pair) => {
      const { target, world } = pair;
      const { cluster } = target.brokers;
      assert(cluster instanceof SimulatedMachines);
      const switching = target.switch().catch(() => {});
      while (target.mirrorState !== 'switching') await world.sleep(1);
      cluster[fault](0);
      await cluster.start(1);
      await world.until(MINUTE, () => target.mirrorState === 'promoted');
      assert.equal(target.mirrorState, 'promoted');
      if (fault === 'crash') await cluster.start(0);
      else cluster.reconnect(0);
      await switching;
      await assertMoved(pair);
    }));

test('writes the internal topics again if another process removes them just before the completion', (t) =>
  simulateMove(async (pair) => {
    const { target } = pair;
    const { cluster } = target.brokers;
    assert(cluster instanceof SimulatedMachines);
    const { metadata } = cluster.process(0)!;
    const propose = metadata.propose.bind(metadata);
    const name = '__consumer_offsets';
    let proposals = 0;
    t.mock.method(metadata, 'propose', (...args: Parameters<typeof propose>) => {
      if (target.mirrorState === 'switching' && ++proposals === 2)
        cluster.metadata.change([{ kind: 'topic-deleted', name, id: metadata.image.topics.get(name)!.id }]);
      return propose(...args);
    });
    await target.switch().catch(() => {});
    await assertMoved(pair);
    assert.equal(proposals, 4);
  }));
