import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, SerdeNotReadyError, string, topic } from '@moldau/client';
import { Application, collect, StateDatabase } from '@moldau/streams/test-support';
import { MINUTE, simulate, type World } from '../world.ts';

interface Key {
  tenant: string;
  id: number;
}

const METADATA = '_streams.shop.metadata';
const IDS = Array.from({ length: 20 }, (_, id) => id);
const events = topic('events', { key: string(), value: json<number>() });
const rows = topic('rows', { key: json<Key>(), value: json<number>() });
const rawRows = topic('rows', { key: string(), value: json<number>() });

async function setUp(world: World) {
  const kafka = world.connect();
  for (const name of ['events', 'rows']) await kafka.admin.topics.create({ topic: name, partitions: 4 });
  const producer = kafka.producer();
  return {
    admin: kafka.admin,
    producer,
    create: (id = 'shop') => new Application(kafka, { id, onFailure: 'skip' }, () => new StateDatabase()),
    sendEvents: () =>
      producer.sendMany(
        events,
        IDS.map((id) => ({ key: `e${id}`, value: id })),
      ),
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

it('restores one row for each array key, in the order of the elements', () =>
  simulate({}, async (world) => {
    const { create, sendEvents } = await setUp(world);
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
      assert.deepEqual(await list({ from: ['t', 10], to: ['t', 19] }), IDS.slice(10));
      assert.deepEqual(await list(), IDS);
    }
  }));

for (const format of [2, 4])
  it(`rejects the state of an application in format ${format}, and leaves its topics unchanged`, () =>
    simulate({}, async (world) => {
      const { admin, producer, create, sendEvents } = await setUp(world);
      const define = (): Application => {
        const app = create();
        app.stream(events).groupByKey().count({ name: 'counts' });
        return app;
      };
      const first = define();
      await sendEvents();
      await first.start();
      await world.sleep(10_000);
      await first.close();
      await producer.send(METADATA, { partition: 0, key: 'topology', value: JSON.stringify({ format }) });
      await sendEvents();
      const readState = async () => [
        await admin.groups.committed('shop'),
        ...(await Promise.all(
          [METADATA, '_streams.shop.counts-changelog'].flatMap((name) =>
            [0, 1].map((partition) => admin.offsets.list({ topic: name, partition, at: 'latest' })),
          ),
        )),
      ];
      const before = await readState();
      const message = new RegExp(
        `has format ${format}, but this version supports format 3. Nothing was changed`,
      );
      await assert.rejects(define().start(), { code: 'INCOMPATIBLE_CHANGE', message });
      assert.deepEqual(await readState(), before);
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
