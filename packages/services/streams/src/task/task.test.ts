import assert from 'node:assert/strict';
import { it } from 'node:test';
import { bytes, deadLetter, json, string, topic } from '@moldau/client';
import { testDriver } from '../test-driver.ts';

const clicks = topic('clicks', { key: string(), value: json<number>() });
const results = topic('results', { key: string(), value: json() });
const letters = topic('letters', { key: string(), value: string() });

function failOn(bad: number) {
  return (value: number): number => {
    if (value === bad) throw new Error('bad value');
    return value;
  };
}

it('undoes the changes and outputs of a record that fails in a later operator', async () => {
  const driver = testDriver({ onFailure: deadLetter('letters') });
  const stream = driver.stream(clicks);
  const sums = stream.groupByKey().reduce((sum, value) => sum + value, { name: 'sums' });
  sums.to(results);
  stream.mapValues(failOn(10));
  await driver.send(clicks, ...[1, 10, 2].map((value) => ({ key: 'a', value })));
  assert.deepEqual(
    (await driver.read(results)).map(({ value }) => value),
    [1, 3],
  );
  assert.equal(await sums.get('a'), 3);
  assert.deepEqual(
    (await driver.read(letters)).map(({ value }) => value),
    ['10'],
  );
  assert.equal(driver.counters.failed, 1);
});

it('does not keep what a failed callback has modified in its aggregate', async () => {
  const driver = testDriver({ onFailure: 'skip' });
  const add = (list: number[], value: number): number[] => (list.push(value), failOn(10)(value), list);
  const lists = driver
    .stream(clicks)
    .groupByKey()
    .aggregate({ name: 'lists', initial: (): number[] => [], add });
  await driver.send(clicks, ...[1, 10, 2].map((value) => ({ key: 'a', value })));
  assert.deepEqual(await lists.get('a'), [1, 2]);
});

it('stops at a record that cannot be decoded, and names it', async () => {
  const driver = testDriver();
  driver.stream(clicks).to(results);
  const raw = topic('clicks', { key: string(), value: bytes() });
  await assert.rejects(driver.send(raw, { key: 'a', value: Buffer.from('{') }), {
    code: 'RECORD_FAILED',
    message: /cannot decode the record at offset 0 of clicks-0/,
  });
});

it('fails a record that has no room for the header of a repartition', async () => {
  const driver = testDriver({ onFailure: 'skip' });
  const counts = driver.stream(clicks).groupBy(String).count({ name: 'counts' });
  for (const length of [65_535, 65_536])
    await driver.send(clicks, {
      key: 'a',
      value: 1,
      headers: Array.from({ length }, () => ['h', ''] as const),
    });
  assert.deepEqual([await counts.get('1'), driver.counters.failed], [1, 1]);
});

it('does not count a record again when it is redriven for a sink', async () => {
  const driver = testDriver();
  const counts = driver.stream(clicks).groupByKey().count({ name: 'counts' });
  const click = { key: 'a', value: 1 };
  await driver.send(clicks, click, { ...click, headers: { 'moldau.redrive.for': 'index' } }, click);
  assert.deepEqual([await counts.get('a'), driver.counters.dropped], [2, 1]);
});

it('fails a record whose state would be too large for the changelog', async () => {
  const driver = testDriver({ maxRecordBytes: 1024 });
  driver
    .stream(clicks)
    .mapValues((length) => 'x'.repeat(length))
    .toTable({ name: 'texts' });
  await assert.rejects(driver.send(clicks, { key: 'a', value: 2000 }), /`maxRecordBytes` allows 1024/);
});

it('fails a record whose synchronous callback returns a promise', async () => {
  const driver = testDriver();
  driver
    .stream(clicks)
    .filter((async () => false) as never)
    .to(results);
  await assert.rejects(driver.send(clicks, { key: 'a', value: 1 }), /only the callback of mapAsync/);
});

it('passes the headers of a record through a repartition', async () => {
  const driver = testDriver();
  driver.stream(clicks).repartition({ name: 'moved' }).to(results);
  await driver.send(clicks, { key: 'a', value: 1, headers: { trace: 'abc' } });
  const [record] = await driver.read(results);
  assert.deepEqual(
    Array.from(record!.headers, ([name, value]) => `${name}=${Buffer.from(value!).toString()}`),
    ['trace=abc'],
  );
});

it('counts headers in the size of an output, and shortens the dead letter', async () => {
  const driver = testDriver({ maxRecordBytes: 2000, onFailure: deadLetter('letters') });
  driver.stream(clicks).to(results);
  await driver.send(clicks, { key: 'a', value: 1, headers: { large: 'x'.repeat(2000) } });
  assert.deepEqual(await driver.read(results), []);
  const [letter] = await driver.read(letters);
  assert.equal(letter!.value, '1');
  assert.deepEqual(
    [letter!.headers.has('large'), letter!.headers.text('moldau.dlt.dropped')],
    [false, 'headers'],
  );
});

it('closes every session whose key it has accepted', async () => {
  const driver = testDriver({ maxRecordBytes: 1024, onFailure: 'skip' });
  const counts = driver.stream(clicks).groupByKey().session({ gap: 1, grace: 0 }).count({ name: 'counts' });
  for (let length = 960; length < 1024; length++)
    await driver.send(clicks, { key: 'k'.repeat(length), value: 1 });
  await driver.send(clicks, { key: 'a', value: 1, timestamp: 10 });
  assert.equal((await counts.get('a')).length, 1);
});

it('fails a record whose outputs would exhaust the memory', async () => {
  const driver = testDriver();
  const text = 'x'.repeat(300_000);
  driver
    .stream(clicks)
    .flatMapValues((length) => Array.from({ length }, () => text))
    .to(letters);
  await assert.rejects(driver.send(clicks, { key: 'a', value: 10_000 }), /the outputs of one record/);
});

it('notifies all rows that reference a large row, in several steps', async () => {
  const driver = testDriver();
  const joined = driver.table(clicks).joinByForeignKey(
    driver.table(letters),
    () => 'large',
    (_, text) => text.length,
    { name: 'joined' },
  );
  joined.to(results);
  await driver.send(clicks, ...Array.from({ length: 90 }, (_, key) => ({ key: `${key}`, value: 1 })));
  await driver.send(letters, { key: 'large', value: 'x'.repeat(900_000) });
  assert.equal((await driver.read(results)).length, 90);
});

it('joins a record with more matches than one scan returns', async () => {
  const driver = testDriver();
  driver
    .stream(clicks)
    .joinStream(driver.stream(letters), (value) => value, { name: 'joined', within: 1, grace: 0 })
    .to(results);
  const values = Array.from({ length: 70 }, (_, value) => value);
  await driver.send(clicks, ...values.map((value) => ({ key: 'a', value })));
  await driver.send(letters, { key: 'a', value: '' });
  assert.deepEqual(
    (await driver.read(results)).map(({ value }) => value),
    values,
  );
});

it('escapes the control characters of a record in an error', async () => {
  const driver = testDriver();
  driver.stream(letters).peek((text) => assert.fail(text));
  await assert.rejects(driver.send(letters, { key: 'a', value: 'a\n\u001b' }), /a\\n\\x1b/);
});

it('does not count the entries that a record deletes in the limit on its outputs', async () => {
  const driver = testDriver();
  const texts = driver.store<number, string>('texts');
  const keys = Array.from({ length: 80 }, (_, key) => key);
  driver
    .stream(clicks)
    .process<string, number>({
      name: 'cleaner',
      stores: [texts],
      onRecord({ key, value }, context) {
        if (value >= 0) return context.store(texts).put(value, 'x'.repeat(900_000));
        for (const each of keys) context.store(texts).delete(each);
        context.forward(key, keys.length);
      },
    })
    .to(results);
  await driver.send(clicks, ...[...keys, -1].map((value) => ({ key: 'a', value })));
  assert.equal((await driver.read(results)).length, 1);
});
