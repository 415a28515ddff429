import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, SerdeNotReadyError, string, topic } from '@moldau/client';
import { Application, collect, StateDatabase } from '@moldau/streams/test-support';
import { MINUTE, simulate, type World } from '../world.ts';

interface Key {
  tenant: string;
  id: number;
}

const IDS = Array.from({ length: 20 }, (_, id) => id);
const events = topic('events', { key: string(), value: json<number>() });
const rows = topic('rows', { key: json<Key>(), value: json<number>() });
const rawRows = topic('rows', { key: string(), value: json<number>() });

async function setUp(world: World) {
  const kafka = world.connect();
  for (const name of ['events', 'rows']) await kafka.admin.topics.create({ topic: name, partitions: 4 });
  const producer = kafka.producer();
  return {
    producer,
    create: (id = 'shop') => new Application(kafka, { id, onFailure: 'skip' }, () => new StateDatabase()),
    sendEvents: () =>
      producer.sendMany(
        events,
        IDS.map((id) => ({ key: `e${id}`, value: id })),
      ),
    /** Starts an empty store with the header that earlier versions wrote. */
    writeOldHeaders: async (store: string, partitions: readonly number[]) => {
      const changelog = `shop.${store}-changelog`;
      await kafka.admin.topics.create({ topic: changelog, partitions: 4 });
      const value = '{"version":0,"entries":0,"checksum":0,"observed":-1,"time":-1,"sequence":0,"head":0}';
      await producer.sendMany(
        changelog,
        partitions.map((partition) => ({ partition, key: '!', value })),
      );
    },
  };
}

it('joins and finds JSON keys, whatever their property order and spacing', () =>
  simulate({}, async (world) => {
    const { producer, create, sendEvents } = await setUp(world);
    const spell = (id: number) =>
      id % 2 === 0 ? `{"tenant":"t","id":${id}}` : `{"id": ${id}, "tenant": "t"}`;
    await producer.sendMany(
      rawRows,
      IDS.map((id) => ({ key: spell(id), value: id })),
    );
    const app = create();
    const table = app.table(rows);
    const joined = new Set<number>();
    app
      .stream(events)
      .selectKey((id) => ({ id, tenant: 't' }))
      .join(table, (_, row) => joined.add(row));
    await app.start();
    await world.sleep(10_000);
    await sendEvents();
    assert(await world.until(5 * MINUTE, () => joined.size === IDS.length));
    for (const id of IDS) assert.equal(await table.get({ tenant: 't', id }), id);
  }));

for (const kind of ['table', 'stream'])
  it(`stops at a ${kind} from another partitioner, and works with the remedy`, () =>
    simulate({}, async (world) => {
      const { producer, create } = await setUp(world);
      await producer.sendMany(
        rawRows,
        IDS.map((id) => ({ key: `k${id}`, value: id, partition: id % 4 })),
      );
      const define = (app: Application, options = {}) =>
        kind === 'table'
          ? app.table(rawRows, options)
          : app
              .stream(rawRows, options)
              .filter(() => true)
              .toTable({ name: 'rows' });
      const failing = create();
      define(failing);
      await assert.rejects(
        world.within(
          MINUTE,
          failing.start().then(() => failing.stopped),
        ),
        { code: 'INVALID_TOPICS', message: /repartition: true/ },
      );
      const app = create('remedy');
      const table = define(app, { repartition: true });
      await app.start();
      await world.sleep(10_000);
      for (const id of IDS) assert.equal(await table.get(`k${id}`), id);
    }));

for (const kind of ['table', 'window', 'session'])
  it(`keeps an old ${kind} of JSON keys only with the serde that has placed them`, () =>
    simulate({}, async (world) => {
      const { producer, create, writeOldHeaders } = await setUp(world);
      await writeOldHeaders('rows', [0, 1, 2, 3]);
      await producer.sendMany(
        rows,
        IDS.map((id) => ({ key: { tenant: 't', id }, value: id })),
      );
      const key = { ...rows.key, serialize: ({ tenant, id }: Key) => rows.key.serialize({ tenant, id }) };
      const define = (app: Application, input: typeof rows, options: object) => {
        if (kind === 'table') return app.table(input, options);
        const grouped = app.stream(input, options).groupByKey();
        const windowed =
          kind === 'window'
            ? grouped.window({ size: MINUTE, grace: 0 })
            : grouped.session({ gap: MINUTE, grace: 0 });
        const sums = windowed.reduce((sum, id) => sum + id, { name: 'rows' });
        return { get: async (wanted: Key) => (await sums.get(wanted))[0]?.value };
      };
      const run = async (input: typeof rows, options = {}) => {
        await using app = create();
        const table = define(app, input, options);
        await app.start();
        await world.sleep(5000);
        for (const id of IDS) assert.equal(await table.get({ id, tenant: 't' }), id);
      };
      await run({ ...rows, key }, { repartition: false });
      await assert.rejects(run(rows), { code: 'INCOMPATIBLE_CHANGE', message: /repartition: false/ });
      await assert.rejects(run(rows, { repartition: false }), { message: /a key of the store rows/ });
      await run({ ...rows, key }, { repartition: false });
    }));

it('fails a query and a lookup that would miss the JSON keys of an old processor store', () =>
  simulate({}, async (world) => {
    const { producer, create, writeOldHeaders } = await setUp(world);
    await writeOldHeaders('sums', [0, 1, 2, 3]);
    const key = { ...rows.key, serialize: ({ tenant, id }: Key) => rows.key.serialize({ tenant, id }) };
    const send = (input: typeof rows) =>
      producer.sendMany(
        input,
        IDS.map((id) => ({ key: { id, tenant: 't' }, value: id })),
      );
    const run = async (input: typeof rows, queried = IDS) => {
      await using app = create();
      const sums = app.store<Key | { total: true }, number>('sums');
      app.stream(input, { repartition: false }).process({
        name: 'sum',
        stores: [sums],
        onRecord({ key: own, value }, context) {
          const store = context.store(sums);
          for (const each of [own, { total: true } as const]) store.put(each, (store.get(each) ?? 0) + value);
        },
      });
      await app.start();
      await Promise.race([app.stopped, world.sleep(5000)]);
      for (const id of queried) assert.equal(await sums.get({ id, tenant: 't' }), id);
    };
    const error = { code: 'INCOMPATIBLE_CHANGE', message: /sums.* belong to another partition/ };
    await send({ ...rows, key });
    await run({ ...rows, key });
    await assert.rejects(run(rows), error);
    await run({ ...rows, key });
    await send(rows);
    await assert.rejects(run(rows, []), error);
  }));

for (const old of [[], [0, 1], [0, 1, 2, 3]])
  it(`restores one row for each array key, with ${old.length} partitions in the old format`, () =>
    simulate({}, async (world) => {
      const { create, sendEvents, writeOldHeaders } = await setUp(world);
      await writeOldHeaders('counts', old);
      for (const round of [1, 2]) {
        await using app = create();
        const counts = app
          .stream(events)
          .groupBy((id) => ['t', id])
          .count({ name: 'counts' });
        await sendEvents();
        await app.start();
        await world.sleep(10_000);
        const list = (bounds = {}) => collect(counts.range(bounds), ({ key }) => key[1]);
        for (const id of IDS) assert.equal(await counts.get(['t', id]), round);
        assert.deepEqual(new Set(await list({ from: ['t', 10], to: ['t', 19] })), new Set(IDS.slice(10)));
        if (old.length === 0) assert.deepEqual(await list(), IDS);
        if (old.length === 4) assert.deepEqual((await list()).slice(0, 2), [0, 10]);
      }
    }));

it('reads a table whose key serde has no schema to write with', () =>
  simulate({}, async (world) => {
    const { create, sendEvents } = await setUp(world);
    await sendEvents();
    const serialize = (): never => {
      throw new SerdeNotReadyError('a schema', () => Promise.reject(new Error('there is none')));
    };
    const app = create();
    app.table({ ...events, key: { ...events.key, name: 'custom', serialize } });
    await app.start();
    assert(await world.until(MINUTE, () => app.status.counters.processed === IDS.length));
  }));

it("accepts the producer's partition for empty, long and non-ASCII keys", () =>
  simulate({}, async (world) => {
    const { producer, create } = await setUp(world);
    const records = IDS.flatMap((id) => ['k', 'é'].map((text) => ({ key: text.repeat(8 * id), value: id })));
    await producer.sendMany(events, records);
    const app = create();
    app.table(events);
    await app.start();
    assert(await world.until(MINUTE, () => app.status.counters.processed === records.length));
  }));
