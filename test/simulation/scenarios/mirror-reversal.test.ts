// Tests how a reverse mirror compares the topics that exist on both clusters.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readValues, send, simulatePair } from '../mirror/pair.ts';
import { SECOND } from '../world.ts';

test('attaches a topic with another id although compaction has removed the last common batch', () =>
  simulatePair({}, async ({ source, target, world, expectSoon }) => {
    const configs = { 'cleanup.policy': 'compact', 'segment.ms': '1000', 'min.cleanable.dirty.ratio': '0' };
    await source.kafka.admin.topics.create({ topic: 'state', partitions: 1, configs });
    const before = source.kafka.producer({ idempotent: false });
    for (const key of ['a', 'b']) await before.send('state', { key, value: `old ${key}` });
    await target.follow(source);
    // The second copy gets a new id.
    await target.kafka.admin.topics.delete('state');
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
