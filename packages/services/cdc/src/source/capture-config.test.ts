import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RawConfig } from '@moldau/connect/toolkit';
import { parseSourceConfigs } from '../../test-support/simulated-source.ts';
import { OWN_SCHEMA } from '../database/own-schema.ts';
import { CaptureConfig } from './capture-config.ts';

const parse = async (raw: RawConfig = {}) => new CaptureConfig(await parseSourceConfigs(raw));

test("captures only the tables whose whole names the filters select, and never a sink's state", async () => {
  const tables = ['public.orders', 'public.orders_old', 'hr.orders', `${OWN_SCHEMA}.offsets`];
  for (const [raw, expected] of [
    [{}, 'public.orders public.orders_old hr.orders'],
    [{ 'table.include.list': 'public.orders' }, 'public.orders'],
    [{ 'table.exclude.list': 'public.orders' }, 'public.orders_old hr.orders'],
    [{ 'schema.include.list': 'hr' }, 'hr.orders'],
    [{ 'schema.exclude.list': 'hr', 'table.include.list': '.*.orders' }, 'public.orders'],
  ] as const) {
    const config = await parse(raw);
    const captured = tables.filter((table) => {
      const [schema = '', name = ''] = table.split('.');
      return config.capturesTable({ schema, name });
    });
    assert.equal(captured.join(' '), expected);
  }
});

test('only a source with the default outbox reads its table, and never as data', async () => {
  const table = { schema: '_moldau_outbox', name: 'messages' };
  const roleWith = async (raw: RawConfig) =>
    (await parse({ 'table.include.list': '.*', ...raw })).roleOf(table);
  assert.equal(await roleWith({}), undefined);
  assert.equal(await roleWith({ 'outbox.topics': 'a' }), 'outbox');
  assert.equal(await roleWith({ 'outbox.topics': 'a', 'outbox.table': 'public.outbox' }), undefined);
});

test('an outbox can gain logical messages, but cannot lose them or its table', async () => {
  const own = await parse({ 'outbox.topics': 'a' });
  const both = await parse({ 'outbox.topics': 'a', 'message.prefix.include.list': 'audit,moldau.outbox' });
  const other = await parse({ 'outbox.topics': 'a', 'outbox.table': 'public.outbox' });
  for (const earlier of ['logical messages', own.outbox!, both.outbox!])
    assert.equal(both.findOutboxRemedy(earlier), undefined);
  assert.equal(other.findOutboxRemedy('the table public.outbox'), undefined);
  for (const earlier of ['logical messages', both.outbox!])
    assert.match(own.findOutboxRemedy(earlier)!, /add moldau.outbox to "message.prefix.include.list"/);
  for (const config of [other, await parse()])
    assert.match(config.findOutboxRemedy(own.outbox!)!, /^Restore/);
});

test('an outbox writes only to the listed topics, and no wildcard matches an internal one', async () => {
  const topics = [
    'orders',
    'Orders',
    'orders2',
    '_schemas',
    'connect-configs',
    'connect-offsets',
    'order-status',
  ];
  for (const [list, expected] of [
    ['orders', ['orders']],
    ['.*', ['orders', 'Orders', 'orders2']],
    ['order-status', ['order-status']],
  ] as const) {
    const config = await parse({ 'outbox.topics': list });
    assert.deepEqual(
      topics.filter((topic) => config.allowsOutboxTopic(topic)),
      expected,
    );
  }
});

test('publishes a logical message only if a filter of prefixes selects it', async () => {
  for (const [raw, expected] of [
    [{}, []],
    [{ 'message.prefix.include.list': 'audit' }, ['audit']],
    [{ 'message.prefix.exclude.list': 'audit' }, ['other']],
  ] as const) {
    const config = await parse(raw);
    assert.deepEqual(
      ['audit', 'other'].filter((prefix) => config.capturesMessage(prefix)),
      expected,
    );
    assert.equal(config.readsMessages, expected.length > 0);
  }
});

test('tables whose names are too long for a topic keep separate topics', async () => {
  const config = await parse({ 'topic.naming.strategy': 'escape' });
  const topics = ['a', 'b'].map((end) => config.topicOf({ schema: 'public', name: '$'.repeat(60) + end }));
  assert.notEqual(topics[0], topics[1]);
  for (const topic of topics) assert.match(topic, /^[\w.-]{249}$/);
});

test('rejects configs of which one would have no effect', async () => {
  for (const [raw, message] of [
    [{ 'table.include.list': 'a.b', 'table.exclude.list': 'a.c' }, /mutually exclusive/],
    [{ 'column.include.list': 'a.b.c', 'column.exclude.list': 'a.b.d' }, /mutually exclusive/],
    [{ 'database.sslmode': 'verify-full' }, /mutually exclusive/],
    [{ 'outbox.table': 'public.outbox' }, /needs "outbox.topics"/],
    [{ 'snapshot.request.tables': 'a.b' }, /needs "snapshot.request.id"/],
  ] as const)
    await assert.rejects(parse(raw), message);
});
