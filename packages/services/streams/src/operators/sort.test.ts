import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, string, topic } from '@moldau/client';
import { testDriver } from '../test-driver.ts';

const first = topic('first', { key: string(), value: json<string>() });
const second = topic('second', { key: string(), value: json<string>() });
const results = topic('results', { key: string(), value: json<string>() });
const at = (...times: number[]) => times.map((timestamp) => ({ key: 'a', value: `${timestamp}`, timestamp }));
const append = (list: string, value: string): string => `${list} ${value}`;

it('sorts within the grace period, keeps the headers, and counts a record beyond it', async () => {
  const driver = testDriver();
  driver.stream(first).groupByKey().reduce(append, { name: 'lists', grace: 5 }).to(results);
  await driver.send(
    first,
    ...at(12, 10, 11, 20, 3).map((record) => ({ ...record, headers: { id: record.value } })),
  );
  const emitted = await driver.read(results);
  assert.equal(emitted.at(-1)?.value, '10 11 12 3');
  assert.equal(emitted.map(({ headers }) => headers.text('id')).join(' '), '10 11 12 3');
  assert.equal(driver.counters.unsorted, 1);
});

it('counts a delayed record that follows a newer one, in an operator without a grace period', async () => {
  const driver = testDriver({ partitions: 1 });
  const merged = driver.stream(first).merge(driver.stream(second));
  merged.toTable({ name: 'rows' });
  merged.process({ name: 'processor', onRecord() {} });
  merged.groupByKey().count({ name: 'counts' });
  await driver.send(first, ...at(10, 9));
  assert.equal(driver.counters.unsorted, 0);
  await driver.send(second, ...at(5));
  assert.equal(driver.counters.unsorted, 2);
});

it('adds a sort only where records can be delayed, also through a topic that is written later', () => {
  const driver = testDriver();
  const stream = driver.stream(first);
  stream.toTable({ name: 'direct' });
  driver.stream(second).toTable({ name: 'delayed' });
  stream.mapAsync(async (value) => value, { name: 'calls' }).to(second);
  assert.deepEqual(driver.toMermaid().match(/\w+-sorted/g), ['delayed-sorted']);
});

it('adds delayed results to a final window in the order of their timestamps', async () => {
  const driver = testDriver({ partitions: 1 });
  const options = { name: 'pairs', within: { before: 0, after: 1 }, grace: 10 };
  const lists: string[] = [];
  driver
    .stream(first)
    .leftJoinStream(driver.stream(second), (left) => left, options)
    .groupByKey()
    .window({ size: 100, grace: 0, emit: 'final' })
    .reduce(append, { name: 'lists' })
    .toStream()
    .peek((list) => lists.push(list));
  await Promise.all([driver.send(first, ...at(1, 4, 200)), driver.send(second, ...at(4, 200))]);
  assert.deepEqual(lists, ['1 4']);
});

it('does not hold the result of a wall-clock timer until the next record', async () => {
  const driver = testDriver();
  const rows = driver
    .stream(first)
    .process<string, string>({
      name: 'timers',
      onRecord: ({ key }, context) => context.setTimer(key, 100, 'wall'),
      onTimer: ({ key }, context) => context.forward(key, 'fired'),
    })
    .toTable({ name: 'rows' });
  await driver.send(first, ...at(1));
  await driver.advance(100);
  assert.equal(await rows.get('a'), 'fired');
});

it('rejects an idle timeout without a grace period, and a grace period for the aggregate of a window', () => {
  const stream = testDriver().stream(first);
  assert.throws(() => stream.toTable({ name: 'rows', idleTimeout: 1 }), /needs a `grace`/);
  const windows = stream.groupByKey().window({ size: 1, grace: 0 });
  assert.throws(() => windows.reduce(append, { name: 'lists', grace: 1 } as never), /no option `grace`/);
});
