// Runs applications against a broker. The simulation `streams` covers faults and long periods.
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { connect, json, nullable, string, topic } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { waitUntil } from '@moldau/runtime/test-support';
import { startBroker } from '@moldau/testing';
import type { StreamsApplication, StreamsOptions } from './api/application.ts';
import { streams } from './application.ts';

const clicks = topic('clicks', { key: string(), value: json<number>() });
const users = topic('users', { key: string(), value: json<string>() });
const CHANGELOG = '_streams.shop.counts-changelog';
const never = () => new Promise<number>(() => {});

async function createFixture(partitions = 1) {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-streams-'));
  // Retention would delete a record with an old timestamp while a test runs.
  const config = { 'log.retention.ms': -1 };
  const broker = await startBroker({ topics: { clicks: partitions, users: 3 }, config });
  const kafka = connect({ brokers: broker.brokers });
  const producer = kafka.producer();
  const apps: StreamsApplication[] = [];
  function create(options: Partial<StreamsOptions> = {}) {
    const app = streams(kafka, { id: 'shop', stateDirectory: directory.path, ...options });
    apps.push(app);
    return app;
  }
  function createCounter(options?: Partial<StreamsOptions>) {
    const app = create(options);
    const counts = app.stream(clicks).groupByKey().count({ name: 'counts' });
    const reach = (count: number, key = 'a') => waitUntil(async () => (await counts.get(key)) === count);
    return { app, counts, reach };
  }
  const send = (...keys: string[]) =>
    producer.sendMany(
      clicks,
      keys.map((key) => ({ key, value: 1 })),
    );
  return {
    broker,
    kafka,
    producer,
    create,
    createCounter,
    send,
    /** Sends a click, runs an instance until it has counted `count`, and returns its last status. */
    async countTo(count: number) {
      await send('a');
      const { app, reach } = createCounter();
      await app.start();
      await reach(count);
      await app.close();
      return app.status;
    },
    reachOffset: (offset: number) =>
      waitUntil(async () =>
        (await kafka.admin.groups.committed('shop')).some((each) => each.offset === offset),
      ),
    loseState: () => rmSync(join(directory.path, 'shop'), { recursive: true }),
    async [Symbol.asyncDispose]() {
      await Promise.all(apps.map((app) => app.close()));
      await kafka.close();
      await broker.close();
      directory.remove();
    },
  };
}

describe('an application', { concurrency: true }, () => {
  it('restores only if its local state is lost', async () => {
    await using fixture = await createFixture();
    await fixture.countTo(1);
    assert.equal((await fixture.countTo(2)).counters.restored, 0);
    fixture.loseState();
    assert.notEqual((await fixture.countTo(3)).counters.restored, 0);
  });

  it('continues exactly where it stopped after its offsets have expired', async () => {
    await using fixture = await createFixture();
    await fixture.countTo(1);
    await fixture.kafka.admin.groups.delete('shop');
    assert.equal((await fixture.countTo(2)).counters.processed, 1);
  });

  it('reports a fenced commit without advice about transactional ids', async () => {
    await using fixture = await createFixture();
    const reasons: unknown[] = [];
    const logger = createLogger((_level, { event, reason }) => {
      if (event === 'streams.commit_failed') reasons.push(reason);
    });
    const { app } = fixture.createCounter({ logger });
    await app.start();
    fixture.broker.faults.reject({ api: 'EndTxn', error: 'PRODUCER_FENCED', times: 1 });
    await fixture.send('a');
    await waitUntil(() => reasons.length > 0);
    assert.match(String(reasons[0]), /^the brokers have ended the transaction/);
  });

  it('does not start with a truncated changelog', async () => {
    await using fixture = await createFixture();
    await fixture.send('b');
    await fixture.countTo(1);
    await fixture.countTo(2);
    const { admin } = fixture.kafka;
    await admin.configs.alter({ type: 'topic', name: CHANGELOG, set: { 'cleanup.policy': 'delete' } });
    await admin.topics.deleteRecords({ topic: CHANGELOG, partition: 0, before: 1 });
    fixture.loseState();
    await assert.rejects(fixture.countTo(3), {
      code: 'DATA_LOST',
      message: /counts-changelog-0 is incomplete/,
    });
  });

  it('does not start without its changelog', async () => {
    await using fixture = await createFixture();
    await fixture.countTo(1);
    await fixture.kafka.admin.topics.delete(CHANGELOG);
    await assert.rejects(fixture.countTo(2), { code: 'DATA_LOST', message: /was deleted/ });
  });

  it('does not continue from the offsets of its group without any internal topic', async () => {
    await using fixture = await createFixture();
    await fixture.countTo(1);
    const { topics } = fixture.kafka.admin;
    for (const { name } of await topics.list()) if (name.startsWith('_streams.')) await topics.delete(name);
    await assert.rejects(fixture.countTo(2), { code: 'DATA_LOST' });
  });

  it('stops if input was deleted before it was processed', async () => {
    await using fixture = await createFixture();
    await fixture.countTo(1);
    await fixture.send('a', 'a');
    await fixture.kafka.admin.topics.deleteRecords({ topic: 'clicks', partition: 0, before: 2 });
    const { app } = fixture.createCounter();
    await assert.rejects(
      app.start().then(() => app.stopped),
      { code: 'DATA_LOST', message: /offset 1 of clicks-0/ },
    );
  });

  it('rejects a store that has changed its kind, and accepts a new store', async () => {
    await using fixture = await createFixture();
    await fixture.countTo(1);
    const changed = fixture.create();
    changed.stream(clicks).groupByKey().window({ size: 10, grace: 0 }).count({ name: 'counts' });
    await assert.rejects(changed.start(), { code: 'INCOMPATIBLE_CHANGE', message: /The store counts holds/ });
    const extended = fixture.create();
    const grouped = extended.stream(clicks).groupByKey();
    const [added, counts] = [grouped.count({ name: 'added' }), grouped.count({ name: 'counts' })];
    await extended.start();
    await fixture.send('a');
    await waitUntil(async () => (await counts.get('a')) === 2);
    assert.equal(await added.get('a'), 1);
  });

  it('rejects missing and unequally partitioned inputs', async () => {
    await using fixture = await createFixture();
    const [missing, joined] = [fixture.create(), fixture.create()];
    missing.stream({ ...clicks, name: 'missing' });
    await assert.rejects(missing.start(), { code: 'INVALID_TOPICS', message: /topic missing/ });
    joined.stream(clicks).join(joined.table(users), (_, name) => name);
    await assert.rejects(joined.start(), {
      code: 'INVALID_TOPICS',
      message: /clicks has 1, and users has 3/,
    });
  });

  it('waits for the topic of a cdcTable(), and can be closed meanwhile', async () => {
    await using fixture = await createFixture();
    const apps = [fixture.create(), fixture.create({ id: 'closed' })];
    for (const app of apps) app.cdcTable('db.public.users', { key: (row: { id: number }) => row.id });
    const started = apps[0]!.start();
    const rejected = assert.rejects(apps[1]!.start(), { code: 'INVALID_STATE' });
    await waitUntil(() => apps.every(({ status }) => status.state === 'stalled'));
    assert.match(JSON.stringify(apps[0]!.status), /db\.public\.users/);
    await Promise.all([apps[1]!.close(), rejected]);
    await fixture.broker.createTopic('db.public.users', 1);
    await started;
    assert.equal(apps[0]!.status.state, 'running');
  });

  it('does not start a cdcTable() whose rows retention has deleted, unless the gap is accepted', async () => {
    await using fixture = await createFixture();
    const { kafka, producer } = fixture;
    for (const name of ['whole', 'expired'])
      await kafka.admin.topics.create({
        topic: name,
        partitions: 1,
        configs: { 'retention.ms': 86_400_000 },
      });
    await producer.send('expired', { value: '{}' });
    await kafka.admin.topics.deleteRecords({ topic: 'expired', partition: 0, before: 1 });
    const gaps: unknown[] = [];
    const logger = createLogger(
      (_, { event, store }) => event === 'streams.store_has_gap' && gaps.push(store),
    );
    const start = (acceptGaps: string[]) => {
      const app = fixture.create({ logger, acceptGaps });
      for (const name of ['whole', 'expired']) app.cdcTable(name, { key: (row: { id: number }) => row.id });
      return app.start();
    };
    await assert.rejects(start([]), { code: 'DATA_LOST', message: /table expired .* whole\.table\.topics/ });
    await start(['expired']);
    assert.deepEqual(gaps, ['expired']);
  });

  it('commits the records before a failed one, and then stops', async () => {
    await using fixture = await createFixture();
    await fixture.send('a');
    await fixture.producer.send('clicks', { key: 'a', value: '{' });
    const { app } = fixture.createCounter();
    await assert.rejects(
      app.start().then(() => app.stopped),
      { code: 'RECORD_FAILED', message: /offset 1 of clicks-0/ },
    );
    assert.equal((await fixture.kafka.admin.groups.committed('shop'))[0]?.offset, 1);
  });

  it('fails a record whose timestamp is in microseconds', async () => {
    await using fixture = await createFixture();
    await fixture.send('a');
    const app = fixture.create();
    app.stream(clicks, { timestamp: (_value, _key, timestamp) => 1000 * timestamp });
    await assert.rejects(
      app.start().then(() => app.stopped),
      /`maxTimestampLead`/,
    );
  });

  it('does not let a timestamp in the future make other records late', async () => {
    await using fixture = await createFixture();
    await fixture.producer.send(clicks, { key: 'a', value: 1, timestamp: Date.now() + 3_000_000 });
    await fixture.send('b');
    const app = fixture.create();
    const counts = app
      .stream(clicks)
      .groupByKey()
      .window({ size: 60_000, grace: 600_000 })
      .count({ name: 'counts' });
    await app.start();
    await waitUntil(async () => (await counts.get('b')).length > 0 || app.status.counters.late > 0);
    assert.equal(app.status.counters.late, 0);
  });

  it('applies the failure policy to a record that its output topic would reject', async () => {
    await using fixture = await createFixture();
    const configs = {
      'cleanup.policy': 'compact',
      'max.message.bytes': 500,
      'message.timestamp.before.max.ms': 3_600_000,
    };
    await fixture.kafka.admin.topics.create({ topic: 'out', partitions: 1, configs });
    await fixture.producer.send(clicks, { key: 'old', value: 1, timestamp: 1 });
    await fixture.send('none', 'k'.repeat(500), 'valid');
    const app = fixture.create({ onFailure: 'skip' });
    app
      .stream(clicks)
      .selectKey((_, key) => (key === 'none' ? null : key))
      .to(topic('out', { key: nullable(string()), value: json<number>() }));
    await app.start();
    for await (const { key } of fixture.kafka.consumer({
      assign: [{ topic: 'out', partition: 0 }],
      from: 'earliest',
    })) {
      assert.equal(Buffer.from(key!).toString(), 'valid');
      break;
    }
    assert.equal(app.status.counters.failed, 3);
  });

  it('rejects a `maxRecordBytes` that its changelog does not accept', async () => {
    await using fixture = await createFixture();
    await fixture.countTo(1);
    await assert.rejects(
      fixture.createCounter({ maxRecordBytes: 2_000_000 }).app.start(),
      /max\.message\.bytes=/,
    );
  });

  for (const operator of ['mapAsync', 'repartition'])
    it(`rejects the removal of ${operator}() while records wait in it`, async () => {
      await using fixture = await createFixture();
      await fixture.send('a');
      const first = fixture.create();
      const stream = first.stream(clicks);
      if (operator === 'mapAsync') stream.mapAsync(never, { name: 'queue' });
      else stream.repartition({ name: 'queue' }).peek(() => assert.fail());
      first.start().catch(() => {});
      if (operator === 'repartition') await first.stopped.catch(() => {});
      await fixture.reachOffset(1);
      await first.close();
      const second = fixture.create();
      second.stream(clicks);
      await assert.rejects(second.start(), {
        code: 'INCOMPATIBLE_CHANGE',
        message: /queue.*run the previous topology/,
      });
    });

  it('stops if an old instance hands over a task whose records wait in a removed mapAsync()', async () => {
    await using fixture = await createFixture();
    const old = fixture.create();
    old.stream(clicks).mapAsync(never, { name: 'queue' });
    await old.start();
    const next = fixture.create();
    next.stream(clicks);
    await next.start();
    await fixture.send('a');
    await fixture.reachOffset(1);
    await old.close();
    await fixture.send('b');
    await assert.rejects(Promise.race([next.stopped, fixture.reachOffset(2)]), {
      code: 'INCOMPATIBLE_CHANGE',
      message: /mapAsync\(\) queue/,
    });
    const seen: string[] = [];
    const previous = fixture.create();
    previous
      .stream(clicks)
      .mapAsync(async (value) => value, { name: 'queue' })
      .peek((_, key) => seen.push(key));
    await previous.start();
    await waitUntil(async () => seen.length === 2);
    assert.deepEqual(seen, ['a', 'b']);
  });

  for (const change of ['expired', 'moved'])
    it(`rejects the removal of mapAsync() with waiting records after the offsets have ${change}`, async () => {
      await using fixture = await createFixture();
      const { groups } = fixture.kafka.admin;
      await fixture.send('a');
      const first = fixture.create();
      first.stream(clicks).mapAsync(never, { name: 'queue' });
      await first.start();
      await fixture.reachOffset(1);
      await first.close();
      await (change === 'expired' ? groups.delete('shop') : groups.seek('shop', 'latest'));
      const second = fixture.create();
      second.stream(clicks);
      await assert.rejects(second.start(), { code: 'INCOMPATIBLE_CHANGE', message: /mapAsync\(\) queue/ });
    });

  it('accepts the removal of an empty mapAsync() while records wait in another one', async () => {
    await using fixture = await createFixture();
    await fixture.send('a');
    const first = fixture.create();
    first.stream(clicks).mapAsync(never, { name: 'kept' }).mapAsync(never, { name: 'removed' });
    await first.start();
    await fixture.reachOffset(1);
    await first.close();
    const second = fixture.create();
    const called = Promise.withResolvers<string>();
    second.stream(clicks).mapAsync(async (_, key) => called.resolve(key), { name: 'kept' });
    await second.start();
    assert.equal(await called.promise, 'a');
  });

  for (const order of ['before', 'after'])
    it(`reports the records in the repartition topic of an instance that started ${order} it`, async () => {
      await using fixture = await createFixture();
      const warnings: string[] = [];
      const remaining = fixture.create({
        logger: createLogger(
          (_, { event, reason }) => event === 'streams.records_abandoned' && warnings.push(reason!),
        ),
      });
      remaining.stream(users);
      const leaving = fixture.create();
      leaving
        .stream(clicks)
        .repartition({ name: 'queue' })
        .peek(() => assert.fail());
      for (const app of order === 'before' ? [leaving, remaining] : [remaining, leaving]) await app.start();
      assert.equal(warnings.length, 0);
      await fixture.send('a');
      await assert.rejects(leaving.stopped, { code: 'RECORD_FAILED' });
      const warning = await waitUntil(() => warnings[0]);
      assert.match(warning, /shop\.queue-repartition/);
    });

  it('reads an added partition from its beginning, although it started at the latest offsets', async () => {
    await using fixture = await createFixture();
    const seen: string[] = [];
    const start = async () => {
      const app = fixture.create({ from: 'latest' });
      app.stream(clicks).peek((_, key) => seen.push(key));
      await app.start();
      return app;
    };
    await fixture.send('old');
    await (await start()).close();
    await fixture.kafka.admin.topics.addPartitions({ topic: 'clicks', total: 2 });
    await fixture.producer.send(clicks, { partition: 1, key: 'added', value: 1 });
    await start();
    await fixture.producer.send(clicks, { partition: 1, key: 'new', value: 1 });
    await waitUntil(async () => seen.includes('new'));
    assert.deepEqual(seen, ['added', 'new']);
  });

  it('does not rewind a repartition topic', async () => {
    await using fixture = await createFixture();
    const countTo = async (key: string) => {
      await fixture.send(key);
      const app = fixture.create();
      const counts = app
        .stream(clicks)
        .groupBy((_, name) => name)
        .count({ name: 'counts' });
      await app.start();
      await waitUntil(async () => (await counts.get(key)) !== undefined);
      const count = await counts.get('a');
      await app.close();
      return count;
    };
    await countTo('a');
    await fixture.kafka.admin.groups.seek('shop', 'earliest', {
      topics: ['_streams.shop.counts-repartition'],
    });
    assert.equal(await countTo('b'), 1);
  });

  it('locates the keys of another instance, and keeps their standby', async () => {
    await using fixture = await createFixture(2);
    const instances = ['first', 'second'].map((endpoint) => fixture.createCounter({ endpoint, standbys: 1 }));
    await Promise.all(instances.map(({ app }) => app.start()));
    await waitUntil(async () =>
      instances.every(({ app }) => app.status.tasks.some(({ state }) => state === 'standby')),
    );
    await fixture.send('a');
    const { endpoint } = await instances[0]!.counts.locate('a');
    const [owner, other] = endpoint === 'first' ? instances : instances.toReversed();
    await owner!.reach(1);
    await assert.rejects(other!.counts.get('a'), {
      code: 'NOT_LOCAL',
      message: new RegExp(`is on ${endpoint}`),
    });
    await waitUntil(async () => other!.app.status.tasks.some(({ entries }) => entries['counts'] === 1));
    const { restored } = other!.app.status.counters;
    await owner!.app.close();
    await waitUntil(async () => (await other!.counts.locate('a')).isLocal);
    assert.equal(await other!.counts.get('a'), 1);
    assert(other!.app.status.counters.restored <= restored + 1);
  });
});
