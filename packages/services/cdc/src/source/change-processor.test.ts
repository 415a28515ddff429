import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatOutboxMessage, OUTBOX_PREFIX } from '@moldau/client/outbox-message';
import type { RawConfig } from '@moldau/connect/toolkit';
import { MESSAGE_OUTBOX, MESSAGE_TOPIC, readEvents } from '../../test-support/check-topics.ts';
import type { ModelTable } from '../../test-support/postgres-model.ts';
import { parseSourceConfigs, SimulatedSource } from '../../test-support/simulated-source.ts';
import type { Change } from './server/pgoutput.ts';

/** Lets the source copy a table with two rows, and then stream what `write` does. */
async function stream(raw: RawConfig, write: (source: SimulatedSource, orders: ModelTable) => void) {
  const config = await parseSourceConfigs(raw);
  const source = new SimulatedSource({
    seed: 1,
    config,
    partitions: 1,
    routedTopic: undefined,
    maxLatencyMs: 0,
  });
  const orders = source.model.createTable('orders', 'keyed');
  source.writers.fill(orders, 2);
  await source.run(async () => {
    source.start();
    await source.settle();
    write(source, orders);
    await source.runFor(3000);
  });
  const operations = readEvents(source.kafka, orders).map(({ op }) => op);
  return { source, operations: operations.join('') };
}

test('sets an outbox message aside unless it is complete, transactional and for an allowed topic', async () => {
  const format = (topic: string): string =>
    formatOutboxMessage({ topic, key: null, value: Buffer.from('1'), headers: [] });
  const cases: readonly (readonly [text: string, flags?: object])[] = [
    [format('payments')],
    ['not a record'],
    [format(MESSAGE_TOPIC), { isCut: true }],
    [format(MESSAGE_TOPIC), { isTransactional: false }],
    [format(MESSAGE_TOPIC)],
  ];
  const { source } = await stream(MESSAGE_OUTBOX, ({ model }) => {
    for (const [text, flags] of cases)
      model.transact((writer) => {
        model.emit(writer, OUTBOX_PREFIX, text);
        Object.assign(writer.changes[0]!.change, flags);
      });
  });
  assert.deepEqual(
    ['payments', 'shop.rejected', MESSAGE_TOPIC].map((topic) => source.kafka.read(topic).length),
    [0, 4, 1],
  );
});

test('sets a logical message aside, without failing, unless the config names the prefix of the outbox', async () => {
  const text = formatOutboxMessage({ topic: MESSAGE_TOPIC, key: null, value: Buffer.from('1'), headers: [] });
  for (const raw of [
    {},
    { 'message.prefix.include.list': '.*' },
    { 'event.processing.failure.handling.mode': 'fail' },
  ]) {
    const { source } = await stream({ 'outbox.topics': MESSAGE_TOPIC, ...raw }, ({ model }) =>
      model.transact((writer) => model.emit(writer, OUTBOX_PREFIX, text)),
    );
    assert.deepEqual(
      ['shop.rejected', 'shop.message', MESSAGE_TOPIC].map((topic) => source.kafka.read(topic).length),
      [1, 0, 0],
    );
  }
});

test('never passes over a change that is too large to read', async () => {
  const { source } = await stream({}, ({ model }, { oid, shapes }) =>
    model.transact((writer) => {
      const change: Change = { kind: 'oversized', lsn: ++model.endLsn, oid };
      writer.changes.push({ change, relations: [shapes[0]!.relation], isStreamed: true });
    }),
  );
  assert.match((await source.findProblem())!, /A change of public.orders exceeds the limit/);
});

test('a truncation removes the rows from the topic, unless the config skips it', async () => {
  for (const [raw, expected] of [
    [{}, 'rrdd'],
    [{ 'skipped.operations': 't' }, 'rr'],
    [{ 'whole.table.topics': 'false' }, 'rrt'],
    [{ 'whole.table.topics': 'false', 'skipped.operations': 't' }, 'rr'],
  ] as const) {
    const { operations } = await stream(raw, ({ writers }, orders) => writers.reload([orders], [0]));
    assert.equal(operations, expected, JSON.stringify(raw));
  }
});

test('publishes no change of an excluded table that the publication has', async () => {
  const { source } = await stream({ 'table.exclude.list': 'public.salaries' }, ({ model, writers }) => {
    const salaries = model.createTable('salaries', 'keyed');
    salaries.isPublished = true;
    writers.upsert(salaries, '1');
  });
  assert.deepEqual(readEvents(source.kafka, source.model.tables[1]!), []);
});
