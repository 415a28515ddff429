// Tests how a reverse mirror compares the topics that exist on both clusters.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  backUp,
  createState,
  readKeys,
  readState,
  readValues,
  send,
  simulatePair,
  writeKeys,
} from '../mirror/pair.ts';
import { DAY, MINUTE, SECOND } from '../world.ts';

test('attaches a topic with another id although compaction has removed the last common batch', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await createState(source);
    const before = source.kafka.producer({ idempotent: false });
    for (const key of ['a', 'b']) await before.send('state', { key, value: `old ${key}` });
    await target.follow(source);
    // The second copy gets a new id.
    await target.deleteCopy('state');
    assert.equal((await target.alter('promote')).isApplied, true);
    const [first, second] = await Promise.all(
      [source, target].map(({ kafka }) => kafka.admin.topics.describe('state')),
    );
    assert.notEqual(first!.id, second!.id);
    const after = target.kafka.producer({ idempotent: false });
    for (const key of ['b', 'c']) {
      await after.send('state', { key, value: `new ${key}` });
      await world.sleep(2 * SECOND);
    }
    const expected = ['old a', 'new b', 'new c'];
    await expectSoon(() => readValues(target, 'state'), expected);
    const { isApplied, findings } = await source.follow(target);
    assert.deepEqual({ isApplied, findings }, { isApplied: true, findings: [] });
    await expectSoon(() => readValues(source, 'state'), expected);
  }));

test('reports the records that a restored source has lost, although it has compacted their offsets', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await createState(source);
    await writeKeys(world, source, 'ab');
    const restore = await backUp(source);
    await target.follow(source);
    await writeKeys(world, source, 'c');
    await target.alter('promote');
    await target.alter('delete');
    await restore();
    await writeKeys(world, source, 'xxyz');
    await expectSoon(() => readKeys(source), 'abxyz');
    const { isApplied, findings } = await target.follow(source);
    assert.deepEqual(
      [isApplied, ...findings.map(({ message }) => message)],
      [false, 'The offsets 2 to 2 of this cluster are not in the source.'],
    );
  }));

test('stops an attached partition that has missed a tombstone', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await createState(source);
    await writeKeys(world, source, 'ab');
    await target.follow(source);
    await target.alter('promote');
    await target.kafka.producer({ idempotent: false }).send('state', { key: 'a', value: null });
    for (const key of 'cde') {
      await world.sleep(2 * SECOND);
      await writeKeys(world, target, key);
      await world.skip(DAY + MINUTE, DAY / 2);
    }
    assert.deepEqual(await readValues(target, 'state'), ['b', 'c', 'd', 'e']);
    await source.follow(target);
    await expectSoon(() => readState(source, 'state'), 'expired');
  }));

test('does not copy a deleted topic back when two clusters mirror each other', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    await source.follow(target);
    await send(source, ['a']);
    await target.follow(source);
    await expectSoon(() => readValues(target), ['a']);
    await source.kafka.admin.topics.delete('orders');
    await world.sleep(20 * SECOND);
    const { topics, notices } = await source.status();
    assert.deepEqual(topics, []);
    assert.match(notices[0]!.message, /is a copy of this cluster's/);
  }));

test('reports a topic that the former source created after the last copy', () =>
  simulatePair({}, async ({ source, target }) => {
    await send(source, ['a']);
    await target.follow(source);
    await target.alter('promote');
    await source.kafka.admin.topics.create('late');
    const { findings } = await source.follow(target, {}, { dryRun: true });
    assert.deepEqual(
      findings.map(({ kind, topic }) => [kind, topic]),
      [['only-here', 'late']],
    );
  }));

test('does not create a mirror whose comparison has exceeded the timeout', () =>
  simulatePair({}, async ({ source, target, world }) => {
    await send(source, ['a']);
    await target.follow(source);
    await target.alter('promote');
    // Each request is faster than the timeout, but the comparison needs many.
    world.network.setLatency({ minMs: 300, maxMs: 300 });
    await assert.rejects(source.follow(target, {}, { timeoutMs: 8 * SECOND }), /took more than 8000 ms/);
    await world.sleep(MINUTE);
    assert.equal(source.mirrorState, undefined);
  }));
