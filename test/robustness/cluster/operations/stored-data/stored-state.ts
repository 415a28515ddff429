// Each kind of state in the fixtures: how a build writes it, and what all later builds must find.
//
// Invariants:
// - An entry keeps its name, its `onlyIn` and its expected values, because the stored fixtures never change.
//   New state gets a new entry, which is checked only in the fixtures that have it.
// - No check depends on the fixture's age. Schedules are due in the year 2999. Producer ids, transactional
//   ids and the ids of finished or dead jobs always expire, so no check expects them.
import assert from 'node:assert/strict';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { connect, json, type Kafka, minutes, PermanentError, queue, string, topic } from '@moldau/client';
import { SchemaRegistry } from '@moldau/registry';
import { deliverNow, listSchedules, redriveDeadJobs } from '@moldau/scheduler/admin';
import { streams } from '@moldau/streams';
import { until } from '../deployment.ts';
import { checkArchive, writeArchive } from './archive-state.ts';
import { checkCdc, writeCdc } from './cdc-state.ts';
import { checkConnectorFile, checkSinkGap, writeConnectorFile, writeSinkGap } from './connect-state.ts';
import { ADMIN, type FixtureBroker } from './fixture-broker.ts';
import { CALL, callConnect, format, type Isolation, readUntil, send } from './fixture-requests.ts';
import {
  KILLED_ARCHIVE,
  KILLED_EXPORT,
  KILLED_POSTGRES_SINK,
  KILLED_STREAM_APPLICATION,
} from './killed-state.ts';
import { checkMirror, writeMirror } from './mirror-state.ts';
import { checkProject, writeProject } from './project-state.ts';
import { checkSecret, writeSecret } from './secret-state.ts';
import { checkSecureNode, writeSecureNode } from './secure-state.ts';
import type { Storage, StoredState } from './state-steps.ts';

/** The value of a record that a single node has only in its WAL. */
export const LAST_VALUE = 'after the checkpoint';
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
const FIRST_TIMESTAMP = Date.UTC(2020, 0, 1);
const FAR_FUTURE = new Date('2999-01-01T00:00:00Z');
/** Above the limit of UPLOAD_LARGE_BATCHES. */
const LARGE_VALUE = 'large'.repeat(30_000);
const ALICE = { mechanism: 'SCRAM-SHA-512', username: 'alice', password: 'the password of alice' } as const;
const ACL = {
  resourceType: 'topic',
  resourceName: 'rec',
  pattern: 'prefixed',
  principal: 'User:alice',
  host: '*',
  operation: 'describe',
  permission: 'allow',
} as const;
const SCHEMAS = [
  { schemaType: 'AVRO', schema: '{"type":"record","name":"A","fields":[{"name":"id","type":"long"}]}' },
  { schemaType: 'JSON', schema: '{"type":"object"}' },
  { schemaType: 'PROTOBUF', schema: 'syntax = "proto3";\n\nmessage P {\n  int64 id = 1;\n}\n' },
] as const;
const EXPORT_SINK = {
  'connector.class': 'files',
  topics: 'clicks',
  directory: 'export',
  'flush.size': '1',
};
const WEBHOOK_SINK = {
  'connector.class': 'webhook',
  topics: 'empty',
  'http.url': 'http://127.0.0.1:1/',
  'http.headers.authorization': 'Bearer secret',
};
const SOURCE_OFFSETS = { offsets: [{ partition: { filename: 'app.log' }, offset: { position: 42 } }] };

export const STORED_STATE: Readonly<Record<string, StoredState>> = {
  records: {
    async write({ kafka }) {
      const configs = { 'index.interval.bytes': '1' };
      await kafka.admin.topics.create({ topic: 'records', partitions: 1, configs });
      await send(kafka, 'records', 'deleted');
      for (const [index, compression] of CODECS.entries()) {
        await using producer = kafka.producer({ compression });
        const record = { key: compression, value: compression.repeat(50), headers: { index: String(index) } };
        await producer.send('records', { ...record, timestamp: FIRST_TIMESTAMP + index });
      }
      await kafka.admin.topics.deleteRecords({ topic: 'records', partition: 0, before: 1 });
    },
    writeLast: ({ kafka }) => send(kafka, 'records', LAST_VALUE),
    async check({ kafka }) {
      await send(kafka, 'records', 'new');
      const records = await readUntil(kafka, 'records', 'new');
      assert.deepEqual(records.map(format), [
        ...CODECS.map((codec, index) => `${index + 1} ${codec}=${codec.repeat(50)}`),
        `6 ${LAST_VALUE}`,
        '7 new',
      ]);
      assert.deepEqual(
        records.slice(0, CODECS.length).map(({ timestamp, header }) => [timestamp, header]),
        CODECS.map((_, index) => [FIRST_TIMESTAMP + index, String(index)]),
      );
      const found = await kafka.admin.offsets.list({
        topic: 'records',
        partition: 0,
        at: { time: FIRST_TIMESTAMP + 2 },
      });
      assert.equal(found?.offset, 3);
    },
  },

  'records in objects': {
    onlyIn: ['cluster'],
    write: ({ kafka }) => send(kafka, 'large', LARGE_VALUE),
    writeLast: ({ kafka }) => send(kafka, 'large', LARGE_VALUE),
    async check({ kafka }) {
      await send(kafka, 'large', LARGE_VALUE, 'new');
      const values = (await readUntil(kafka, 'large', 'new')).map(({ value }) => value);
      assert.deepEqual(values, [LARGE_VALUE, LARGE_VALUE, LARGE_VALUE, 'new']);
    },
  },

  'compacted records': {
    async write({ kafka }) {
      const configs = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1' };
      await kafka.admin.topics.create({ topic: 'compacted', partitions: 1, configs });
      await using producer = kafka.producer();
      const records = [
        ['a', 'replaced'],
        ['b', 'deleted'],
        ['b', null],
        ['a', 'kept'],
      ] as const;
      await producer.sendMany(
        'compacted',
        records.map(([key, value]) => ({ key, value, timestamp: FIRST_TIMESTAMP })),
      );
      // A later timestamp rolls the segment. The active one is never compacted.
      await producer.send('compacted', { key: 'c', value: 'active' });
      await untilCompacted(kafka);
    },
    async check({ kafka }, storage) {
      // A backup keeps the batches that it had copied before the compaction, so the restored node repeats it.
      if (storage === 'backup') await untilCompacted(kafka);
      await using producer = kafka.producer();
      await producer.send('compacted', { key: 'd', value: 'new' });
      const records = await readUntil(kafka, 'compacted', 'new');
      assert.deepEqual(records.map(format), ['2 b=null', '3 a=kept', '4 c=active', '5 d=new']);
    },
  },

  transactions: {
    write: ({ kafka }) => commitAndAbort(kafka, 'first'),
    async writeLast({ kafka }) {
      await commitAndAbort(kafka, 'last');
      const producer = kafka.producer({ transactionalId: 'open', transactionTimeout: minutes(15) });
      await new Promise((resolve, reject) => {
        const stayOpen = producer.transaction(async (tx) => {
          resolve(await tx.send('transactions', { value: 'open' }));
          await new Promise(() => {});
        });
        stayOpen.catch(reject);
      });
    },
    async check({ kafka }) {
      // This aborts the open transaction, unless its timeout has already done so.
      await using producer = kafka.producer({ transactionalId: 'open' });
      await producer.transaction((tx) => tx.send('transactions', { value: 'new' }));
      const read = async (isolation: Isolation) =>
        (await readUntil(kafka, 'transactions', 'new', isolation)).map(({ value }) => value);
      assert.deepEqual(await read('read_committed'), ['first committed', 'last committed', 'new']);
      const all = ['first committed', 'first aborted', 'last committed', 'last aborted', 'open', 'new'];
      assert.deepEqual(await read('read_uncommitted'), all);
    },
  },

  'a deleted topic': {
    onlyIn: ['directory', 'cluster'],
    async write({ kafka }) {
      await send(kafka, 'deleted', 'old');
      await kafka.admin.topics.delete('deleted');
    },
    async check({ kafka }) {
      await kafka.admin.topics.undelete('deleted');
      await send(kafka, 'deleted', 'new');
      assert.deepEqual((await readUntil(kafka, 'deleted', 'new')).map(format), ['0 old', '1 new']);
    },
  },

  'configs, quotas and ACLs': {
    async write({ kafka: { admin } }) {
      await admin.topics.create({ topic: 'configured', partitions: 2, configs: { 'segment.ms': '1234567' } });
      await admin.acls.create(ACL);
    },
    async writeLast({ kafka: { admin } }) {
      await admin.configs.alter({ type: 'topic', name: 'configured', set: { 'retention.bytes': '7654321' } });
      await admin.quotas.alter({ entity: { user: 'bob' }, set: { producer_byte_rate: 1000 } });
    },
    async check({ kafka: { admin } }) {
      const configs = await admin.configs.describe({ type: 'topic', name: 'configured' });
      assert.equal(configs.get('segment.ms')?.value, '1234567');
      assert.equal(configs.get('retention.bytes')?.value, '7654321');
      assert.equal((await admin.topics.describe('configured')).partitions.length, 2);
      assert.deepEqual((await admin.quotas.describe({ user: 'bob' }))[0]?.values, {
        producer_byte_rate: 1000,
      });
      assert.deepEqual(await admin.acls.list({ principal: ACL.principal }), [ACL]);
    },
  },

  'users and tokens': {
    async write({ kafka, saslAddress, files }) {
      const { username, password, mechanism } = ALICE;
      await kafka.admin.users.set({ user: username, password, mechanism });
      await using alice = connect({ brokers: [saslAddress], sasl: ALICE });
      const { tokenId, hmac } = await alice.admin.tokens.create();
      writeFileSync(join(files, 'token'), `${tokenId} ${Buffer.from(hmac).toString('base64')}`);
    },
    async check({ saslAddress, files }) {
      const [username = '', password = ''] = readFileSync(join(files, 'token'), 'utf8').split(' ');
      for (const sasl of [ALICE, { ...ALICE, username, password, delegationToken: true }]) {
        await using alice = connect({ brokers: [saslAddress], sasl });
        const names = (await alice.admin.topics.list()).map(({ name }) => name);
        assert.deepEqual(names, ['records']);
      }
    },
  },

  'consumer groups': {
    async write({ kafka }) {
      await send(kafka, 'consumed', 'first', 'second', 'third');
      assert.deepEqual(await consumeOneInEachGroup(kafka), ['first', 'first']);
    },
    async writeLast({ kafka }) {
      assert.deepEqual(await consumeOneInEachGroup(kafka), ['second', 'second']);
    },
    async check({ kafka }) {
      assert.deepEqual(await consumeOneInEachGroup(kafka), ['third', 'third']);
    },
  },

  'a share group': {
    async write({ kafka }) {
      const set = { 'share.auto.offset.reset': 'earliest' };
      await kafka.admin.configs.alter({ type: 'group', name: 'share', set });
      await send(kafka, 'shared', 'accept', 'release', 'accept', 'reject');
      await using consumer = kafka.shareConsumer({ group: 'share', topics: [textTopic('shared')] });
      for await (const record of consumer) {
        record[record.value as 'accept' | 'release' | 'reject']();
        if (record.value === 'reject') break;
      }
    },
    async check({ kafka }) {
      await send(kafka, 'shared', 'new');
      const offsets = [];
      await using consumer = kafka.shareConsumer({ group: 'share', topics: [textTopic('shared')] });
      for await (const { offset } of consumer) if (offsets.push(offset) === 2) break;
      assert.deepEqual(new Set(offsets), new Set([1, 4]));
    },
  },

  'scheduled records': {
    async write({ kafka }) {
      await kafka.admin.topics.create({ topic: 'reminders', partitions: 1 });
      await using producer = kafka.producer();
      await producer.send('reminders', { value: 'delivered', delay: 1 });
      for (const value of ['pending', 'canceled'])
        await producer.send('reminders', { key: 'ada', value, deliverAt: FAR_FUTURE, scheduleId: value });
      await producer.cancelSchedule('reminders', 'canceled');
      await readUntil(kafka, 'reminders', 'delivered');
    },
    async check({ kafka }) {
      const pending = (await listSchedules(kafka, 'reminders', 10, CALL)).map(({ id, dueMs }) => [id, dueMs]);
      assert.deepEqual(pending, [['pending', FAR_FUTURE.getTime()]]);
      await deliverNow(kafka, 'reminders', 'pending', CALL);
      const records = (await readUntil(kafka, 'reminders', 'pending')).map(({ key, value }) => [key, value]);
      assert.deepEqual(records, [
        [null, 'delivered'],
        ['ada', 'pending'],
      ]);
    },
  },

  'a queue': {
    async write({ kafka }) {
      const jobs = queue<string>(kafka, 'jobs');
      for (const id of ['completed', 'dead']) await jobs.add(id, { id });
      const worker = jobs.work(({ value }) => {
        // The dead letter has the stack trace, which would contain this machine's paths.
        if (value === 'dead') throw Object.assign(new PermanentError('invalid'), { stack: 'invalid' });
      });
      await jobs.wait('completed');
      await assert.rejects(jobs.wait('dead'));
      await worker.close();
      await jobs.add('waiting', { id: 'waiting', priority: 'high' });
      await jobs.add('delayed', { id: 'delayed', deliverAt: FAR_FUTURE });
      // Its occurrences become due, so it has a queue without workers.
      await queue<string>(kafka, 'reports').repeat('yearly', { cron: '0 0 1 1 *' }, 'report');
    },
    async check({ kafka }) {
      const jobs = queue<string>(kafka, 'jobs');
      assert.equal((await jobs.get('delayed'))?.dueAt, FAR_FUTURE.getTime());
      assert.deepEqual(await jobs.add('duplicate', { id: 'waiting' }), { isDuplicate: true });
      await redriveDeadJobs(kafka, 'jobs', [], CALL);
      const values: string[] = [];
      const worker = jobs.work(({ value }) => void values.push(value));
      await until('two jobs have run', () => values.length >= 2);
      await worker.close();
      assert.deepEqual(values.toSorted(), ['dead', 'waiting']);
      const [yearly] = await queue(kafka, 'reports').repeats();
      assert.deepEqual([yearly?.name, yearly?.rule.cron], ['yearly', '0 0 1 1 *']);
    },
  },

  schemas: {
    async write({ httpUrl }) {
      const registry = await openRegistry(httpUrl);
      for (const schema of SCHEMAS) await registry.register(schema.schemaType, schema);
      await registry.setConfig('AVRO', { compatibilityLevel: 'NONE' });
    },
    async check({ httpUrl }) {
      const registry = await openRegistry(httpUrl);
      for (const [index, { schemaType, schema }] of SCHEMAS.entries()) {
        const stored = await registry.getVersion(schemaType, 1);
        assert.deepEqual([stored.id, stored.schema], [index + 1, schema]);
      }
      // Only the stored compatibility level admits this schema.
      assert((await registry.register('AVRO', { schema: '"string"' })).id > SCHEMAS.length);
    },
  },

  'a stream application': {
    async write(broker) {
      await broker.kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
      assert.deepEqual(await addOrder(broker, 30), { totals: [30], first: new Date(30) });
      // A version that lost the store and the offsets could otherwise compute the same result again.
      await broker.kafka.admin.topics.deleteRecords({ topic: 'orders', partition: 0, before: 1 });
    },
    async check(broker) {
      assert.deepEqual(await addOrder(broker, 12), { totals: [30, 12], first: new Date(30) });
    },
  },

  connectors: {
    async write(broker) {
      await broker.kafka.admin.topics.create({ topic: 'empty', partitions: 1 });
      await send(broker.kafka, 'clicks', '{"page":"old"}');
      await callConnect(broker, 'PUT', '/export/config', EXPORT_SINK);
      await callConnect(broker, 'PUT', '/webhook/config', WEBHOOK_SINK);
      // A running source would store the path of its file.
      const config = { 'connector.class': 'tail', file: 'app.log', topic: 'lines' };
      await callConnect(broker, 'POST', '', { name: 'tail', config, initial_state: 'STOPPED' });
      await callConnect(broker, 'PATCH', '/tail/offsets', SOURCE_OFFSETS);
      await until('the sink has committed', async () => (await readSinkOffset(broker)) === 1);
    },
    async check(broker) {
      await send(broker.kafka, 'clicks', '{"page":"new"}');
      await until('the sink has continued', async () => (await readSinkOffset(broker)) === 2);
      const pages = globSync('export/clicks/**/*.json*', { cwd: broker.files })
        .toSorted()
        .map((file) => (JSON.parse(readFileSync(join(broker.files, file), 'utf8')) as { page: string }).page);
      assert.deepEqual(pages, ['old', 'new']);
      assert.partialDeepStrictEqual(await callConnect(broker, 'GET', '/export/config'), EXPORT_SINK);
      assert.deepEqual(await callConnect(broker, 'GET', '/tail/offsets'), SOURCE_OFFSETS);
      // The task starts only if the worker can decrypt its secret.
      await until('the webhook runs', async () => {
        const { tasks } = (await callConnect(broker, 'GET', '/webhook/status')) as {
          tasks: { state: string }[];
        };
        return tasks[0]?.state === 'RUNNING';
      });
    },
  },

  "a connector's secret": { write: writeSecret, check: checkSecret },
  'an archive': { write: writeArchive, check: checkArchive },

  "a sink's gap": { write: writeSinkGap, check: checkSinkGap },
  "a connector's file": {
    onlyIn: ['directory', 'backup'],
    write: writeConnectorFile,
    check: checkConnectorFile,
  },

  'a killed export': KILLED_EXPORT,
  'a killed archive': KILLED_ARCHIVE,
  'a killed PostgreSQL sink': KILLED_POSTGRES_SINK,
  'a killed stream application': KILLED_STREAM_APPLICATION,

  'a mirror': { onlyIn: ['directory', 'cluster'], write: writeMirror, check: checkMirror },

  // These are slow to check, and their formats do not depend on the storage.
  'a CDC source and sink': { onlyIn: ['directory'], write: writeCdc, check: checkCdc },
  'a project': { onlyIn: ['directory'], write: writeProject, check: checkProject },
  'a secure node': { onlyIn: ['directory'], write: writeSecureNode, check: checkSecureNode },
};

/**
 * Runs one step concurrently, for those of the kinds of state that this storage has. An error names the kinds
 * that have failed.
 */
export async function runStep(
  step: Exclude<keyof StoredState, 'onlyIn'>,
  broker: FixtureBroker,
  storage: Storage,
  names: readonly string[],
): Promise<void> {
  const pending = new Set(names.filter((name) => STORED_STATE[name]?.onlyIn?.includes(storage) ?? true));
  const failures: string[] = [];
  for (const name of pending) {
    assert(name in STORED_STATE, `A fixture has "${name}", but STORED_STATE has no such entry.`);
    void Promise.resolve(STORED_STATE[name]![step]?.(broker, storage))
      .catch((cause: unknown) => failures.push(`${step}() of "${name}" has failed: ${inspect(cause)}`))
      .then(() => pending.delete(name));
  }
  // A consumer would wait forever for a missing record.
  await until(
    'the step has ended',
    () => pending.size === 0,
    () => pending.size,
  ).catch(() => {
    failures.push(`${step}() has not ended for: ${[...pending].join('; ')}`);
  });
  // The causes within an AggregateError are nested too deeply to be printed.
  if (failures.length > 0) throw new Error(failures.join('\n'));
}

function textTopic(name: string) {
  return topic(name, { value: string() });
}

async function untilCompacted(kafka: Kafka): Promise<void> {
  await until(
    'the topic is compacted',
    async () => (await readUntil(kafka, 'compacted', 'kept')).length === 2,
  );
}

async function commitAndAbort(kafka: Kafka, name: string): Promise<void> {
  await using producer = kafka.producer({ transactionalId: name });
  await producer.transaction((tx) => tx.send('transactions', { value: `${name} committed` }));
  const aborted = producer.transaction(async (tx) => {
    await tx.send('transactions', { value: `${name} aborted` });
    throw new Error('abort');
  });
  await assert.rejects(aborted, { message: 'abort' });
}

/** Consumes and commits one record in a group of each protocol. Resolves to the values. */
async function consumeOneInEachGroup(kafka: Kafka): Promise<string[]> {
  const values = [];
  for (const protocol of ['classic', 'consumer'] as const) {
    const topics = [textTopic('consumed')];
    await using consumer = kafka.consumer({
      group: protocol,
      protocol,
      topics,
      from: 'earliest',
      autoCommit: false,
    });
    for await (const { value, offset } of consumer) {
      values.push(value);
      await consumer.commit([{ topic: 'consumed', partition: 0, offset: offset + 1 }]);
      break;
    }
  }
  return values;
}

/** Waits for the registry to load, because its client does not retry. */
async function openRegistry(httpUrl: string): Promise<SchemaRegistry> {
  const url = `${httpUrl}/schema-registry`;
  const registry = new SchemaRegistry({ url, auth: ADMIN, requestTimeout: CALL.timeout });
  await until('the registry responds', () => registry.listSubjects().then(Array.isArray, () => false));
  return registry;
}

/** Runs the application until it has added the order to its store. Resolves to the stored value. */
async function addOrder({ kafka, files }: FixtureBroker, total: number): Promise<unknown> {
  const orders = topic('orders', { key: string(), value: json<number>() });
  await using producer = kafka.producer();
  await producer.send(orders, { key: 'ada', value: total });
  await using app = streams(kafka, { id: 'shop', stateDirectory: join(files, 'streams') });
  const customers = app
    .stream(orders)
    .groupByKey()
    .aggregate({
      name: 'customers',
      initial: (): { totals: number[]; first?: Date } => ({ totals: [] }),
      add: ({ totals, first }, value) => ({ totals: [...totals, value], first: first ?? new Date(value) }),
    });
  await app.start();
  await until('the order is stored', async () => (await customers.get('ada'))?.totals.at(-1) === total);
  return await customers.get('ada');
}

async function readSinkOffset({ kafka }: FixtureBroker): Promise<number | undefined> {
  return (await kafka.admin.groups.committed('connect-export'))[0]?.offset;
}
