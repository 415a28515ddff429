// Tier: slow, because each test starts two simulated nodes.
// Tests the cases of a switch that the `switch` simulation does not generate.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode, ZERO_UUID } from '@moldau/protocol';
import { newMirrorSource } from '@moldau/protocol/messages/alter-mirror';
import {
  heartbeatRequest,
  heartbeatResponse,
  newHeartbeatRequest,
} from '@moldau/protocol/messages/heartbeat';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import { formatAddress } from '@moldau/runtime';
import { MetadataError } from '../../../packages/core/broker/src/metadata/metadata-store.ts';
import {
  createState,
  listBlocking,
  localCluster,
  ORDERS,
  type Pair,
  readKeys,
  readState,
  readValues,
  send,
  simulatePair,
  writeKeys,
} from '../mirror/pair.ts';
import type { Side } from '../mirror/side.ts';
import { DAY, MINUTE, SECOND } from '../world.ts';

const GROUP = { groupId: 'copier', generationId: -1, memberId: '', groupInstanceId: null };
const SAME_ID = { config: ['moldau.cluster.id=shop'] };

const metadataOf = (side: Side) => localCluster(side).running.brokers[0]!.context.metadata;

async function awaitFence({ source, world }: Pair): Promise<void> {
  while (source.mirrorState !== 'fenced') await world.sleep(1);
}

test('commits the records and the offsets of a transaction that spans two switches', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await target.follow(source, { full: true });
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
    await target.follow(source, { full: true });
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
    await target.follow(source, { full: true });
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
    await target.follow(source, { full: true });
    await world.sleep(5 * SECOND);
    const switching = target.switch();
    while ((await target.status()).switchId === '');
    await source.kafka.admin.topics.deleteRecords({ ...ORDERS, before: 1 });
    await switching;
    assert.deepEqual(await readValues(target), ['b']);
  }));

test('sends a new client to the target, whatever its first request', () =>
  simulatePair({}, async ({ source, target, world }) => {
    await target.follow(source, { full: true });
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

test('pauses a running producer for less than ten seconds, as docs/operations/moving.md promises', () =>
  simulatePair({}, async ({ source, target, world }) => {
    await target.follow(source, { full: true });
    const producer = world.connect().producer();
    const sent: string[] = [];
    const sendNext = async (): Promise<void> => {
      const value = String(sent.length);
      await world.within(10 * SECOND, producer.send('orders', { value }));
      sent.push(value);
      await world.sleep(100);
    };
    await sendNext();
    const switched = new AbortController();
    const write = async (): Promise<void> => {
      while (!switched.signal.aborted) await sendNext();
      await sendNext();
    };
    await Promise.all([write(), target.switch().finally(() => switched.abort())]);
    assert.equal(target.mirrorState, 'promoted');
    assert.deepEqual(await readValues(target), sent);
  }));

test('does not switch while a topic is outside the mirror', () =>
  simulatePair({}, async ({ source, target }) => {
    await target.follow(source, { full: true, excludedTopics: ['orders'] });
    assert.deepEqual(listBlocking(await target.switch()), ['not-copied']);
    await send(source, ['a']);
  }));

test('does not bring back a topic that the source has deleted', () =>
  simulatePair({}, async ({ source, target, world }) => {
    await source.kafka.admin.topics.create('old');
    await target.follow(source, { full: true });
    await source.kafka.admin.topics.delete('old');
    await world.sleep(MINUTE);
    assert.deepEqual(listBlocking(await target.switch()), ['not-copied']);
    await target.deleteCopy('old');
    assert.equal((await target.switch()).isApplied, true);
  }));

test('warns that a deleted topic does not move, also in a dry run', () =>
  simulatePair({}, async ({ source, target }) => {
    await source.kafka.admin.topics.create('old');
    await source.kafka.admin.topics.delete('old');
    await target.follow(source, { full: true });
    for (const dryRun of [true, false]) {
      const { permit } = await source.alter('permit', { dryRun });
      const request = { permit, dryRun, source: toSource(target) };
      const { isApplied, findings } = await target.alter('switch', request);
      assert.equal(isApplied, !dryRun);
      assert.match(findings.find(({ kind }) => kind === 'not-carried-over')!.message, /undelete.*: old\.$/);
    }
  }));

test('stays fenced across a restart while the target is lost, until a failover', () =>
  simulatePair({}, async (pair) => {
    const { source, target, world } = pair;
    await target.follow(source, { full: true });
    const switching = assert.rejects(target.switch());
    await awaitFence(pair);
    for (const side of [source, target]) side.brokers.crash(0);
    await source.brokers.start(0);
    const sending = send(source, ['a']);
    await Promise.all([switching, world.sleep(MINUTE)]);
    assert.deepEqual(await readValues(source), []);
    assert.match((await source.status()).notices[0]!.message, /moldau mirror failover copy/);
    const { problems } = await localCluster(source).running.health.report();
    assert(problems.some(({ id }) => id === 'fence'));
    await assert.rejects(source.alter('delete'), /while it is fenced/);
    const { topics, findings } = await source.alter('failover');
    assert.deepEqual(topics, ['orders']);
    assert.match(findings[0]!.message, /^A failover ends the fence/);
    assert.equal(metadataOf(source).image.drill, null);
    await sending;
  }));

const toSource = ({ brokers }: Side) => newMirrorSource({ brokers: brokers.addresses.map(formatAddress) });

test("does not send the mirror's stored credentials to another address than the target's", () =>
  simulatePair({}, async ({ source, target }) => {
    await target.follow(source, { full: true });
    const { permit } = await source.alter('permit');
    const thief = newMirrorSource({ brokers: ['thief:9092'] });
    await assert.rejects(
      target.alter('switch', { permit, source: thief }),
      /no address that this node advertises/,
    );
  }));

test('does not fence with the permit of a dry run or of another mirror', () =>
  simulatePair({}, async ({ source, target }) => {
    await target.follow(source, { full: true });
    for (const request of [{ dryRun: true }, { name: 'other' }]) {
      const { permit } = await source.alter('permit', request);
      await assert.rejects(target.alter('switch', { permit, source: toSource(target) }), /has permitted/);
    }
  }));

test("creates no topic on a fenced or moved node for a client with the CLI's client id", () =>
  simulatePair({}, async (pair) => {
    const { source, target } = pair;
    const assertNoCreation = async (): Promise<void> => {
      const topics = [{ name: 'new', topicId: ZERO_UUID }];
      const api = { request: metadataRequest, response: metadataResponse };
      await source.cluster.request('any', api, newMetadataRequest({ topics, allowAutoTopicCreation: true }));
      assert.deepEqual(await source.listPartitions(), [ORDERS]);
    };
    await target.follow(source, { full: true });
    const switching = assert.rejects(target.switch());
    await awaitFence(pair);
    target.setLink(source, 'partition');
    await assertNoCreation();
    await switching;
    target.setLink(source, 'heal');
    await send(source, ['a']);
    await target.switch();
    await assertNoCreation();
  }));

test('ends the fence of a switch that has timed out', () =>
  simulatePair({}, async (pair) => {
    const { source, target } = pair;
    await target.follow(source, { full: true });
    const switching = assert.rejects(target.switch());
    await awaitFence(pair);
    target.setLink(source, 'partition');
    await switching;
    target.setLink(source, 'heal');
    await send(source, ['a']);
    assert.deepEqual([source.mirrorState, target.mirrorState], [undefined, 'following']);
  }));

test('deletes the topic of the serving node for an admin client, and the own copy only with delete-copy', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await send(source, ['a']);
    await target.follow(source, { full: true });
    await target.switch();
    await assert.rejects(source.kafka.admin.topics.delete('orders'), /read-only copy/);
    await source.alter('failover', { selectedTopics: ['orders'] });
    await source.deleteCopy('orders');
    await expectSoon(() => readState(source), 'running');
    await world.connect().admin.topics.delete('orders');
    await expectSoon(() => readState(source), 'deleted');
    assert.deepEqual(await target.listPartitions(), []);
  }));

test('raises the owner epoch above that of the source in each switch, but not in a repeated command', () =>
  simulatePair({}, async ({ source, target }) => {
    // The source has taken over while its clock was ahead.
    const changes = [{ kind: 'owner-changed', epoch: 2 ** 50, drill: null }] as const;
    await metadataOf(source).propose(() => ({ changes, response: undefined }));
    await target.follow(source, { full: true });
    for (let attempt = 0; attempt < 2; attempt++) assert.deepEqual(listBlocking(await target.switch()), []);
    assert.equal(metadataOf(target).image.ownerEpoch, 2 ** 50 + 1);
    await source.switch();
    assert.equal(metadataOf(source).image.ownerEpoch, 2 ** 50 + 2);
  }));

test('changes nothing if the source is lost, or if the node has no full mirror', () =>
  simulatePair({}, async ({ source, target }) => {
    await target.follow(source, { full: true });
    await assert.rejects(source.switch(), /not the target of a move/);
    source.brokers.crash(0);
    await assert.rejects(target.switch(), /source .* does not permit the switch/);
    assert.equal(target.mirrorState, 'following');
  }));

/** The target takes over while the fenced source is down. */
async function switchWithoutSource({ source, target, world }: Pair): Promise<void> {
  await target.follow(source, { full: true });
  const switching = target.switch();
  while (target.mirrorState === 'following') await world.sleep(1);
  source.brokers.crash(0);
  assert.deepEqual(listBlocking(await switching), ['fenced']);
}

test('moves back without loss if the target has deleted the common records before the reversal', () =>
  simulatePair({}, async (pair) => {
    const { source, target } = pair;
    await send(source, ['a', 'b']);
    await switchWithoutSource(pair);
    await send(target, ['c', 'd']);
    await target.kafka.admin.topics.deleteRecords({ ...ORDERS, before: 3 });
    await target.kafka.admin.groups.alterOffsets('reader', [{ ...ORDERS, offset: 4 }]);
    await source.brokers.start(0);
    await source.awaitFollowing();
    assert.equal((await source.switch()).isApplied, true);
    assert.deepEqual(await readValues(source), ['d']);
    assert.deepEqual(await source.readOffsets(), new Map([['reader orders-0', 4]]));
  }));

test('does not move back a compacted partition that has missed a tombstone, until it is copied again', () =>
  simulatePair({}, async (pair) => {
    const { source, target, world, expectSoon } = pair;
    await createState(source);
    await writeKeys(world, source, 'ab');
    await switchWithoutSource(pair);
    await target.kafka.producer({ idempotent: false }).send('state', { key: 'a', value: null });
    for (const key of 'cde') {
      await world.sleep(2 * SECOND);
      await writeKeys(world, target, key);
      await world.skip(DAY + MINUTE, DAY / 2);
    }
    await source.brokers.start(0);
    await source.awaitFollowing();
    await expectSoon(() => readState(source, 'state'), 'expired');
    assert.deepEqual(listBlocking(await source.switch()), ['not-copied']);
    await source.deleteCopy('state');
    assert.equal((await source.switch()).isApplied, true);
    assert.equal(await readKeys(source), 'bcde');
  }));

for (const delayMs of [0, 4, 8, 12, 16])
  test(`keeps its records and its fence if the target loses its disk ${delayMs} ms into the reversal`, () =>
    simulatePair({ source: SAME_ID, target: SAME_ID }, async ({ source, target, world }) => {
      await send(source, ['a']);
      await source.kafka.admin.groups.alterOffsets('reader', [{ ...ORDERS, offset: 1 }]);
      await target.follow(source, { full: true });
      const switching = target.switch();
      while (source.mirrorState !== 'reversing') await world.sleep(1);
      await world.sleep(delayMs);
      target.setLink(source, 'partition');
      await target.brokers.stop(0);
      await localCluster(target).disk.removeTree('/data');
      await target.brokers.start(0);
      await target.kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
      await send(target, ['x', 'y']);
      target.setLink(source, 'heal');
      await switching;
      await world.sleep(MINUTE);
      assert.match((await source.status()).notices[0]!.message, /no longer reports the switch/);
      const { findings } = await source.alter('failover');
      assert(findings.some(({ message }) => message.includes('will be a drill')));
      assert.equal(metadataOf(source).image.drill, 'copied');
      assert.deepEqual(await readValues(source), ['a']);
      assert.deepEqual(await source.readOffsets(), new Map([['reader orders-0', 1]]));
    }));

test('stays fenced while the target does not know whether it has stored its decision', async () => {
  for (const isStored of [true, false])
    await simulatePair({}, async (pair) => {
      const { source, target, world } = pair;
      await target.follow(source, { full: true });
      const switching = assert.rejects(target.switch(), /not confirmed/);
      await awaitFence(pair);
      // PostgreSQL becomes unreachable during the commit of the decision.
      const metadata = metadataOf(target);
      const propose = metadata.propose.bind(metadata);
      let decision: Parameters<typeof propose>[0] | undefined;
      metadata.propose = (decide) => {
        if (decision === undefined && !JSON.stringify(decide(metadata.image).changes).includes('"switching"'))
          return propose(decide);
        decision ??= decide;
        return Promise.reject(new MetadataError('UNAVAILABLE', 'The change was not confirmed as stored.'));
      };
      await Promise.all([switching, world.sleep(MINUTE)]);
      assert.equal(source.mirrorState, 'fenced');
      metadata.propose = propose;
      if (isStored) await propose(decision!);
      await world.sleep(MINUTE);
      const expected = isStored ? ['following', 'promoted'] : [undefined, 'following'];
      assert.deepEqual([source.mirrorState, target.mirrorState], expected);
    });
});

for (const moment of ['it copies the topics', 'it follows'])
  test(`the source keeps the progress of groups if the target is lost as soon as ${moment}`, () =>
    simulatePair({}, async ({ source, target, world }) => {
      const set = { 'share.auto.offset.reset': 'earliest' };
      await source.kafka.admin.configs.alter({ type: 'group', name: 'workers', set });
      const work = async (): Promise<number[]> => {
        const received: number[] = [];
        await using worker = world.connect().shareConsumer({ group: 'workers', topics: ['orders'] });
        void worker.run({ handler: ({ offset }) => void received.push(offset) });
        await world.sleep(10 * SECOND);
        return received;
      };
      await send(source, ['a', 'b']);
      await target.follow(source, { full: true });
      await work();
      await source.kafka.admin.groups.alterOffsets('reader', [{ ...ORDERS, offset: 2 }]);
      target.switch().catch(() => {});
      const hasCome = (): boolean =>
        moment === 'it follows'
          ? source.mirrorState === 'following'
          : metadataOf(source).image.mirroredTopics.size > 0;
      while (!hasCome()) await world.sleep(1);
      target.brokers.crash(0);
      await source.alter('failover');
      await send(source, ['c', 'd']);
      assert.deepEqual(await source.readOffsets(), new Map([['reader orders-0', 2]]));
      assert.deepEqual(await work(), [2, 3]);
    }));

test('a moved node responds to a heartbeat with NOT_COORDINATOR, instead of closing the connection', () =>
  simulatePair({}, async ({ source, target, world }) => {
    await target.follow(source, { full: true });
    await target.switch();
    await source.awaitFollowing();
    const api = { request: heartbeatRequest, response: heartbeatResponse };
    // A new client knows only the former source.
    const { cluster } = world.connect();
    const { message } = await cluster.request('any', api, newHeartbeatRequest({ groupId: 'reader' }));
    assert.equal(message.errorCode, ErrorCode.NOT_COORDINATOR);
  }));
