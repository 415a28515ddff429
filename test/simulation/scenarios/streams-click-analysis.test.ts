import assert from 'node:assert/strict';
import { DatabaseSync } from 'node:sqlite';
import { it } from 'node:test';
import { json, string, topic } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import type { StreamsOptions } from '@moldau/streams';
import { Application, collect, StateDatabase } from '@moldau/streams/test-support';
import { DAY, HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

const TIME_ZONE = 'Europe/Prague';
const DATES = new Intl.DateTimeFormat('sv', { timeZone: TIME_ZONE });
const SITES = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
/** They span the end of daylight saving time. */
const CLICKS = Array.from({ length: 300 }, (_, index) => ({
  site: SITES[index % SITES.length]!,
  user: (index * index) % 23,
  time: Date.parse('2019-10-25T20:00Z') + index * 15 * MINUTE,
}));
type Click = (typeof CLICKS)[number];
const clicks = topic('clicks', { key: string(), value: json<Click>() });

async function setUp(world: World) {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: clicks, partitions: 4 });
  const producer = kafka.producer();
  return {
    kafka,
    send: (values: readonly Click[]) =>
      producer.sendMany(
        clicks,
        values.map((value) => ({ key: value.site, value })),
      ),
    create: (options: Partial<StreamsOptions>) =>
      new Application(kafka, { id: 'shop', ...options }, () => new StateDatabase()),
  };
}

function select(sql: string): unknown[] {
  using database = new DatabaseSync(':memory:');
  database.exec('CREATE TABLE clicks (site, user, day)');
  const insert = database.prepare('INSERT INTO clicks VALUES (?, ?, ?)');
  for (const { site, user, time } of CLICKS) insert.run(site, user, DATES.format(time));
  return database.prepare(sql).all().map(Object.values);
}

it('gathers the distinct counts and top lists of SQL from two instances, after a rebalance', () =>
  simulate({}, async (world) => {
    const { send, create } = await setUp(world);
    const apps = new Map<string, Application>();
    const deliver = async (endpoint: string, query: string) => apps.get(endpoint)!.handleQuery(query);
    let transport = deliver;
    const start = async (endpoint: string) => {
      const app = create({ endpoint, sendQuery: (to, query) => transport(to, query) });
      apps.set(endpoint, app);
      const sites = app.stream(clicks, { timestamp: ({ time }) => time }).groupByKey();
      const days = sites.window({
        size: 'day',
        timeZone: TIME_ZONE,
        grace: HOUR,
        retention: 9 * DAY,
        emit: 'final',
      });
      const total = sites.countDistinct(({ user }) => (user === 0 ? null : user), { name: 'total' });
      const daily = days.countDistinct(({ user }) => user, { name: 'daily' });
      const top = days.top(({ user }) => user, { name: 'top', limit: 3 });
      await app.start();
      await world.sleep(20 * SECOND);
      return { total, daily, top };
    };
    await send(CLICKS.slice(0, 150));
    const { total, daily, top } = await start('first');
    await start('second');
    await send(CLICKS.slice(150));
    await world.sleep(10 * SECOND);

    const totals = (options = {}) => collect(total.range(options), ({ key, value }) => [key, value]);
    const expected = select('SELECT site, count(DISTINCT nullif(user, 0)) FROM clicks GROUP BY 1 ORDER BY 1');
    assert.deepEqual(await totals(), expected);
    assert.notDeepEqual(await totals({ local: true }), expected);
    assert.deepEqual(
      await collect(daily.range(), (row) => [DATES.format(row.start), row.key, row.value]),
      select('SELECT day, site, count(DISTINCT user) FROM clicks GROUP BY 1, 2 ORDER BY 1, 2'),
    );
    assert.deepEqual(
      (await collect(top.range(), (row) => row)).flatMap((row) =>
        row.value.map(({ value, count }) => [DATES.format(row.end - 1), row.key, value, count]),
      ),
      select(`SELECT day, site, user, n FROM (
          SELECT *, count(*) n, row_number() OVER (PARTITION BY day, site ORDER BY count(*) DESC, user) place
          FROM clicks GROUP BY day, site, user
        ) WHERE place <= 3 ORDER BY day, site, place`),
    );
    const tasks = [...apps.values()].flatMap(({ status }) => status.tasks);
    assert.equal(
      tasks.reduce((sum, { entries }) => sum + entries['daily-members']!, 0),
      select("SELECT DISTINCT site, user FROM clicks WHERE day = '2019-10-28'").length,
      'only the open windows have members',
    );

    assert.throws(() => apps.get('first')!.handleQuery('{}'), { code: 'INVALID_ARGUMENT' });
    transport = (_, query) => deliver('first', query);
    await assert.rejects(totals({ timeout: 0 }), { code: 'TIMED_OUT', message: /second: it is not running/ });
    transport = () => new Promise(() => {});
    const duringMove = totals({ timeout: MINUTE });
    await apps.get('second')!.close();
    assert.deepEqual(await duringMove, expected);
  }));

for (const autoCreate of [true, false])
  it(`writes each record to its chosen topic, or fails it, if auto.create.topics.enable is ${autoCreate}`, () =>
    simulate({ config: [`auto.create.topics.enable=${autoCreate}`] }, async (world) => {
      const { kafka, send, create } = await setUp(world);
      for (const name of SITES.slice(1)) await kafka.admin.topics.create({ topic: name, partitions: 1 });
      await kafka.admin.topics.create({
        topic: 'tiny',
        partitions: 1,
        configs: { 'max.message.bytes': 100 },
      });
      const invalid = ['clicks', '_streams.shop.metadata', 'a b', '..', 'tiny'].map((site) => ({
        site,
        user: 0,
        time: 0,
      }));
      await send([...invalid, ...CLICKS]);
      const app = create({ onFailure: 'skip', logger: createLogger(() => {}) });
      app.stream(clicks).to(({ site }) => ({ ...clicks, name: site }));
      await app.start();
      await world.sleep(20 * SECOND);
      const routed = CLICKS.filter(({ site }) => autoCreate || site !== SITES[0]);
      assert.equal(app.status.counters.failed, invalid.length + CLICKS.length - routed.length);
      for (const [name, expected] of Map.groupBy(routed, ({ site }) => site)) {
        const actual: Click[] = [];
        for await (const { value } of kafka.consumer({
          group: name,
          topics: [{ ...clicks, name }],
          from: 'earliest',
        }))
          if (actual.push(value) === expected.length) break;
        assert.deepEqual(actual, expected);
      }
    }));

it('expires the rows that were restored from a changelog', () =>
  simulate({}, async (world) => {
    const { send, create } = await setUp(world);
    const run = async (batch: readonly Click[]) => {
      await send(batch);
      await using app = create({});
      const counts = app
        .stream(clicks, { timestamp: ({ time }) => time })
        .groupBy(({ user }) => user)
        .count({ name: 'counts', retention: DAY });
      await app.start();
      await world.sleep(20 * SECOND);
      return await collect(counts.range(), ({ key }) => key);
    };
    const early = CLICKS.slice(0, 5);
    assert.deepEqual(
      await run(early),
      early.map(({ user }) => user),
    );
    assert.deepEqual(await run(CLICKS.slice(-SITES.length).map((click) => ({ ...click, user: 99 }))), [99]);
  }));
