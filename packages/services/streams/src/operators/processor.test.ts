import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, string, topic } from '@moldau/client';
import { testDriver } from '../test-driver.ts';

const clicks = topic('clicks', { key: string(), value: json<number>() });
const results = topic('results', { key: string(), value: json() });

function createDriver(clock: 'event' | 'wall') {
  const driver = testDriver({ partitions: 1 });
  driver
    .stream(clicks)
    .process<string, number>({
      name: 'timers',
      onRecord: ({ key, value }, context) =>
        value < 0 ? context.cancelTimer(key, clock) : context.setTimer(key, value, clock),
      onTimer: ({ key, time }, context) => context.forward(key, time),
    })
    .to(results);
  return { driver, read: async () => (await driver.read(results)).map(({ key, value }) => [key, value]) };
}

for (const clock of ['event', 'wall'] as const)
  it(`fires the last ${clock} timer of each key once, in the order of time`, async () => {
    const { driver, read } = createDriver(clock);
    const timers = [
      ['a', 10],
      ['b', 20],
      ['a', 30],
      ['c', 15],
      ['c', -1],
      ['d', 31],
    ] as const;
    await driver.send(clicks, ...timers.map(([key, value]) => ({ key, value })));
    assert.deepEqual(await read(), []);
    if (clock === 'wall') await driver.advance(30);
    else await driver.send(clicks, { key: 'e', value: -1, timestamp: 30 });
    assert.deepEqual(await read(), [
      ['b', 20],
      ['a', 30],
    ]);
    await driver.advance(0);
    assert.deepEqual(await read(), []);
  });

it('shares a store between processors and queries', async () => {
  const driver = testDriver();
  const seen = driver.store<number, string>('seen');
  const stream = driver.stream(clicks);
  stream.process({
    name: 'writer',
    stores: [seen],
    onRecord: ({ key, value }, context) => context.store(seen).put(value, key),
  });
  stream
    .process<string, number[]>({
      name: 'reader',
      stores: [seen],
      onRecord: ({ key }, context) =>
        context.forward(
          key,
          Array.from(context.store(seen).range({ to: 10 }), (row) => row.key),
        ),
    })
    .to(results);
  await driver.send(clicks, ...[10, 11, -2, 9].map((value) => ({ key: 'a', value })));
  assert.deepEqual((await driver.read(results)).at(-1)!.value, [-2, 9, 10]);
  const keys = [];
  for await (const { key } of seen.range({ from: 10 })) keys.push(key);
  assert.deepEqual(keys, [10, 11]);
});
