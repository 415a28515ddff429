// Tier: ci, because each test starts two simulated nodes.
// Tests the cases of a switch and a failback that the `switch` simulation does not generate.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ZERO_UUID } from '@moldau/protocol';
import { newMirrorSource } from '@moldau/protocol/messages/alter-mirror';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import { formatAddress } from '@moldau/runtime';
import {
  backUp,
  createState,
  failBack,
  listBlocking,
  localCluster,
  ORDERS,
  type Pair,
  readKeys,
  readSaved,
  readValues,
  send,
  simulatePair,
  writeKeys,
} from '../mirror/pair.ts';
import type { Side } from '../mirror/side.ts';
import { DAY, MINUTE, SECOND } from '../world.ts';

const GROUP = { groupId: 'copier', generationId: -1, memberId: '', groupInstanceId: null };

async function awaitFence({ source, world }: Pair): Promise<void> {
  while (source.mirrorState !== 'fenced') await world.sleep(1);
}

/** Begins a failback that cannot write its files. The returned function lets it finish. */
async function failToSave(former: Side, primary: Side): Promise<() => Promise<void>> {
  const { disk } = localCluster(former);
  await disk.makeDirectory('/data/divergent/partial/obstacle');
  await former.beginFailback(primary);
  return async () => {
    assert.equal(former.mirrorState, 'fenced');
    await disk.removeTree('/data/divergent/partial');
    await former.awaitFollowing();
  };
}

test('commits the records and the offsets of a transaction that spans two switches', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await target.follow(source, { standby: true });
    const producer = world.connect().producer({ transactionalId: 'copier' });
    await producer.transaction((transaction) => transaction.sendOffsets(GROUP, [{ ...ORDERS, offset: 0 }]));
    await producer.transaction(async (transaction) => {
      await transaction.send('orders', { value: 'a' });
      await transaction.sendOffsets(GROUP, [{ ...ORDERS, offset: 1 }]);
      await target.switch();
      await transaction.send('orders', { value: 'b' });
      await source.switch();
      assert.deepEqual(await source.readOffsets(), new Map([['copier orders-0', 0]]));
    });
    await expectSoon(() => readValues(source), ['a', 'b']);
    assert.deepEqual(await source.readOffsets(), new Map([['copier orders-0', 1]]));
    assert.deepEqual(await target.kafka.admin.transactions.list(), []);
  }));

test('moves offsets and acknowledgements to a copy that has another topic id', () =>
  simulatePair({}, async ({ source, target, world }) => {
    const set = { 'share.auto.offset.reset': 'earliest' };
    await source.kafka.admin.configs.alter({ type: 'group', name: 'workers', set });
    await send(source, ['a', 'b', 'c']);
    await source.kafka.admin.groups.alterOffsets('reader', [{ ...ORDERS, offset: 2 }]);
    await target.follow(source, { standby: true });
    await target.deleteCopy('orders');
    const work = async (): Promise<number[]> => {
      const received: number[] = [];
      await using worker = world.connect().shareConsumer({ group: 'workers', topics: ['orders'] });
      void worker.run({ handler: ({ offset }) => void received.push(offset) });
      await world.sleep(15 * SECOND);
      return received;
    };
    assert.deepEqual(await work(), [0, 1, 2]);
    await target.switch();
    await send(target, ['d']);
    assert.deepEqual(await work(), [3]);
    assert.equal((await target.kafka.admin.groups.committed('reader'))[0]?.offset, 2);
  }));

test('lets a worker finish its jobs, so that none runs twice', () =>
  simulatePair({}, async ({ source, target, world }) => {
    const set = { 'share.auto.offset.reset': 'earliest' };
    await source.kafka.admin.configs.alter({ type: 'group', name: 'workers', set });
    await target.follow(source, { standby: true });
    const started: number[] = [];
    const handler = async ({ offset }: { offset: number }): Promise<void> => {
      started.push(offset);
      await world.sleep(3 * SECOND);
    };
    void world
      .connect()
      .shareConsumer({ group: 'workers', topics: ['orders'] })
      .run({ handler });
    await world.sleep(10 * SECOND);
    await send(source, ['a']);
    await target.switch();
    await send(target, ['b']);
    await world.sleep(15 * SECOND);
    assert.deepEqual(started, [0, 1]);
  }));

test('does not bring back records that were deleted just before the switch', () =>
  simulatePair({}, async ({ source, target, world }) => {
    await send(source, ['a', 'b']);
    await target.follow(source, { standby: true });
    await world.sleep(5 * SECOND);
    const switching = target.switch();
    while ((await target.status()).switchId === '');
    await source.kafka.admin.topics.deleteRecords({ ...ORDERS, before: 1 });
    await switching;
    assert.deepEqual(await readValues(target), ['b']);
  }));

test('sends a new client to the primary, whatever its first request', () =>
  simulatePair({}, async ({ source, target, world }) => {
    await target.follow(source, { standby: true });
    await target.switch();
    const record = { value: 'a' };
    await world.within(5 * SECOND, world.connect().producer().send('orders', record));
    const producer = world.connect().producer({ transactionalId: 'first' });
    await world.within(
      5 * SECOND,
      producer.transaction((each) => each.send('orders', record)),
    );
    await world.within(5 * SECOND, world.connect().admin.groups.committed('first'));
    await world.within(5 * SECOND, world.connect().admin.quotas.describe({}));
  }));

test('does not switch while a topic is outside the mirror', () =>
  simulatePair({}, async ({ source, target }) => {
    await target.follow(source, { standby: true, excludedTopics: ['orders'] });
    assert.deepEqual(listBlocking(await target.switch()), ['not-copied']);
    await send(source, ['a']);
  }));

test('does not bring back a topic that the primary has deleted', () =>
  simulatePair({}, async ({ source, target, world }) => {
    await source.kafka.admin.topics.create('old');
    await target.follow(source, { standby: true });
    await source.kafka.admin.topics.delete('old');
    await world.sleep(MINUTE);
    assert.deepEqual(listBlocking(await target.switch()), ['not-copied']);
    await target.deleteCopy('old');
    assert.equal((await target.switch()).isApplied, true);
  }));

test('stays fenced across a restart while the standby is lost, until a failover', () =>
  simulatePair({}, async (pair) => {
    const { source, target, world } = pair;
    await target.follow(source, { standby: true });
    const switching = assert.rejects(target.switch());
    await awaitFence(pair);
    for (const side of [source, target]) side.brokers.crash(0);
    await source.brokers.start(0);
    const sending = send(source, ['a']);
    await Promise.all([switching, world.sleep(MINUTE)]);
    assert.deepEqual(await readValues(source), []);
    assert.match((await source.status()).notices[0]!.message, /moldau takeover/);
    const { problems } = await localCluster(source).running.health.report();
    assert(problems.some(({ id }) => id === 'fence'));
    await assert.rejects(source.alter('delete'), /while it is fenced/);
    await source.alter('failover');
    await sending;
  }));

const toSource = ({ brokers }: Side) => newMirrorSource({ brokers: brokers.addresses.map(formatAddress) });

test("does not send the mirror's stored credentials to another address than the standby's", () =>
  simulatePair({}, async ({ source, target }) => {
    await target.follow(source, { standby: true });
    const { permit } = await source.alter('permit');
    const thief = newMirrorSource({ brokers: ['thief:9092'] });
    await assert.rejects(target.alter('switch', { permit, source: thief }), /does not advertise thief:9092/);
  }));

test('does not fence with the permit of a dry run or of another mirror', () =>
  simulatePair({}, async ({ source, target }) => {
    await target.follow(source, { standby: true });
    for (const request of [{ dryRun: true }, { name: 'other' }]) {
      const { permit } = await source.alter('permit', request);
      await assert.rejects(target.alter('switch', { permit, source: toSource(target) }), /has permitted/);
    }
  }));

test("creates no topic on a fenced or former primary for a client with the CLI's client id", () =>
  simulatePair({}, async ({ source, target }) => {
    const assertNoCreation = async (): Promise<void> => {
      const topics = [{ name: 'new', topicId: ZERO_UUID }];
      const api = { request: metadataRequest, response: metadataResponse };
      await source.cluster.request('any', api, newMetadataRequest({ topics, allowAutoTopicCreation: true }));
      assert.deepEqual(await source.listPartitions(), [ORDERS]);
    };
    await target.follow(source, { standby: true });
    await target.alter('failover');
    const repair = await failToSave(source, target);
    await assertNoCreation();
    await repair();
    await assertNoCreation();
  }));

test('ends the fence of a switch that has timed out', () =>
  simulatePair({}, async (pair) => {
    const { source, target } = pair;
    await target.follow(source, { standby: true });
    const switching = assert.rejects(target.switch());
    await awaitFence(pair);
    target.setLink(source, 'partition');
    await switching;
    target.setLink(source, 'heal');
    await send(source, ['a']);
    assert.deepEqual([source.mirrorState, target.mirrorState], [undefined, 'following']);
  }));

test('saves a lost transaction and a lost topic, and truncates nothing before that', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await send(source, ['common']);
    await target.follow(source, { standby: true });
    await source.kafka.producer({ transactionalId: 'payments' }).transaction(async (transaction) => {
      await transaction.send('orders', { value: 'copied' });
      await world.sleep(5 * SECOND);
      await target.alter('failover');
      await transaction.send('orders', { value: 'lost' });
    });
    await source.kafka.admin.topics.create('late');
    await send(source, ['late'], 'late');
    await source.kafka.admin.groups.alterOffsets('stale', [{ ...ORDERS, offset: 3 }]);
    await send(target, ['new']);
    // A restore raises the leader epochs above those of the new primary.
    await world.sleep(MINUTE);
    await (
      await backUp(source)
    )();
    await assert.rejects(failBack(target, source), /stays the primary/);
    const repair = await failToSave(source, target);
    await world.sleep(10 * SECOND);
    assert.deepEqual(await readValues(source), ['common', 'copied', 'lost']);
    await repair();
    assert.deepEqual(await readSaved(source), ['copied', 'lost', 'late']);
    await expectSoon(() => readValues(source), ['common', 'new']);
    assert.deepEqual(await source.listPartitions(), await target.listPartitions());
    assert.deepEqual(await source.readOffsets(), new Map());
  }));

test('fails back a former primary that has also taken over before, and whose restart has higher epochs', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await send(source, ['common']);
    await target.follow(source, { standby: true });
    await expectSoon(() => readValues(target), ['common']);
    await target.alter('failover');
    await failBack(source, target);
    await world.sleep(10 * SECOND);
    // Unlike a failover, a promotion does not fence the former primary.
    await source.alter('promote');
    await localCluster(target).stop();
    await send(source, ['new']);
    await world.skip(2 * DAY);
    await localCluster(target).start();
    await assert.rejects(failBack(source, target), /stays the primary/);
    assert.deepEqual(await failBack(target, source), []);
    await expectSoon(() => readValues(target), ['common', 'new']);
  }));

test('keeps the id of a topic whose divergent records are compacted', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await createState(source);
    await target.follow(source, { standby: true });
    await writeKeys(world, source, 'ab');
    await target.alter('failover');
    await writeKeys(world, source, 'acd');
    await expectSoon(() => readKeys(source), 'bacd');
    assert.deepEqual(await failBack(source, target), ['a', 'c', 'd']);
    await expectSoon(() => readKeys(source), 'ab');
    const { id } = await source.kafka.admin.topics.describe('state');
    assert.equal(id, (await target.kafka.admin.topics.describe('state')).id);
  }));

for (const before of [3, 4])
  test(`copies all records in a failback if the former primary has deleted ${before} of its 4`, () =>
    simulatePair({}, async ({ source, target, world, expectSoon }) => {
      await send(source, ['a']);
      await target.follow(source, { standby: true });
      await world.sleep(5 * SECOND);
      await target.alter('failover');
      for (const value of ['x', 'y', 'z']) await send(source, [value]);
      (await source.kafka.admin.topics.deleteRecords([{ ...ORDERS, before }])).orThrow();
      for (const value of ['b', 'c', 'd', 'e']) await send(target, [value]);
      assert.deepEqual(await failBack(source, target), before === 3 ? ['z'] : []);
      await source.switch();
      await expectSoon(() => readValues(source), ['a', 'b', 'c', 'd', 'e']);
    }));
