// Tier: ci, because each case runs two clusters.
// Tests the failover of a standby to its consistent point. The simulation `failover` adds load and faults.

import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import {
  fetchTopicKeysRequest,
  fetchTopicKeysResponse,
  newFetchTopicKeysRequest,
} from '@moldau/protocol/messages/fetch-topic-keys';
import type { BrokersOptions } from '../brokers.ts';
import {
  backUp,
  createState,
  findPointTime,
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
import { openRegistry } from '../mirror/registry.ts';
import type { Side } from '../mirror/side.ts';
import { DAY, MINUTE, SECOND } from '../world.ts';

const contextOf = (side: Side) => localCluster(side).running.brokers[0]!.context;

function simulateStandby(body: (pair: Pair) => Promise<void>, source: BrokersOptions = {}): Promise<void> {
  return simulatePair({ source }, async (pair) => {
    await pair.target.follow(pair.source, { standby: true });
    await body(pair);
  });
}

/** Lets the standby reach the current state. It then copies everything as before, but gets no later point. */
async function stopPoints({ source, world }: Pair): Promise<void> {
  await world.sleep(2 * SECOND);
  delete contextOf(source).mirrors.host;
}

async function listPointNotices(side: Side): Promise<string[]> {
  const { notices } = await side.status();
  return notices.flatMap(({ kind, topic }) =>
    kind.includes('point') ? `${kind} ${topic ?? ''}`.trim() : [],
  );
}

test("has the key for the secrets of the primary's connectors", () =>
  simulateStandby(async ({ source, target, world }) => {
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

test('returns records, offsets and topics to the point, although both sides have compacted and deleted', () =>
  simulateStandby(async (pair) => {
    const { source, target, world } = pair;
    const { admin } = source.kafka;
    await createState(source);
    await writeKeys(world, source, 'ab');
    await send(source, ['a', 'b']);
    await admin.groups.alterOffsets('old', [{ ...ORDERS, offset: 1 }]);
    await stopPoints(pair);
    await admin.topics.create('new');
    for (const topic of ['orders', 'new']) await send(source, ['c'], topic);
    await writeKeys(world, source, 'abc');
    for (const group of ['old', 'new']) await admin.groups.alterOffsets(group, [{ ...ORDERS, offset: 3 }]);
    await admin.topics.deleteRecords({ ...ORDERS, before: 3 });
    await world.sleep(2 * MINUTE + 10 * SECOND);
    assert.deepEqual(await listPointNotices(target), ['point-stalled', 'consistent-point']);
    target.brokers.crash(0);
    await target.brokers.start(0);
    await world.sleep(20 * SECOND);
    await target.alter('failover');
    assert.deepEqual([await readValues(target), await readValues(target, 'new')], [['a', 'b'], []]);
    assert.equal(await readKeys(target), 'ab');
    assert.deepEqual([...(await target.readOffsets())], [['old orders-0', 1]]);
    await writeKeys(world, target, 'ac');
    await pair.expectSoon(() => readKeys(target), 'bac');
  }));

test('commits a prepared transaction with its offsets, and aborts the open one of a running producer', () =>
  simulateStandby(
    async ({ source, target, world }) => {
      await send(source, ['input']);
      for (const { context } of localCluster(source).running.brokers)
        mock.method(context.groups, 'completeTransaction', () => new Promise(() => {}));
      const { metadata, partitions } = contextOf(source);
      mock.method(partitions.get(metadata.image.topics.get('orders')!.id, 0)!, 'appendMarker', () => {});
      void source.kafka.exactlyOnce(
        source.kafka.consumer({ group: 'g', topics: ['orders'], from: 'earliest' }),
        {
          transactionalId: 'prepared',
          handler: async (_, transaction) => void (await transaction.send('orders', { value: 'prepared' })),
        },
      );
      void source.kafka.producer({ transactionalId: 'open' }).transaction(async (transaction) => {
        await transaction.send('orders', { value: 'open' });
        await world.sleep(DAY);
      });
      await world.sleep(10 * SECOND);
      assert.deepEqual(await readValues(target), ['input']);
      const { findings } = await target.alter('failover');
      assert.equal(findings.filter(({ kind }) => kind === 'aborted-transaction').length, 1);
      assert.deepEqual(await readValues(target), ['input', 'prepared']);
      assert.deepEqual([...(await target.readOffsets())], [['g orders-0', 1]]);
    },
    { brokers: 2 },
  ));

test('delivers the records of a share group that were not acknowledged at the point', () =>
  simulateStandby(async (pair) => {
    const { source, target, world } = pair;
    const work = async ({ kafka }: Side, group: string, skipped = -1): Promise<number[]> => {
      await kafka.admin.configs.alter({
        type: 'group',
        name: group,
        set: { 'share.auto.offset.reset': 'earliest' },
      });
      const accepted: number[] = [];
      await using consumer = kafka.shareConsumer({ group, topics: ['orders'], acknowledge: 'explicit' });
      void (async () => {
        for await (const record of consumer) {
          if (record.offset === skipped) continue;
          record.accept();
          accepted.push(record.offset);
        }
      })();
      await world.sleep(12 * SECOND);
      return accepted;
    };
    await send(source, ['a', 'b', 'c']);
    assert.deepEqual(await work(source, 'old', 1), [0, 2]);
    await stopPoints(pair);
    for (const side of [source, target]) {
      if (side === target) await target.alter('failover');
      assert.deepEqual(await Promise.all([work(side, 'old'), work(side, 'new')]), [[1], [0, 1, 2]]);
    }
  }));

test('sets the offsets of a group whose members have arrived before the failover', () =>
  simulateStandby(async ({ source, target, world }) => {
    const early = world.spawn('early', target.brokers);
    const protocols = ['classic', 'consumer'] as const;
    for (const protocol of protocols) {
      const consumer = early
        .connect()
        .consumer({ group: protocol, protocol, topics: ['orders'], autoCommit: false });
      void consumer[Symbol.asyncIterator]().next();
    }
    await world.sleep(5 * SECOND);
    early.kill();
    await send(source, ['a']);
    for (const group of protocols)
      await source.kafka.admin.groups.alterOffsets(group, [{ ...ORDERS, offset: 1 }]);
    await world.sleep(2 * SECOND);
    const { findings } = await target.alter('failover');
    assert.deepEqual([...(await target.readOffsets()).values()], [1, 1]);
    assert.deepEqual(findings.flatMap(({ group }) => group ?? []).sort(), protocols);
  }));

test('rewinds only the selected topics, and none with keepNewer', () =>
  simulateStandby(async (pair) => {
    const { source, target, expectSoon } = pair;
    await source.kafka.admin.topics.create('drill');
    await stopPoints(pair);
    for (const topic of ['drill', 'orders']) await send(source, ['a'], topic);
    await expectSoon(() => readValues(target), ['a']);
    await target.alter('failover', { selectedTopics: ['drill'] });
    const { findings } = await target.alter('failover', { keepNewer: true });
    assert(findings.some(({ kind }) => kind === 'no-consistent-point'));
    assert.deepEqual([await readValues(target, 'drill'), await readValues(target)], [[], ['a']]);
  }));

test('keeps the only copy of a deleted topic, and of records that a restored source has lost', () =>
  simulateStandby(async ({ source, target, world, expectSoon }) => {
    await source.kafka.admin.topics.create(['deleted', 'other']);
    await send(source, ['a'], 'deleted');
    const restore = await backUp(source);
    await send(source, ['a']);
    await expectSoon(() => readValues(target, 'deleted').catch(() => []), ['a']);
    await expectSoon(() => readValues(target), ['a']);
    await restore();
    await source.kafka.admin.topics.delete('deleted');
    await expectSoon(() => readState(target), 'diverged');
    await send(source, ['a'], 'other');
    await world.sleep(3 * SECOND);
    assert.deepEqual(await listPointNotices(target), [
      'consistent-point',
      'outside-point orders',
      'outside-point deleted',
    ]);
    await target.alter('failover');
    for (const topic of ['orders', 'deleted', 'other'])
      assert.deepEqual(await readValues(target, topic), ['a']);
  }));

test('reports only a stored point to the source', () =>
  simulateStandby(async ({ source, target, world }) => {
    const readAge = (): number => contextOf(source).mirrors.standbys.listAges()[0]!;
    await world.sleep(3 * SECOND);
    assert(readAge() < 2 * SECOND);
    localCluster(target).disk.faults.deny('.point');
    await send(source, ['a']);
    await world.sleep(10 * SECOND);
    assert(readAge() >= 10 * SECOND);
    localCluster(target).disk.faults.clear();
    await world.sleep(3 * SECOND);
    assert(readAge() < 2 * SECOND);
  }));

test('has a current point after an idle week, without writing it again and again', () =>
  simulateStandby(async ({ source, target, world }) => {
    await send(source, ['a']);
    await world.skip(7 * DAY);
    const rename = mock.method(localCluster(target).disk, 'rename');
    await world.sleep(20 * SECOND);
    assert(!rename.mock.calls.some((call) => call.arguments[1].endsWith('.point')));
    const { findings } = await target.alter('failover');
    assert(world.clock.now() - findPointTime(findings)! < 2 * SECOND);
    assert.deepEqual(await readValues(target), ['a']);
  }));

for (const [name, options, knownCount] of [
  ['a single node', {}, 1],
  ['a source without schemas', {}, 0],
  ['a cluster as the source', { source: { engine: 'cluster' } }, 1],
  ['a cluster as the target', { target: { engine: 'cluster' } }, 1],
] as const)
  test(`repeats no schema id or leader epoch, and names the guarantee, with ${name}`, () =>
    simulatePair(options, async (pair) => {
      const { source, target, world } = pair;
      const hasPoint = Object.keys(options).length === 0;
      const before = openRegistry(pair, source);
      const after = openRegistry(pair, target);
      if (knownCount > 0) await before.register('int');
      await target.follow(source, { standby: true });
      await world.sleep(3 * SECOND);
      assert.deepEqual(await listPointNotices(target), [
        hasPoint ? 'consistent-point' : 'no-consistent-point',
      ]);
      const copiesLostSchema = hasPoint && knownCount > 0;
      if (copiesLostSchema) await stopPoints(pair);
      else target.setLink(source, 'partition');
      const lostId = await before.register('long');
      if (copiesLostSchema) await pair.expectSoon(() => after.listSubjects(), ['int', 'long']);
      await target.alter('failover');
      await pair.expectSoon(() => after.listSubjects(), knownCount > 0 ? ['int'] : []);
      assert((await after.register('string')) > lostId);
      // A restore of the source would have used the seconds since 2020 as its epoch.
      assert((await target.readLog(ORDERS)).leaderEpoch > 100_000_000);
    }));

test('expects no point from a cluster, and follows its deleted records', () =>
  simulateStandby(
    async ({ source, target, expectSoon }) => {
      await send(source, ['a', 'b']);
      await expectSoon(() => readValues(target), ['a', 'b']);
      await source.kafka.admin.topics.deleteRecords({ ...ORDERS, before: 1 });
      await expectSoon(() => readValues(target), ['b']);
      assert.match((await target.status()).notices[0]!.message, /source uses the cluster engine/);
    },
    { engine: 'cluster' },
  ));
