import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { deadLetter, json, PermanentError, string, topic } from '@moldau/client';
import { testDriver } from '../test-driver.ts';

const clicks = topic('clicks', { key: string(), value: json<number>() });
const results = topic('results', { key: string(), value: json() });

it('limits the concurrency, calls one key at a time, and keeps the order', async () => {
  const driver = testDriver();
  const running: string[] = [];
  let peak = 0;
  const map = async (value: number, key: string): Promise<number> => {
    assert(!running.includes(key));
    peak = Math.max(peak, running.push(key));
    for (let turn = value % 7; turn >= 0; turn--) await setImmediate();
    running.splice(running.indexOf(key), 1);
    return value;
  };
  const values = Array.from({ length: 50 }, (_, index) => index);
  driver
    .stream(clicks)
    .flatMap(() => values.map((value) => ({ key: `${value % 5}`, value })))
    .mapAsync(map, { name: 'calls', concurrency: 3 })
    .to(results);
  await driver.send(clicks, { key: 'a', value: 0 });
  assert.deepEqual(
    (await driver.read(results)).map(({ value }) => value),
    values,
  );
  assert.equal(peak, 3);
});

it('aborts a call after its timeout, and continues with the next record', async () => {
  const driver = testDriver({ retry: { attempts: 1 }, onFailure: 'skip' });
  const signals: AbortSignal[] = [];
  const map = (value: number, _key: string, signal: AbortSignal): Promise<number> =>
    signals.push(signal) === 1 ? new Promise(() => {}) : Promise.resolve(value);
  driver.stream(clicks).mapAsync(map, { name: 'calls', timeout: 1 }).to(results);
  await driver.send(clicks, { key: 'a', value: 1 }, { key: 'a', value: 2 });
  assert.deepEqual(
    (await driver.read(results)).map(({ value }) => value),
    [2],
  );
  assert.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true, false],
  );
});

it('retries a failed call with its original value, before the next call for its key', async () => {
  const lists = topic('lists', { key: string(), value: json<string[]>() });
  const dead = topic('dead', { key: string(), value: string() });
  const driver = testDriver({ onFailure: deadLetter(dead.name) });
  const calls: string[] = [];
  const map = async (value: string[]): Promise<string> => {
    const name = value.pop()!;
    calls.push(name);
    if (name === 'invalid') throw new PermanentError('invalid');
    if (name === 'down' || calls.length === 1) throw new Error('down');
    return name;
  };
  const records = ['flaky', 'down', 'invalid', 'last'].map((name) => ({ key: 'a', value: [name] }));
  driver
    .stream(lists)
    .flatMap(() => records)
    .mapAsync(map, { name: 'calls', concurrency: 1 })
    .to(results);
  await driver.send(lists, { key: 'a', value: [] });
  assert.deepEqual(calls, ['flaky', 'flaky', 'down', 'down', 'down', 'invalid', 'last']);
  assert.deepEqual(
    (await driver.read(results)).map(({ value }) => value),
    ['flaky', 'last'],
  );
  assert.deepEqual(
    (await driver.read(dead)).map(({ headers }) => headers.text('moldau.dlt.attempts')),
    ['3', '1'],
  );
});
