import assert from 'node:assert/strict';
import { it } from 'node:test';
import { deserialize, serialize } from 'node:v8';
import { custom, json, type Serde, string, topic } from '@moldau/client';
import { testDriver } from '../test-driver.ts';

const events = topic('shop.public.users', { key: string(), value: json<object>() });

function createDriver() {
  const driver = testDriver();
  const users = driver.cdcTable(events.name, {
    key: (row: { id: number; name: string; photo?: string }) => row.id,
  });
  return {
    users,
    send: (value: object | null, headers = {}) => driver.send(events, { key: '{"id":1}', value, headers }),
  };
}

it('follows inserts, updates and deletions, with or without the schema envelope', async () => {
  const { users, send } = createDriver();
  await send({ op: 'r', after: { id: 1, name: 'Ada', photo: 'large' } });
  await send({
    schema: {},
    payload: { op: 'u', after: { id: 1, name: 'Bo', photo: '__debezium_unavailable_value' } },
  });
  assert.deepEqual(await users.get(1), { id: 1, name: 'Bo', photo: 'large' });
  await send({ op: 'd', before: { id: 1 }, after: null });
  await send(null);
  assert.equal(await users.get(1), undefined);
});

it('deletes the row of the record key if a delete event has no `before`', async () => {
  const { users, send } = createDriver();
  await send({ op: 'c', after: { id: 1, name: 'Ada' } });
  await send({ op: 'd', before: null, after: null });
  assert.equal(await users.get(1), undefined);
});

it('keeps an omitted value of any type, and a value that only resembles a placeholder', async () => {
  const text = '__debezium_unavailable_value';
  const bytes = [...Buffer.from(text)];
  const stored = { id: 1, list: [7], bigints: [7n], map: { a: 'b' }, note: 'large' };
  const typed = topic('typed', {
    key: string(),
    value: custom<object>({ name: 'v8', serialize, deserialize }),
  });
  const copies = topic('copies', { key: json<number>(), value: typed.value });
  for (const [op, changes, listed, expected, incomplete] of [
    ['u', { list: bytes, bigints: bytes.map(BigInt), map: { [text]: text } }, undefined, {}, 0],
    ['u', { note: 'our own placeholder' }, '["note"]', {}, 0],
    ['u', { note: text }, '[]', { note: text }, 0],
    ['r', { note: text }, undefined, { note: text }, 0],
    ['u', { renamed: text }, undefined, { renamed: text }, 1],
  ] as const) {
    const driver = testDriver();
    const rows = driver.cdcTable(typed, { key: (row: { id: number }) => row.id });
    rows.to(copies);
    await driver.send(typed, { key: '1', value: { op: 'c', after: stored } });
    const headers = listed === undefined ? {} : { '__moldau.unavailable': listed };
    await driver.send(typed, { key: '1', value: { op, after: { ...stored, ...changes } }, headers });
    assert.deepEqual(await rows.get(1), { ...stored, ...expected });
    assert.equal(driver.counters.incomplete, incomplete);
    const names = (await driver.read(copies)).flatMap((record) => [...record.headers].map(([name]) => name));
    assert.deepEqual(
      names.filter((name) => name.includes('unavailable')),
      [],
    );
  }
});

/** A table whose schema has the columns in `names`, which the test changes as a deployment would. */
function createEvolvingTable(names: string[], rename = (name: string) => name) {
  const plain = json<{ op: string; after: Record<string, unknown> }>();
  const value: typeof plain = {
    ...plain,
    deserialize(bytes) {
      const { op, after } = plain.deserialize(bytes);
      return { op, after: Object.fromEntries(names.map((name) => [rename(name), after[name]])) };
    },
    applyDefaults: (event) => event,
    deserializeAll: (bytes) => ({ value: plain.deserialize(bytes), bytes }),
  };
  const typed = topic('typed', { key: string(), value });
  const driver = testDriver();
  return {
    driver,
    rows: driver.cdcTable(typed, { key: (row: Record<string, unknown>) => row[rename('id')] }),
    send: (op: string, columns: object, headers = {}) =>
      driver.send(typed, { key: '1', value: { op, after: { id: 1, ...columns } }, headers }),
  };
}

const PLACEHOLDER = '__debezium_unavailable_value';

it('reads a large column that the schema gains from the last event that had its value', async () => {
  for (const [omitted, isListed, rename] of [
    [PLACEHOLDER, false, String],
    [PLACEHOLDER, true, (name: string) => name.toUpperCase()],
    ['our own placeholder', true, String],
  ] as const) {
    const names = ['id'];
    const { driver, rows, send } = createEvolvingTable(names, rename);
    const list = (...columns: string[]) =>
      isListed ? { '__moldau.unavailable': JSON.stringify(columns) } : {};
    await send('c', { name: 'a', photo: 'first photo', bio: 'first bio' });
    await send('u', { name: 'b', photo: omitted, bio: 'second bio' }, list('photo'));
    for (const name of ['c', 'd'])
      await send('u', { name, photo: omitted, bio: omitted }, list('photo', 'bio'));
    names.push('name', 'photo', 'bio');
    assert.deepEqual(Object.values((await rows.get(1))!), [1, 'd', 'first photo', 'second bio']);
    await send('u', { name: 'e', photo: omitted, bio: 'third bio' }, list('photo'));
    assert.deepEqual(Object.values((await rows.get(1))!), [1, 'e', 'first photo', 'third bio']);
    assert.equal(driver.counters.incomplete, 0);
  }
});

it('counts a row as incomplete if no event had a large column that the schema lacks', async () => {
  const names = ['id'];
  const { driver, rows, send } = createEvolvingTable(names);
  for (const photo of [PLACEHOLDER, PLACEHOLDER]) await send('u', { photo });
  assert.equal(driver.counters.incomplete, 2);
  for (const photo of ['large', PLACEHOLDER]) await send('u', { photo });
  names.push('photo');
  assert.deepEqual([await rows.get(1), driver.counters.incomplete], [{ id: 1, photo: 'large' }, 2]);
});

it('adds no part of a placeholder to an array or a map when the schema changes', async () => {
  const names = ['id', 'list', 'map'];
  const { rows, send } = createEvolvingTable(names);
  const large = { list: [7], map: { a: 'b' } };
  await send('c', large);
  await send('u', { list: [...Buffer.from(PLACEHOLDER)], map: { [PLACEHOLDER]: PLACEHOLDER }, name: 'Ada' });
  names.push('name');
  assert.deepEqual(await rows.get(1), { id: 1, ...large, name: 'Ada' });
});

it('deletes a row of which compaction has left only the tombstone', async () => {
  const { users, send } = createDriver();
  await send({ op: 'r', after: { id: 1, name: 'Ada' } });
  await send(null);
  assert.equal(await users.get(1), undefined);
});

it('deletes a former key, unless the row still has the same key in the table', async () => {
  for (const [values, isKept] of [
    [[{ id: 1 }, { id: 1, tenant: 2 }], true],
    [[{ id: 1 }, { id: '1' }], false],
    [[{ id: 1 }], false],
  ] as const) {
    const { users, send } = createDriver();
    await send({ op: 'r', after: { id: 1, name: 'Ada' } });
    await send({ op: 'd', before: null }, { '__moldau.keyvalues': JSON.stringify(values) });
    assert.equal((await users.get(1)) !== undefined, isKept);
  }
});

const VERSION = { '__moldau.keyversion': '100' };
const toFormerHeaders = (...values: object[]) => ({
  ...VERSION,
  '__moldau.formerkey': 'replaced',
  '__moldau.keyvalues': JSON.stringify(values),
});

it('ignores the late events of a former key, but not those of a source that was reset', async () => {
  for (const options of [{}, { timestamp: () => 1 }]) {
    const driver = testDriver();
    const users = driver.cdcTable(events.name, {
      key: (row: { id: number; name: string }) => row.id,
      ...options,
    });
    for (const [time, op, name, headers, expected] of [
      [101, 'r', 'new', VERSION, 'new'],
      [50, 'u', 'old', {}, 'new'],
      [51, 'd', 'old', {}, 'new'],
      [102, 'd', 'old', toFormerHeaders({ id: 1 }), 'new'],
      [103, 'd', 'new', VERSION, undefined],
      [52, 'c', 'old', {}, undefined],
      [104, 'c', 'reset', {}, 'reset'],
    ] as const) {
      const value = { ...changeAt(time, op, name), ts_ms: time };
      await driver.send(events, { key: '{"id":1}', value, headers, timestamp: time });
      assert.equal((await users.get(1))?.name, expected, `at ${time}`);
    }
  }
});

it('deletes the former key of a row whose key becomes a bigint, and then a date', async () => {
  const typed = topic('typed', {
    key: string(),
    value: custom<object>({ name: 'v8', serialize, deserialize }),
  });
  const driver = testDriver();
  const rows = driver.cdcTable(typed, {
    key: ({ id }: { id: number | bigint | Date }) => (id instanceof Date ? id.getTime() : id),
  });
  const read = (id: unknown) => ({ op: 'r', after: { id }, source: { snapshot: 'incremental' } });
  const listKeys = async () => {
    const keys = [];
    for await (const { key } of rows.range()) keys.push(key);
    return keys;
  };
  await driver.send(typed, { key: '1', value: read(1) });
  for (const [id, key] of [
    [1n, 1n],
    [new Date(7), 7],
  ] as const) {
    await driver.send(typed, { key: '1', value: read(id) });
    assert.deepEqual(await listKeys(), [key]);
    const headers = { ...toFormerHeaders({ id: 1 }), '__moldau.formervalue': serialize(read(id)) };
    await driver.send(typed, { key: '1', value: { op: 'd' }, headers });
    assert.deepEqual(await listKeys(), []);
  }
});

it('keeps one row when parts of a composite key change between integer and bigint', async () => {
  const typed = topic('typed', {
    key: string(),
    value: custom<object>({ name: 'v8', serialize, deserialize }),
  });
  for (const { former, current } of [
    { former: [1n, 2], current: [1n, 2n] },
    { former: [1n, 2n], current: [1n, 2] },
    { former: { a: 1n, b: 'x', c: 2 }, current: { a: 1, b: 'x', c: 2n } },
    { former: [2n ** 60n, 2], current: [2n ** 60n, 2n] },
    { former: [1n, 2, 3, 4, 5, 6], current: [1n, 2, 3, 4, 5, 6n] },
    { former: [1n, 2, 3, 4, 5], current: [1n, 2n, 3n, 4, 5] },
  ])
    for (const op of ['r', 'd']) {
      const driver = testDriver();
      const rows = driver.cdcTable(typed, { key: ({ id }: { id: object }) => id });
      await driver.send(typed, { key: '1', value: { op: 'c', after: { id: former } } });
      const row = { id: current };
      const value = { op, before: row, after: row, source: { snapshot: 'incremental' } };
      await driver.send(typed, { key: '1', value });
      const stored: object[] = [];
      for await (const entry of rows.range()) stored.push(entry.value);
      assert.deepEqual(stored, op === 'r' ? [row] : []);
    }
});

it('copies and deletes a row although the key serde of a joined stream rejects its other width', async () => {
  const typed = topic('typed', {
    key: string(),
    value: custom<object>({ name: 'v8', serialize, deserialize }),
  });
  const int64 = custom<bigint>({
    name: 'int64',
    serialize: (id) => new Uint8Array(BigInt64Array.of(id).buffer),
    deserialize: (bytes) => Buffer.from(bytes).readBigInt64LE(),
  });
  for (const [id, serde] of [
    [1, json()],
    [1n, int64],
  ] as const) {
    const driver = testDriver();
    const rows = driver.cdcTable(typed, { key: (row: { id: number | bigint }) => row.id });
    const visits = topic('visits', { key: serde as Serde<number | bigint>, value: string() });
    driver.stream(visits, { repartition: false }).join(rows, () => 0);
    for (const op of ['r', 'd']) {
      const value = { op, before: { id }, after: { id }, source: { snapshot: 'incremental' } };
      await driver.send(typed, { key: '1', value });
      assert.deepEqual(await rows.get(id), op === 'r' ? { id } : undefined);
    }
  }
});

it('fails on a truncation and on a value that is not a change event', async () => {
  await assert.rejects(createDriver().send({ op: 't' }), /the table was truncated/);
  await assert.rejects(createDriver().send({ id: 1 }), /not a change event/);
});

const texts = topic(events.name, { key: string(), value: string() });

it('keeps the digits of integers beyond 2^53 in rows, deletes, tombstones and former keys', async () => {
  for (const input of [events.name, events]) {
    const driver = testDriver();
    const rows = driver.cdcTable(input, { key: (row: { id: bigint }) => row.id });
    const send = (id: bigint, value: string | null, headers = {}) =>
      driver.send(texts, { key: `{"id":${id}}`, value, headers });
    const kept = 2n ** 60n;
    for (let id = kept; id < kept + 4n; id++)
      await send(id, `{"op":"c","after":{"id":${id},"list":[1,-9007199254740993],"float":1e+20}}`);
    await send(kept + 1n, `{"payload":{"op":"d","before":{"id":${kept + 1n}}}}`);
    await send(kept + 2n, null);
    await send(kept + 3n, null, { '__moldau.keyvalues': `[{"id":${kept + 3n}}]` });
    const stored: object[] = [];
    for await (const { value } of rows.range()) stored.push(value);
    assert.deepEqual(stored, [{ id: kept, list: [1, -9_007_199_254_740_993n], float: 1e20 }]);
  }
});

it('fails on a key that would merge rows, or keep a deleted one', async () => {
  const send = (key: (row: Record<string, unknown>) => unknown, value: string) => {
    const driver = testDriver();
    driver.cdcTable(texts.name, { key });
    return driver.send(texts, { key: '{"id":0}', value });
  };
  const insert = '{"op":"c","after":{"id":9007199254740993,"code":"a"}}';
  const deletion = '{"op":"d","before":{"id":0,"code":""}}';
  await assert.rejects(
    send((row) => Number(row.id), insert),
    /can be rounded/,
  );
  await assert.rejects(
    send((row) => [row.code, row.renamed], insert),
    /with the columns id, code/,
  );
  await assert.rejects(
    send((row) => row.code, deletion),
    /only the columns id,/,
  );
  await send((row) => row.id, deletion);
});

it('gives a schema the digits of an integer beyond 2^53, and fails if it needs a number', async () => {
  const read = async (type: string) => {
    const validate = (value: unknown) =>
      typeof (value as { after: { total: unknown } }).after.total === type
        ? { value }
        : { issues: [{ message: 'wrong type' }] };
    const value = json({ '~standard': { version: 1 as const, vendor: 'test', validate } });
    const driver = testDriver();
    const rows = driver.cdcTable(topic(texts.name, { key: string(), value }), {
      key: (row: { id: number }) => row.id,
    });
    await driver.send(texts, { key: '1', value: '{"op":"c","after":{"id":1,"total":9007199254740993}}' });
    return rows.get(1);
  };
  await assert.rejects(read('number'), /z\.coerce\.bigint/);
  assert.deepEqual(await read('string'), { id: 1, total: '9007199254740993' });
});

function sendBinary(key: string, value: object, headers = {}) {
  const typed = topic('typed', {
    key: string(),
    value: custom<object>({ name: 'v8', serialize, deserialize }),
  });
  const driver = testDriver();
  driver.cdcTable(typed, { key: (row: { code: number | bigint | string }) => row.code });
  return driver.send(typed, { key: `\0\0\0\0\u0001${key}`, value, headers });
}

it('fails on a delete whose key in the format of a registry lacks the column', async () => {
  for (const code of [0, 0n, '']) {
    const deletion = { op: 'd', before: { id: 1, code } };
    for (const key of ['\u0002', '{"id":1}'])
      await assert.rejects(sendBinary(key, deletion), /reads another/);
    for (const key of ['\0', '{"code":0}']) await sendBinary(key, deletion);
  }
});

it('fails on a delete that names other columns than those of the key, whatever the stand-in', async () => {
  const deletion = { op: 'd', before: { id: 1, code: 'a default' } };
  await assert.rejects(sendBinary('\0', deletion, { '__moldau.identity': '["id"]' }), /only the columns id,/);
  await sendBinary('\0', deletion, { '__moldau.identity': '["code"]' });
});

it('fails on a former key whose types are unknown, unless its row keeps the key', async () => {
  await assert.rejects(sendBinary('', { op: 'd' }, toFormerHeaders({ code: 1 })), /types are unknown/);
  await sendBinary('', { op: 'd' }, toFormerHeaders({ code: 1 }, { code: 1, tenant: 2 }));
});

const clicks = topic('clicks', { key: json<number>(), value: json<number>() });

function createJoin(options: { timestamp?: () => number }) {
  const driver = testDriver({ partitions: 1 });
  const key = (row: { id: number; name: string }): number => row.id;
  const users = driver.cdcTable(events.name, { key, ...options });
  const names: string[] = [];
  driver
    .stream(clicks)
    .leftJoin(users, (_, user) => user?.name ?? 'no row', { grace: 100 })
    .peek((name) => names.push(name));
  const click = (...times: number[]) =>
    driver.send(clicks, ...times.map((timestamp) => ({ key: 1, value: 0, timestamp })));
  /** The connector sends every event long after its commit. */
  const change = (...values: (object | null)[]) =>
    driver.send(events, ...values.map((value) => ({ key: '{"id":1}', value, timestamp: 5000 })));
  return { names, click, change };
}

const changeAt = (time: number, op: string, name: string) => ({
  op,
  [op === 'd' ? 'before' : 'after']: { id: 1, name },
  source: { ts_ms: time },
});

it('joins a record with the row that was committed before it, although the connector was delayed', async () => {
  const { names, click, change } = createJoin({});
  await Promise.all([
    click(5, 15, 25, 35, 1000),
    change(changeAt(10, 'c', 'Ada'), changeAt(20, 'd', 'Ada'), null, changeAt(30, 'c', 'Bo')),
  ]);
  assert.deepEqual(names, ['no row', 'Ada', 'no row', 'Bo']);
});

it('joins records that are older than the snapshot if `timestamp` returns 0', async () => {
  const { names, click, change } = createJoin({ timestamp: () => 0 });
  await Promise.all([
    click(5, 1000),
    change(changeAt(4000, 'r', 'Ada'), changeAt(4001, 'd', 'Ada'), null, changeAt(4002, 'c', 'Bo')),
  ]);
  assert.deepEqual(names, ['Bo']);
});
