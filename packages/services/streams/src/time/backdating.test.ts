import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, string, topic } from '@moldau/client';
import { REBUILDS } from '../../test-support/sql-cases.ts';
import { testDriver } from '../test-driver.ts';

interface Row {
  readonly id: number;
  readonly name: string;
}

const IDS = [1, 2, 3, 4, 5, 6];
const SNAPSHOT_AT = 5000;
const orders = topic('orders', { key: json<number>(), value: json<number>() });
const output = topic('output', { key: json(), value: json() });
const key = ({ id }: Row): number => id;
const eventsOf = (name: string) => topic(name, { key: string(), value: json<object>() });
const event = (op: string, id: number, name: string, timestamp = SNAPSHOT_AT) => ({
  key: `${id}`,
  value: { op, after: { id, name }, source: { ts_ms: timestamp } },
  timestamp,
});
const snapshot = (name: string, time?: number) => IDS.map((id) => event('r', id, name, time));
const ordersAt = (...times: number[]) =>
  times.flatMap((timestamp) => IDS.map((id) => ({ key: id, value: timestamp, timestamp })));

function setUp(partitions = 4, order: { grace?: number } = {}) {
  const driver = testDriver({ partitions });
  const users = driver.cdcTable('users', { key });
  const met = new Set<string>();
  driver.stream(orders).leftJoin(users, (time, user) => met.add(`${time} ${user?.name}`) && 0, order);
  return {
    driver,
    met,
    send: (...events: ReturnType<typeof event>[]) => driver.send(eventsOf('users'), ...events),
  };
}

it('joins a backlog that is older than the first snapshot with its rows', async () => {
  const { driver, met, send } = setUp();
  const updates = IDS.map((id) => event('u', id, 'Bo', 6000));
  await Promise.all([driver.send(orders, ...ordersAt(10, 5500, 7000)), send(...snapshot('Ada'), ...updates)]);
  assert.deepEqual([...met].sort(), ['10 Ada', '5500 Ada', '7000 Bo']);
  assert.equal(driver.counters.unsorted, 0);
});

it('uses a row of a later snapshot from the previous event of its partition on, and counts that', async () => {
  const { driver, met, send } = setUp(1);
  await Promise.all([
    driver.send(orders, ...ordersAt(10, 30)),
    send(...snapshot('Ada', 15), event('c', 7, 'Cy', 20), ...snapshot('Bo')),
  ]);
  assert.deepEqual([...met], ['10 Ada', '30 Bo']);
  assert.equal(driver.counters.unsorted, 2 * IDS.length);
});

it('counts a row of a snapshot whose key a record has missed, but not a repeated row', async () => {
  const { driver, send } = setUp();
  await driver.send(orders, ...ordersAt(10));
  await send(...snapshot('Ada'), event('r', 7, 'Cy'));
  assert.equal(driver.counters.unsorted, IDS.length);
  await send(...snapshot('Ada', 6000));
  assert.equal(driver.counters.unsorted, IDS.length);
});

it('joins older records with the tables that are derived from snapshots', async () => {
  const driver = testDriver();
  const users = driver.cdcTable('users', { key });
  const teams = driver.cdcTable('teams', { key });
  const names = users.joinByForeignKey(
    teams,
    ({ id }) => 7 - id,
    (_, { name }) => name,
    { name: 'names' },
  );
  const met: string[] = [];
  driver
    .stream(orders)
    .leftJoin(names, (_, name) => name ?? 'no row')
    .leftJoin(users.groupBy(key).count({ name: 'counts' }), (name, count) => met.push(`${name} ${count}`));
  await Promise.all([
    driver.send(orders, ...ordersAt(10)),
    driver.send(eventsOf('users'), ...snapshot('Ada')),
    driver.send(eventsOf('teams'), ...snapshot('red', 6000)),
  ]);
  assert.deepEqual(
    met,
    IDS.map(() => 'red 1'),
  );
  assert.equal(driver.counters.unsorted, 0);
});

it('counts an older record that joins the former group of a migrated row', async () => {
  for (const arrival of ['backlog', 'table first', 'record first']) {
    const driver = testDriver({ partitions: 4 });
    const sizes = driver
      .cdcTable('users', { key })
      .groupBy(({ name }) => name.length)
      .count({ name: 'sizes' });
    driver.stream(orders).leftJoin(sizes, () => 0);
    await driver.send(eventsOf('users'), event('c', 1, 'Ada', 10), event('c', 2, 'Ada', 10));
    const copy = () => driver.send(eventsOf('users'), event('r', 1, 'Bo'));
    const order = () => driver.send(orders, { key: 'Ada'.length, value: 0, timestamp: 30 });
    if (arrival === 'backlog') await Promise.all([copy(), order()]);
    else await (arrival === 'table first' ? copy().then(order) : order().then(copy));
    assert.ok(driver.counters.unsorted > 0, arrival);
  }
});

it('counts a record whose migrated row is updated or deleted before the repair copies it', async () => {
  for (const op of ['u', 'd'])
    for (const isGrouped of [false, true])
      for (const arrival of ['backlog', 'table first', 'record first', 'after the repair', 'no repair']) {
        const driver = testDriver({ partitions: op === 'u' && !isGrouped ? 4 : 1 });
        const users = driver.cdcTable('users', { key });
        const table = isGrouped
          ? users.groupBy(({ name }) => name.length).count({ name: 'sizes' })
          : users.mapValues(key);
        driver.stream(orders).leftJoin(table, () => 0);
        await driver.send(eventsOf('users'), event('c', 3, 'Ada', 10), event('c', 4, 'Bo', 10));
        // A migration changes Ada at the time 20. Every row of the copy repeats a known row.
        const row = { id: 3, name: 'Bo' };
        const copies = (op === 'u' ? [3, 4] : [4]).map((id) => ({
          ...event('r', id, 'Bo'),
          headers: arrival === 'no repair' ? {} : { '__moldau.repair': '1' },
        }));
        const change = () =>
          driver.send(
            eventsOf('users'),
            { key: '3', value: { op, before: row, after: row }, timestamp: 40 },
            ...copies,
          );
        const timestamp = arrival === 'after the repair' ? SNAPSHOT_AT : 30;
        const order = () => driver.send(orders, { key: 3, value: 0, timestamp });
        if (arrival === 'backlog' || arrival === 'no repair') await Promise.all([change(), order()]);
        else await (arrival === 'record first' ? order().then(change) : change().then(order));
        assert.equal(
          driver.counters.unsorted > 0,
          !arrival.endsWith('repair'),
          `${op} ${isGrouped} ${arrival}`,
        );
      }
});

it('keeps the timestamps of backdated rows in the outputs', async () => {
  for (const kind of ['snapshot', 'cdcTable() at 0', 'table() at 0']) {
    const driver = testDriver();
    const options = kind === 'snapshot' ? {} : { timestamp: () => 0 };
    const table =
      kind === 'table() at 0'
        ? driver.table(eventsOf('users'), options).mapValues(() => 0)
        : driver.cdcTable('users', { key, ...options }).mapValues(() => 0);
    table.to(output);
    table.toStream().to(output);
    table
      .groupBy(() => 'all')
      .count({ name: 'count' })
      .to(output);
    await driver.send(eventsOf('users'), ...snapshot('Ada'));
    const timestamps = (await driver.read(output)).map(({ timestamp }) => timestamp);
    assert.deepEqual(
      timestamps,
      Array.from({ length: 3 * IDS.length }, () => SNAPSHOT_AT),
      kind,
    );
  }
});

it('counts a row of a resumed snapshot that a record has missed, and joins it within the grace', async () => {
  for (const [grace, result, unsorted] of [
    [0, '10 undefined', IDS.length],
    [100, '10 Ada', 0],
  ] as const) {
    const { driver, met, send } = setUp(1, { grace });
    await Promise.all([
      driver.send(orders, ...ordersAt(10, 15, 6000)),
      send(event('c', 7, 'Cy', 20), ...snapshot('Ada')),
    ]);
    assert.deepEqual([[...met][0], driver.counters.unsorted], [result, unsorted]);
  }
});

it('counts the older records of a key whose earlier events compaction has removed', async () => {
  const row = { id: 1, name: 'Ada' };
  for (const op of ['c', 'u', 'd', 'r'])
    for (const time of [10, SNAPSHOT_AT])
      for (const arrival of ['backlog', 'table first']) {
        const { driver } = setUp();
        const value = { op, before: row, after: row, source: { snapshot: op === 'r' && 'incremental' } };
        const sent = driver.send(eventsOf('users'), { key: '1', value, timestamp: SNAPSHOT_AT });
        if (arrival === 'table first') await sent;
        await Promise.all([sent, driver.send(orders, ...ordersAt(time))]);
        assert.equal(driver.counters.unsorted, Number(op !== 'c' && time === 10), `${op} ${time} ${arrival}`);
      }
});

it('joins older records with a table that is rebuilt from backdated rows', async () => {
  const rebuilds: typeof REBUILDS = {
    ...REBUILDS,
    'with a grace': (table, name) => table.toStream().toTable({ name, grace: 5 }),
  };
  for (const [way, rebuild] of Object.entries(rebuilds))
    for (const options of [{}, { timestamp: () => 0 }]) {
      const driver = testDriver();
      const users = driver.cdcTable('users', { key: ({ id }: Row) => `${id}`, ...options }).mapValues(key);
      const met = new Set<number | null>();
      driver
        .stream(orders)
        .selectKey((_, id) => `${id}`)
        .leftJoin(rebuild(users, 'copy', driver), (_, id) => met.add(id).size);
      await Promise.all([
        driver.send(orders, ...ordersAt(10)),
        driver.send(eventsOf('users'), ...snapshot('Ada')),
      ]);
      assert.deepEqual([met, driver.counters.unsorted], [new Set(IDS), 0], way);
    }
});

it('joins older records with the rows of a snapshot that another application has written', async () => {
  const driver = testDriver();
  const names = topic('names', { key: json<number>(), value: string() });
  const met: unknown[] = [];
  driver.stream(orders).leftJoin(driver.table(names), (_, name) => met.push(name));
  const headers = { 'moldau.row': `snapshot 0 ${SNAPSHOT_AT}` };
  await Promise.all([
    driver.send(orders, { key: 1, value: 0, timestamp: 10 }),
    driver.send(names, { key: 1, value: 'Ada', timestamp: SNAPSHOT_AT, headers }),
  ]);
  assert.deepEqual(met, ['Ada']);
});

it('expires a backdated row by its timestamp', async () => {
  const driver = testDriver({ partitions: 1 });
  const recent = driver.cdcTable('users', { key }).toStream().toTable({ name: 'recent', retention: 100 });
  await driver.send(eventsOf('users'), event('r', 1, 'Ada'), event('c', 2, 'Bo', SNAPSHOT_AT + 99));
  assert.equal((await recent.get(1))?.name, 'Ada');
  await driver.send(eventsOf('users'), event('c', 3, 'Cy', SNAPSHOT_AT + 100));
  assert.equal(await recent.get(1), undefined);
});

it('counts a record whose migrated row is updated before the repair, with the time from a column', async () => {
  const driver = testDriver({ partitions: 1 });
  const users = driver.cdcTable('users', { key, timestamp: (row) => (row?.name === 'Ada' ? 10 : 40) });
  const met: unknown[] = [];
  driver.stream(orders).leftJoin(users, (_, user) => met.push(user?.name));
  const copies = [3, 4].map((id) => ({ ...event('r', id, 'Bo'), headers: { '__moldau.repair': '1' } }));
  await driver.send(eventsOf('users'), event('c', 3, 'Ada', 10), event('u', 3, 'Bo', 40), ...copies);
  await driver.send(orders, ...[3, 4].map((id) => ({ key: id, value: 0, timestamp: 30 })));
  assert.deepEqual([met, driver.counters.unsorted], [['Ada', undefined], 2]);
});

it('counts a delete that matches no row if its record key lacks a column of `key`, and continues', async () => {
  const driver = testDriver();
  const users = driver.cdcTable('users', { key: ({ name }: Row) => name });
  const row = { id: 1, name: 'Ada' };
  for (const op of ['c', 'd', 'd', 'c'])
    await driver.send(eventsOf('users'), { key: '{"id":1}', value: { op, before: row, after: row } });
  assert.deepEqual([await users.get('Ada'), driver.counters.unsorted], [row, 1]);
});
