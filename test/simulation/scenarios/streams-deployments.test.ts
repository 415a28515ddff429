// Tier: slow, because each case runs several deployments.
import assert from 'node:assert/strict';
import { before, it } from 'node:test';
import { json, nullable, SerdeNotReadyError, type StandardSchema, string, topic } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import type { StreamsOptions } from '@moldau/streams';
import { describeApplication, findUnrebuildableInputs } from '@moldau/streams/admin';
import { Application, collect, StateDatabase } from '@moldau/streams/test-support';
import { loadAdminModules } from '../admin-modules.ts';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

interface Order {
  customer: string;
  total: number;
  tip?: number;
}

const orders = topic('orders', { key: string(), value: nullable(json<Order>()) });
const notes = topic('notes', { key: string(), value: nullable(json<string>()) });
const customers = topic('customers', { key: string(), value: json<string>() });
const clicks = topic('clicks', { key: string(), value: json<number>() });
const results = (name: string) => topic(name, { key: string(), value: nullable(json()) });
const OUTPUTS = ['sums', 'named', 'noted'];

before(loadAdminModules);

async function setUp(world: World) {
  const kafka = world.connect();
  for (const name of ['orders', 'notes', 'customers', 'clicks', ...OUTPUTS])
    await kafka.admin.topics.create({ topic: name, partitions: 2 });
  const producer = kafka.producer();
  function create<T>(define: (app: Application) => T, options: Partial<StreamsOptions> = {}) {
    const process = world.spawn('instance');
    const app = new Application(process.connect(), { id: 'shop', ...options }, () => new StateDatabase());
    return { app, process, defined: define(app) };
  }
  /** Runs an instance until it has processed the input, and returns what `query` finds then. */
  async function run<T, R>(
    define: (app: Application) => T,
    query?: (defined: T) => Promise<R>,
    options = {},
  ) {
    const { app, defined } = create(define, options);
    await world.within(MINUTE, app.start());
    await Promise.race([app.stopped, world.sleep(2 * SECOND)]);
    const result = await query?.(defined);
    await app.close();
    return result;
  }
  return { kafka, producer, create, run, click: (key = 'a') => producer.send(clicks, { key, value: 1 }) };
}

/** Keeps a sum in each kind of store that has versions. */
function defineSums<A>(initial: A, add: (sum: A) => A, versioned = {}) {
  return (app: Application) => {
    const stream = app.stream(clicks, { timestamp: () => 5 });
    const grouped = stream.groupByKey();
    const options = { initial: () => initial, add, ...versioned };
    const plain = grouped.aggregate({ name: 'plain', ...options });
    const windows = grouped.window({ size: 10, grace: 0 }).aggregate({ name: 'windows', ...options });
    const sessions = grouped
      .session({ gap: 10, grace: 0 })
      .aggregate({ name: 'sessions', merge: add, ...options });
    const own = app.store<string, A>('own', versioned);
    stream.process({
      name: 'processor',
      stores: [own],
      onRecord: ({ key }, context) =>
        context.store(own).put(key, add(context.store(own).get(key) ?? initial)),
    });
    return async (key: string) => [
      await plain.get(key),
      (await windows.get(key))[0]?.value,
      (await sessions.get(key))[0]?.value,
      await own.get(key),
    ];
  };
}

it('requires a migration for a new field, applies it, and rolls back with another one', () =>
  simulate({}, async (world) => {
    const { run, click } = await setUp(world);
    const four = (value: object) => [value, value, value, value];
    const defineFirst = (versioned = {}) =>
      defineSums({ count: 0 }, ({ count }) => ({ count: count + 1 }), versioned);
    const defineSecond = (versioned = {}) =>
      defineSums(
        { count: 0, tips: 0 },
        ({ count, tips }) => ({ count: count + 1, tips: tips + 1 }),
        versioned,
      );
    const query = async (get: (key: string) => Promise<unknown>) => [await get('a'), await get('b')];
    await Promise.all([click('a'), click('b')]);
    await run(defineFirst());
    await click('a');
    await assert.rejects(run(defineSecond()), {
      code: 'INCOMPATIBLE_CHANGE',
      message: /tips:number.*`version: 2`/,
    });
    const second = defineSecond({ version: 2, migrate: (old: object) => ({ ...old, tips: 100 }) });
    assert.deepEqual(await run(second, query), [
      four({ count: 2, tips: 101 }),
      four({ count: 1, tips: 100 }),
    ]);
    await assert.rejects(run(defineFirst()), { code: 'INCOMPATIBLE_CHANGE', message: /`version: 3`/ });
    await click('a');
    const third = defineFirst({ version: 3, migrate: ({ count }: { count: number }) => ({ count }) });
    assert.deepEqual(await run(third, query), [four({ count: 3 }), four({ count: 1 })]);
  }));

it('stops a running older instance at a newer value, although it skips failed records', () =>
  simulate({}, async (world) => {
    const { create, click } = await setUp(world);
    const define = (versioned: object) => (app: Application) =>
      app
        .stream(clicks)
        .groupByKey()
        .reduce((sum, value) => sum + value, { name: 'sums', ...versioned });
    const older = create(define({}), { onFailure: 'skip' });
    await older.app.start();
    const newer = create(define({ version: 2, migrate: (sum: number) => 100 * sum }));
    await newer.app.start();
    const clickAll = () => Promise.all(['a', 'b', 'c', 'd', 'e'].map((key) => click(key)));
    await clickAll();
    await world.sleep(SECOND);
    await newer.app.close();
    await clickAll();
    await assert.rejects(world.within(MINUTE, older.app.stopped), { code: 'INCOMPATIBLE_CHANGE' });
  }));

it("applies the schema's defaults to stored rows, and to those that wait in a repartition topic", () =>
  simulate({}, async (world) => {
    const { run, producer } = await setUp(world);
    const define = (input: typeof orders, amount: (order: Order) => number) => (app: Application) => {
      const table = app.table(input);
      const sums = table
        .groupBy(() => 'all')
        .aggregate({
          name: 'sums',
          initial: () => 0,
          add: (sum, order) => sum + amount(order),
          subtract: (sum, order) => sum - amount(order),
        });
      return async () => [await sums.get('all'), (await table.get('o'))?.tip];
    };
    await producer.send(orders, { key: 'o', value: { customer: 'c', total: 10 } });
    await assert.rejects(run(define(orders, () => assert.fail())), { code: 'RECORD_FAILED' });
    const tipped = {
      ...orders,
      value: { ...orders.value, applyDefaults: (row: Order | null) => row && { tip: 1, ...row } },
    };
    const second = define(tipped, ({ total, tip }) => total + tip!);
    assert.deepEqual(await run(second, (query) => query()), [11, 1]);
    await producer.send(orders, { key: 'o', value: { customer: 'c', total: 20, tip: 2 } });
    assert.deepEqual(await run(second, (query) => query()), [22, 2]);
  }));

/** Like a Zod object: it removes the other fields. */
function objectSchema(defaults: Record<string, unknown>): StandardSchema<Order> {
  const validate = (input: unknown) => {
    const fields = Object.entries(defaults).map(([name, value]) => [name, (input as never)[name] ?? value]);
    return { value: Object.fromEntries(fields) as Order };
  };
  const jsonSchema = { input: () => defaults, output: () => defaults };
  const standard = { version: 1, vendor: 'test', validate, jsonSchema } as const;
  return { '~standard': standard };
}

const withoutTip = objectSchema({ total: 0 });
const withTip = objectSchema({ total: 0, tip: 1 });
const ordersOf = (schema: StandardSchema<Order>, name = 'orders') =>
  topic(name, { key: string(), value: json(schema) });
const TIPPED = [
  { key: 'a', value: { customer: 'c', total: 10, tip: 5 } },
  { key: 'b', value: { total: 20 } as Order },
];

const TABLES = {
  'a table': (app, schema) => app.table(ordersOf(schema)),
  'a repartitioned table': (app, schema) => app.table(ordersOf(schema), { repartition: true }),
  'toTable() after a branch, a merge and a sort'(app, schema) {
    const { large, rest } = app.stream(ordersOf(schema)).branch({ large: ({ total }) => total > 10 });
    const merged = large.merge(rest).merge(app.stream(ordersOf(schema, 'notes')));
    const table = merged.toTable({ name: 'rows', grace: 0, idleTimeout: 100 });
    merged.peek(() => {});
    return table;
  },
  'a global table': (app, schema) => app.globalTable(ordersOf(schema)),
} satisfies Record<string, (app: Application, schema: StandardSchema<Order>) => unknown>;

for (const [name, define] of Object.entries(TABLES))
  it(`reads a new field from a record that the old schema has read, in ${name}`, () =>
    simulate({}, async (world) => {
      const { run, producer } = await setUp(world);
      await producer.sendMany(orders, TIPPED);
      const read = (schema: StandardSchema<Order>) =>
        run(
          (app) => (app.stream(clicks), define(app, schema)),
          async (table) => [await table.get('a'), await table.get('b')],
        );
      const older = [{ total: 10 }, { total: 20 }];
      assert.deepEqual(await read(withoutTip), older);
      assert.deepEqual(await read(withTip), [
        { total: 10, tip: 5 },
        { total: 20, tip: 1 },
      ]);
      assert.deepEqual(await read(withoutTip), older);
    }));

it('fills an aggregate with a column that the old schema of a cdcTable() lacked', () =>
  simulate({}, async (world) => {
    const { run, producer } = await setUp(world);
    const send = (event: object) =>
      producer.send(results('orders'), { key: '', value: { ...event, ts_ms: 0 } });
    const define = (row: StandardSchema<Order>, sumsTips: boolean) => (app: Application) => {
      const validate = (input: unknown) => {
        const { op, after, ts_ms } = input as { op: string; after: unknown; ts_ms?: number };
        if (ts_ms === undefined) return { issues: [{ message: 'ts_ms is required' }] };
        return { value: { op, ts_ms, after: (row['~standard'].validate(after) as { value: Order }).value } };
      };
      const events = {
        name: 'orders',
        value: json({ '~standard': { version: 1, vendor: 'test', validate } }),
      };
      const table = app.cdcTable(events, { key: ({ total }: Order) => total });
      if (!sumsTips) return undefined;
      return table
        .groupBy(() => 'all')
        .aggregate({
          name: 'tips',
          initial: () => 0,
          add: (sum, { tip }) => sum + tip!,
          subtract: (sum, { tip }) => sum - tip!,
        });
    };
    for (const { value } of TIPPED) await send({ op: 'c', after: value });
    await run(define(withoutTip, false));
    assert.equal(await run(define(withTip, true), (tips) => tips!.get('all')), 6);
    await send({ op: 'u', after: { total: 10, tip: 7 } });
    assert.equal(await run(define(withTip, true), (tips) => tips!.get('all')), 8);
  }));

it('gives a new field to the values that wait in mapAsync() and in a join', () =>
  simulate({}, async (world) => {
    const { run, producer, click } = await setUp(world);
    const tips: string[] = [];
    const define = (schema: StandardSchema<Order>) => (app: Application) => {
      const serde = json(schema);
      let isLoaded = false;
      const applyDefaults = (order: Order): Order => {
        if (!isLoaded) throw new SerdeNotReadyError('a schema', async () => (isLoaded = true));
        return serde.applyDefaults!(order);
      };
      const input = { ...ordersOf(schema), value: { ...serde, applyDefaults } };
      const stream = app.stream(input, { timestamp: () => 5 });
      const others = app.stream(clicks, { timestamp: () => 5 });
      const options = { name: 'join', within: MINUTE, grace: 0 };
      stream.joinStream(others, ({ tip }) => tips.push(`join ${tip}`), options);
      stream.mapAsync(
        async ({ tip }) => (schema === withTip ? tips.push(`call ${tip}`) : await new Promise(() => {})),
        { name: 'calls' },
      );
    };
    await producer.sendMany(orders, TIPPED);
    await run(define(withoutTip));
    await Promise.all([click('a'), click('b')]);
    await run(define(withTip));
    assert.deepEqual(tips.sort(), ['call 1', 'call 5', 'join 1', 'join 5']);
  }));

for (const kind of ['table', 'window'])
  it(`migrates the results of a ${kind} that wait in mapAsync()`, () =>
    simulate({}, async (world) => {
      const { run, click } = await setUp(world);
      const seen: unknown[] = [];
      const define = (versioned: object, map: (sum: unknown) => Promise<unknown>) => (app: Application) => {
        const grouped = app.stream(clicks).groupByKey();
        const options = { name: 'sums', ...versioned };
        const changes =
          kind === 'table'
            ? grouped.reduce((sum, value) => sum + value, options).toStream()
            : grouped
                .window({ size: MINUTE, grace: 0, emit: 'updates' })
                .reduce((sum, value) => sum + value, options)
                .toStream();
        changes.mapAsync(map, { name: 'calls' });
      };
      await click();
      await run(define({}, () => new Promise(() => {})));
      await run(define({ version: 2, migrate: (sum: number) => 100 * sum }, async (sum) => seen.push(sum)));
      assert.deepEqual(seen, [100]);
    }));

const defineTables = (app: Application) => ({
  orderRows: app.table(orders),
  noteRows: app.table(notes),
  names: app.table(customers),
});

function defineReports(app: Application, name = 'sums') {
  const { orderRows, noteRows, names } = defineTables(app);
  const sums = orderRows
    .groupBy(({ customer }) => customer)
    .aggregate({
      name,
      initial: () => 0,
      add: (sum, { total }) => sum + total,
      subtract: (sum, { total }) => sum - total,
    });
  sums.to(results('sums'));
  orderRows
    .joinByForeignKey(
      names,
      ({ customer }) => customer,
      ({ total }, who) => `${who} ${total}`,
      { name: `${name}-named` },
    )
    .to(results('named'));
  orderRows.outerJoin(noteRows, (order, note) => `${order?.total} ${note}`).to(results('noted'));
  return sums;
}

it('fills a new aggregate, join and output from changing tables, in a rolling deployment with a crash', () =>
  simulate({}, async (world) => {
    const { kafka, producer, create } = await setUp(world);
    const { random } = world;
    const rows = new Map<string, Order | null>();
    const texts = new Map<string, string | null>();
    const change = (count: number) =>
      Promise.all(
        Array.from({ length: count }, (): Promise<unknown> => {
          const key = `o${random.integer(2000)}`;
          const total = random.integer(100);
          if (random.chance(0.2)) {
            texts.set(key, total < 10 ? null : `n${total}`);
            return producer.send(notes, { key, value: texts.get(key) ?? null });
          }
          rows.set(key, total < 10 ? null : { customer: `c${random.integer(3)}`, total });
          return producer.send(orders, { key, value: rows.get(key) ?? null });
        }),
      );
    await producer.sendMany(
      customers,
      ['c0', 'c1', 'c2'].map((key) => ({ key, value: key.toUpperCase() })),
    );
    await change(2000);
    const older = create(defineTables);
    await older.app.start();
    await world.sleep(2 * SECOND);
    await change(50);
    const crashing = create(defineReports, { commitInterval: 0, sessionTimeout: 6 * SECOND });
    await world.within(MINUTE, crashing.app.start());
    await older.app.close();
    await world.sleep(2 * SECOND);
    await change(50);
    crashing.process.kill();
    const { app } = create(defineReports);
    await change(50);
    await world.within(MINUTE, app.start());
    await change(50);
    await world.sleep(5 * SECOND);

    const expected = new Map<string, unknown>();
    for (const key of new Set([...rows.keys(), ...texts.keys()])) {
      const order = rows.get(key) ?? null;
      const note = texts.get(key) ?? null;
      if (order !== null || note !== null) expected.set(`noted ${key}`, `${order?.total} ${note}`);
      if (order === null) continue;
      expected.set(`named ${key}`, `${order.customer.toUpperCase()} ${order.total}`);
      expected.set(
        `sums ${order.customer}`,
        Number(expected.get(`sums ${order.customer}`) ?? 0) + order.total,
      );
    }
    const actual = new Map<string, unknown>();
    const consumer = kafka.consumer({ group: 'reader', topics: OUTPUTS.map(results), from: 'earliest' });
    void consumer.run({
      handler: ({ topic: name, key, value }) =>
        void (value === null ? actual.delete(`${name} ${key}`) : actual.set(`${name} ${key}`, value)),
    });
    await world.sleep(10 * SECOND);
    assert.deepEqual(actual, expected);
  }));

it('continues an interrupted backfill, also after an idle rollback', () =>
  simulate({}, async (world) => {
    const { producer, run } = await setUp(world);
    const records = Array.from({ length: 700 }, (_, id) => ({ key: `k${1000 + id}`, value: id }));
    await producer.sendMany(clicks, records);
    await run((app) => app.table(clicks));
    const define = (failsAt: number) => (app: Application) =>
      app
        .table(clicks)
        .groupBy((id) => (id === failsAt ? assert.fail() : 'all'))
        .count({ name: 'rows' });
    await assert.rejects(run(define(690)), { code: 'RECORD_FAILED' });
    await producer.sendMany(clicks, [
      records[0]!,
      { key: 'k1699', value: 1 },
      { key: 'a', value: 1 },
      { key: 'z', value: 1 },
    ]);
    assert.equal(await run(define(-1), (rows) => rows.get('all')), 702);
    await world.connect().admin.groups.delete('shop');
    await run((app) => app.table(clicks));
    assert.equal(await run(define(-1), (rows) => rows.get('all')), 702);
  }));

it('writes the rows of a table once to a topic that another table already writes', () =>
  simulate({}, async (world) => {
    const { kafka, producer, run } = await setUp(world);
    await producer.send(customers, { key: 'c', value: 'customer' });
    await producer.send(notes, { key: 'n', value: 'note' });
    for (const writesNotes of [false, true, true])
      await run((app) => {
        const { names, noteRows } = defineTables(app);
        names.to(results('named'));
        if (writesNotes) noteRows.to(results('named'));
      });
    const written: string[] = [];
    const consumer = kafka.consumer({ group: 'reader', topics: [results('named')], from: 'earliest' });
    void consumer.run({ handler: ({ key }) => void written.push(key) });
    await world.sleep(10 * SECOND);
    assert.deepEqual(written.sort(), ['c', 'n']);
  }));

for (const kind of ['table', 'stream'])
  it(`stops if an aggregate of a ${kind} has missed records in a rollback, and works with the remedies`, () =>
    simulate({}, async (world) => {
      const { run, click } = await setUp(world);
      const read = (app: Application) => (kind === 'table' ? app.table(clicks) : app.stream(clicks));
      const define = (name: string) => (app: Application) =>
        read(app)
          .groupBy(() => 'all')
          .count({ name });
      const count = (name: string, options = {}) => run(define(name), (counts) => counts.get('all'), options);
      await click('a');
      assert.equal(await count('counts'), 1);
      await click('b');
      await run(read);
      await click('c');
      await assert.rejects(count('counts'), {
        code: 'INCOMPATIBLE_CHANGE',
        message: /counts has missed offsets/,
      });
      const events: unknown[] = [];
      const logger = createLogger((_, { event }) => events.push(event));
      assert.equal(await count('counts', { acceptGaps: ['counts'], logger }), 2);
      assert(events.includes('streams.store_has_gap'));
      assert.equal(await count('counts'), 2);
      assert.equal(await count('renamed'), kind === 'table' ? 3 : undefined);
    }));

for (const repartition of [false, true])
  it(`applies a new, changed and restored retention to existing rows, with repartition: ${repartition}`, () =>
    simulate({}, async (world) => {
      const { run, producer } = await setUp(world);
      /** Writes a row for each partition, whose value is its time. */
      const send = (time: number) =>
        producer.sendMany(
          clicks,
          ['a', 'b', 'c', 'd', 'e', 'f'].map((key) => ({ key: `${key}${time}`, value: time })),
        );
      const timesWith = (options: { retention?: number }) =>
        run(
          (app) => app.table(clicks, { timestamp: (time) => time, repartition, ...options }),
          async (table) => new Set(await collect(table.range(), ({ value }) => value)),
        );
      for (const time of [10, 20, 30]) await send(time);
      await timesWith({});
      await send(40);
      assert.deepEqual(await timesWith({ retention: 25 }), new Set([20, 30, 40]));
      await send(41);
      assert.deepEqual(await timesWith({ retention: 15 }), new Set([30, 40, 41]));
      await send(50);
      await timesWith({});
      await send(70);
      assert.deepEqual(await timesWith({ retention: 15 }), new Set([70]));
    }));

it('rejects a table of a topic that it has read, and keeps its state with the remedy', () =>
  simulate({}, async (world) => {
    const { run, click } = await setUp(world);
    const copy = results('named');
    const count = (app: Application) => app.stream(clicks).groupByKey().count({ name: 'counts' });
    await click();
    await run(count);
    await assert.rejects(
      run((app) => app.table(clicks)),
      { code: 'INCOMPATIBLE_CHANGE', message: /stream\(topic\)\.to\(copy\)/ },
    );
    await run((app) => app.stream(clicks).to(copy), undefined, { id: 'copier' });
    const found = await run(
      (app) => [count(app), app.table(copy)],
      (tables) => Promise.all(tables.map((table) => table.get('a'))),
    );
    assert.deepEqual(found, [1, 1]);
  }));

it('leaves a task with its owner until the new instance has restored it', () =>
  simulate({}, async (world) => {
    const { kafka, create, click } = await setUp(world);
    const keys = ['a', 'b', 'c', 'd', 'e'];
    const define = (app: Application) => app.stream(clicks).groupByKey().count({ name: 'counts' });
    const older = create(define);
    await older.app.start();
    const clickAll = () => Promise.all(keys.map((key) => click(key))).then(() => world.sleep(2 * SECOND));
    await clickAll();
    // An open transaction hides the end of the changelog from a restoration.
    const blocked = Promise.withResolvers<void>();
    const transaction = kafka.producer({ transactionalId: 'blocker' }).transaction(
      async (tx) => {
        for (const partition of [0, 1])
          await tx.send('_streams.shop.counts-changelog', { partition, key: 'x', value: '' });
        await blocked.promise;
      },
      { retries: 0 },
    );
    await world.sleep(SECOND);
    const newer = create(define);
    const started = newer.app.start();
    await world.sleep(5 * SECOND);
    await clickAll();
    assert.equal(newer.app.status.state, 'restoring');
    assert.deepEqual(await collect(older.defined.range(), ({ value }) => value), [2, 2, 2, 2, 2]);
    blocked.reject(new Error('aborted'));
    await transaction.catch(() => {});
    await world.within(5 * SECOND, started);
    assert.deepEqual(
      newer.app.status.tasks.map(({ state }) => state),
      ['running'],
    );
  }));

it('recovers a task whose stores do not fit into the metadata of an offset', () =>
  simulate({}, async (world) => {
    const { run, click } = await setUp(world);
    const define = (app: Application) => {
      const grouped = app.stream(clicks).groupByKey();
      return Array.from({ length: 20 }, (_, index) =>
        grouped.count({ name: `${index}`.padEnd(100, 'x') }),
      ).at(-1)!;
    };
    for (const expected of [1, 2]) {
      await click();
      assert.equal(await run(define, (counts) => counts.get('a')), expected);
    }
  }));

it('finds the inputs that cannot rebuild the state after a reset', () =>
  simulate({}, async (world) => {
    const { kafka, producer, run, click } = await setUp(world);
    const { topics, configs } = kafka.admin;
    const findProblems = async () =>
      (await findUnrebuildableInputs(kafka, (await describeApplication(kafka, 'shop'))!)).join();
    const define = (app: Application) => {
      app.stream(orders).to(results('named'));
      app.table(customers);
      app
        .stream(clicks)
        .groupBy(() => 'all')
        .count({ name: 'counts' });
    };
    const deleteFirst = (name: string) => topics.deleteRecords({ topic: name, partition: 0, before: 1 });
    const setPolicy = (name: string, policy: string) =>
      configs.alter({ type: 'topic', name, set: { 'cleanup.policy': policy } });
    await click();
    await producer.sendMany(
      customers,
      ['a', 'b', 'c', 'd', 'e'].map((key) => ({ key, value: key })),
    );
    await producer.send(orders, { partition: 0, key: 'o', value: null });
    await run(define, undefined, { from: 'latest' });
    assert.match(await findProblems(), /^With `from: 'latest'`.* clicks\.$/);
    await run(define);
    await deleteFirst('orders');
    await setPolicy('customers', 'compact,delete');
    assert.equal(await findProblems(), '');
    await setPolicy('clicks', 'compact');
    await deleteFirst('customers');
    assert.match(await findProblems(), /first records of customers were deleted.*clicks is compacted/);
    await topics.delete('clicks');
    assert.match(await findProblems(), /clicks no longer exists/);
    await topics.create({ topic: 'clicks', partitions: 2 });
    assert.match(await findProblems(), /clicks was replaced/);
  }));
