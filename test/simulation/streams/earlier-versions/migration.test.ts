// Tier: slow, because it migrates an application with 22 internal topics many times.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { json, type Kafka, string, topic } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { recordsOf, StateReader } from '@moldau/client/service';
import { overrideLimits } from '@moldau/primitives';
import { Application, loadMigration, StateDatabase } from '@moldau/streams/test-support';
import { loadAdminModules } from '../../admin-modules.ts';
import { useSynchronousCrypto } from '../../synchronous-crypto.ts';
import { MINUTE, SECOND, simulate, type World } from '../../world.ts';
import { loadRecording, readRecording, type Recording, sendInputs } from './recording.ts';
import {
  computeShop,
  computeVisits,
  defineShop,
  defineVisits,
  isOfSteps,
  listClosingInputs,
  listInputs,
  STEPS,
} from './shop.ts';

await Promise.all([loadAdminModules(), loadMigration()]);

const SERDES = { json, string, topic };
const KILLED = readRecording('51f6fa967');
const OLDEST = readRecording('b8238f894');
const CONTINUED = readRecording('b8238f894-51f6fa967');
const EARLIER_METADATA = 'shop.streams.internal';
const END_TXN = 26;

test('continues a killed application, also if three instances start at once', () =>
  simulate({ brokers: 2 }, async (world) => {
    const kafka = await load(world, KILLED);
    const instances = [0, 1, 2].map(() => create(world, KILLED));
    await world.within(20 * SECOND, Promise.all(instances.map(({ app }) => app.start())));
    await expectResults(world, kafka, KILLED);
    assert.equal(
      instances.flatMap(({ events }) => events).filter((each) => each === 'streams.migrated').length,
      1,
    );
    assert.deepEqual(await listEarlierTopics(kafka), [EARLIER_METADATA]);
    // The same code has the same stores, kinds and topics as before.
    const [migrated, own] = (await readValues(kafka, '_streams.shop.metadata')).map(
      (text) => JSON.parse(text) as object,
    );
    assert.deepEqual({ ...own, mermaid: '', revision: 1 }, migrated);
  }));

for (const [name, recording] of Object.entries({ b8238f894: OLDEST, 'b8238f894 and 51f6fa967': CONTINUED }))
  test(`converts the array keys that ${name} has stored as text`, () =>
    simulate({}, async (world) => {
      const kafka = await load(world, recording);
      await create(world, recording).app.start();
      await expectResults(world, kafka, recording);
    }));

test('continues after its offsets have expired, and after a reset starts as a new application', () =>
  simulate({}, async (world) => {
    const kafka = await load(world, CONTINUED);
    await kafka.admin.groups.delete('shop');
    const { app } = create(world, CONTINUED);
    await app.start();
    await expectResults(world, kafka, CONTINUED);
    await app.close();
    const names = (await kafka.admin.topics.list()).map(({ name }) => name);
    (await kafka.admin.topics.delete(names.filter((name) => name.startsWith('_streams.')))).orThrow();
    await kafka.admin.groups.delete('shop');
    await create(world, CONTINUED).app.start();
    await world.sleep(10 * SECOND);
    assert.equal((await readResults(kafka)).length, 2 * computeVisits().length);
  }));

for (const isCommitted of [false, true])
  test(`loses nothing if an instance is killed ${isCommitted ? 'after' : 'before'} each of its commits`, async () => {
    using _ = overrideLimits(({ name, usual }) =>
      name === 'migrations.streams-transaction-bytes' ? 4000 : usual,
    );
    await simulate({}, async (world) => {
      const kafka = await load(world, KILLED);
      let kills = 0;
      for (; (await readValues(kafka, '_streams.shop.metadata').catch(() => [])).length === 0; kills++) {
        assert(kills < 200, 'the migration does not advance');
        const killed = Promise.withResolvers<void>();
        let commits = 0;
        const { app, process } = create(world, KILLED, (apiKey) => {
          if (apiKey === END_TXN) commits++;
          // The first request after a commit ends the process. Else it commits once, so that it advances.
          if (isCommitted ? commits > 0 && apiKey !== END_TXN : commits === 2) killed.resolve();
          return commits === 2 ? SECOND : 0;
        });
        await world.within(MINUTE, Promise.race([app.start(), killed.promise]));
        process.kill();
      }
      assert(kills > 44, `only ${kills} kills`);
      await create(world, KILLED).app.start();
      await expectResults(world, kafka, KILLED);
      assert.deepEqual(await listEarlierTopics(kafka), [EARLIER_METADATA]);
    });
  });

test('takes over from an instance that hangs, which then writes nothing', () =>
  simulate({}, async (world) => {
    const kafka = await load(world, CONTINUED);
    const first = create(world, CONTINUED);
    const started = first.app.start();
    await reachEvents(world, first.events, 3);
    const second = create(world, CONTINUED);
    void second.app.start();
    await reachEvents(world, second.events, 6);
    second.process.pause();
    await world.within(2 * MINUTE, started);
    assert(first.events.includes('streams.migration_paused') && first.events.includes('streams.migrated'));
    second.process.resume();
    await world.within(2 * MINUTE, second.app.start());
    await expectResults(world, kafka, CONTINUED);
  }));

test('waits for the instances of the earlier version, and copies again if one has run meanwhile', () =>
  simulate({}, async (world) => {
    const kafka = await load(world, CONTINUED);
    const producer = kafka.producer();
    const changelog = 'shop.visits-changelog';
    // This entry stands for one that the earlier version deletes, and whose tombstone compaction removes.
    const entries = await readRecords(kafka, changelog);
    const gone = await producer.send(changelog, { partition: 0, key: 'sgone', value: '1 1' });
    const { app, events } = create(world, CONTINUED);
    const started = app.start();
    await reachEvents(world, events, 4);
    const member = kafka.consumer({ group: 'shop', topics: ['results'], autoCommit: false });
    member.start();
    await world.sleep(MINUTE);
    assert.match(app.status.reason!, /instances of an earlier version .* Stop all of them/);
    assert.equal(
      (await readValues(kafka, EARLIER_METADATA)).filter((text) => text.includes('migration')).length,
      0,
    );

    await kafka.admin.topics.deleteRecords({ topic: changelog, partition: 0, before: gone.offset + 1 });
    await producer.sendMany(changelog, entries);
    await producer.send(EARLIER_METADATA, (await readRecords(kafka, EARLIER_METADATA, 1)).at(-1)!);
    await member.close();
    await world.within(MINUTE, started);
    await expectResults(world, kafka, CONTINUED);
  }));

test('leaves the earlier state unchanged if it cannot be migrated', () =>
  simulate({}, async (world) => {
    const kafka = await load(world, CONTINUED);
    const producer = kafka.producer();
    const before = [await listEarlierTopics(kafka), await kafka.admin.groups.committed('shop')];
    const start = () => create(world, CONTINUED).app.start();
    const changelog = 'shop.hits-changelog';
    const header = (await readRecords(kafka, changelog)).at(-1)!;
    await producer.send(changelog, {
      ...header,
      value: header.value!.replace(/"version":\d+/, '"version":0'),
    });
    await assert.rejects(start(), /the store hits .* Run the earlier version until it has recovered/);
    assert.deepEqual([await listEarlierTopics(kafka), await kafka.admin.groups.committed('shop')], before);

    await kafka.admin.topics.delete(changelog);
    await assert.rejects(start(), /DATA_LOST: the internal topic shop.hits-changelog was deleted/);
    const description = (await readRecords(kafka, EARLIER_METADATA)).at(-1)!;
    const value = description.value!.replaceAll('shop.hits-repartition', 'clicks');
    await producer.send(EARLIER_METADATA, { ...description, value });
    await assert.rejects(start(), /another program has written to the topic shop.streams.internal/);
  }));

test('names the permissions for the earlier topics, and needs none to delete them', async () => {
  using _ = useSynchronousCrypto();
  const config = [
    'listeners=SASL_PLAINTEXT://:9092',
    'sasl.enabled.mechanisms=PLAIN',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.' +
      'PlainLoginModule required user_operator="secret" user_shop="secret";',
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:operator',
  ];
  await simulate({ config }, async (world) => {
    const connectAs = (username: string) =>
      world.connect({ sasl: { mechanism: 'PLAIN', username, password: 'secret' } });
    const kafka = connectAs('operator');
    await loadRecording(kafka, CONTINUED);
    const allow = (
      operation: 'all' | 'read' | 'write',
      resourceType: 'topic' | 'group' | 'transactional-id',
      resourceName: string,
    ) =>
      kafka.admin.acls.create({
        principal: 'User:shop',
        permission: 'allow',
        pattern: 'prefixed',
        operation,
        resourceType,
        resourceName,
      });
    for (const name of ['clicks', 'results', '_streams.shop.']) await allow('all', 'topic', name);
    await allow('read', 'group', 'shop');
    await allow('write', 'transactional-id', '_streams.shop.');
    await assert.rejects(
      define(connectAs('shop'), CONTINUED).app.start(),
      /read, write and delete the topics shop\.\*/,
    );

    for (const operation of ['read', 'write'] as const) await allow(operation, 'topic', 'shop.');
    const { app, events } = define(connectAs('shop'), CONTINUED);
    await app.start();
    assert(events.includes('streams.earlier_topics_kept'));
    await expectResults(world, kafka, CONTINUED);
  });
});

async function load(world: World, recording: Recording): Promise<Kafka> {
  const kafka = world.connect();
  await loadRecording(kafka, recording);
  return kafka;
}

/** @param delayOf returns the delay of each request, in ms */
function create(world: World, recording: Recording, delayOf: (apiKey: number) => number = () => 0) {
  const process = world.spawn('instance');
  return { process, ...define(process.connectWithDelays(delayOf), recording) };
}

function define(kafka: Kafka, recording: Recording) {
  const events: string[] = [];
  const logger = createLogger((_level, { event }) => void events.push(event));
  const app = new Application(kafka, { id: 'shop', logger }, () => new StateDatabase());
  if (recording === KILLED) defineShop(app, SERDES);
  else defineVisits(app, SERDES, recording === CONTINUED);
  return { app, events };
}

/** A migration logs one event for each partition that it copies. */
async function reachEvents(world: World, events: readonly string[], count: number): Promise<void> {
  for (let ms = 0; events.length < count; ms++) {
    assert(ms < 10 * SECOND, 'the migration does not advance');
    await world.sleep(1);
  }
}

/** Sends the remaining inputs. Every result must then be in the output exactly once. */
async function expectResults(world: World, kafka: Kafka, recording: Recording): Promise<void> {
  const expected = recording === KILLED ? computeShop() : computeVisits();
  await sendInputs(kafka, [...listInputs(recording.steps, STEPS), ...listClosingInputs()]);
  for (let seconds = 0; seconds < 60 && (await readResults(kafka)).length < expected.length; seconds++)
    await world.sleep(SECOND);
  await world.sleep(SECOND);
  assert.deepEqual(await readResults(kafka), expected.sort());
}

async function readResults(kafka: Kafka): Promise<string[]> {
  return (await readValues(kafka, 'results')).filter(isOfSteps).sort();
}

async function readValues(kafka: Kafka, name: string): Promise<string[]> {
  return (await readRecords(kafka, name)).map(({ value }) => value!);
}

async function readRecords(kafka: Kafka, name: string, partition = 0) {
  const records: { partition: number; key: string | null; value: string | null }[] = [];
  const toText = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString();
  await new StateReader(kafka.cluster, {
    topic: name,
    partitions: [partition],
    signal: kafka.cluster.closed,
    apply(batch) {
      for (const { key, value } of recordsOf(batch))
        records.push({ partition, key: toText(key), value: toText(value) });
    },
  }).readToEnd('last-stable');
  return records;
}

async function listEarlierTopics(kafka: Kafka): Promise<string[]> {
  return (await kafka.admin.topics.list()).flatMap(({ name }) => (name.startsWith('shop.') ? name : []));
}
