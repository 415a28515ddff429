// Tier: ci, because it waits for real workers and schedulers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queue } from '@moldau/client';
import { NO_HEADERS } from '@moldau/client/records';
import { DeadLetterDraft } from '@moldau/client/service';
import { NodeClock } from '@moldau/runtime/node';
import { eventually } from '@moldau/runtime/test-support';
import { encodeWithSchema } from '@moldau/schemas/client/record-encoder';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { readEvents } from '../../../test-support/server-events.ts';
import { startTestConsole, type TestCaller } from '../../../test-support/test-console.ts';
import type { Timeline, TimelineEntry } from './timeline-contract.ts';

const HOUR_MS = 3_600_000;
const URL = '/api/v1/timeline?key=123';

async function follow(caller: TestCaller, query = ''): Promise<Timeline> {
  return readToEnd(readEvents(await caller.fetch(`${URL}${query}`)));
}

async function readToEnd(events: ReturnType<typeof readEvents>): Promise<Timeline> {
  for await (const { event, data } of events) {
    if (event === 'end') return data as Timeline;
    assert.equal(event, 'progress', JSON.stringify(data));
  }
  return assert.fail('the timeline has no end');
}

const gapsOf = ({ gaps }: Timeline) => gaps.map(({ topic, reason }) => `${topic} ${reason}`).sort();
const groupsOf = ({ groups }: TimelineEntry) => groups.map(({ name, state }) => `${name} ${state}`).join();
const offsetsOf = ({ entries }: Timeline) => entries.map(({ offset }) => offset);

test('lists the committed records of the period by time, even if timestamps do not ascend', async () => {
  await using api = await startTestConsole({ topics: { events: 1 } });
  const from = Date.now() - HOUR_MS;
  await api.kafka.producer().sendMany('events', [
    { key: '123', value: '', timestamp: from + 11 },
    { key: '123', value: '', timestamp: from - 1 },
    { key: Buffer.from('000000000000007b', 'hex'), value: '', timestamp: from + 10 },
    { key: 'ada', value: '{"orderId":123}', timestamp: from },
    { key: '1234', value: '{"amount":123}', timestamp: from + 1 },
  ]);
  await assert.rejects(
    api.kafka.producer({ transactionalId: 't' }).transaction(async (tx) => {
      await tx.send('events', { key: '123', value: '', timestamp: from });
      throw new Error('abort');
    }),
  );
  const period = `&from=${from}&to=${from + 10}`;
  const timeline = await follow(api, period);
  assert.deepEqual([offsetsOf(timeline), timeline.otherMatches], [[3, 2], 1]);
  assert.deepEqual(offsetsOf(await follow(api, `${period}&fields=all`)), [3, 4, 2]);
  assert.deepEqual(offsetsOf(await follow(api, `${period}&fields=none`)), [2]);
  for (const invalid of ['&from=2&to=1', '&from=', '&form=1'])
    assert.equal((await api.fetch(URL + invalid)).status, 400, invalid);
});

test('shows the changed columns of change events in JSON and Avro', async () => {
  await using api = await startTestConsole({ topics: { json: 1, avro: 1 } });
  const registry = new RegistryClient({ url: api.broker.schemaRegistryUrl });
  const record = (name: string, fields: object) => ({
    type: 'record',
    name,
    fields: Object.entries<unknown>({ ...fields }).map(([field, type]) => ({ name: field, type })),
  });
  const register = async (subject: string, schema: object) => {
    const { id } = await registry.register(subject, { schema: JSON.stringify(schema) });
    const resolved = await registry.resolveId(id);
    return (data: object) => encodeWithSchema(resolved, id, JSON.stringify(data));
  };
  const row = record('Row', { id: 'long', state: 'string', note: 'string' });
  const avroKey = await register('avro-key', record('Key', { id: 'long' }));
  const avroValue = await register(
    'avro-value',
    record('Envelope', { op: 'string', before: ['null', row], after: ['null', 'Row'] }),
  );
  const envelope = (payload: object) => JSON.stringify({ schema: { type: 'struct' }, payload });
  const events = [
    { op: 'c', before: null, after: { id: 123, state: 'new', note: 'long' } },
    { op: 'u', before: null, after: { id: 123, state: 'paid', note: '__debezium_unavailable_value' } },
    { op: 'd', before: { id: 123, state: '', note: '' }, after: null },
    null,
  ];
  for (const [topic, key, value] of [
    ['json', envelope, envelope],
    ['avro', avroKey, avroValue],
  ] as const) {
    await api.kafka.producer().sendMany(
      topic,
      events.map((each) => ({ key: key({ id: 123 }), value: each && value(each) })),
    );
    const { entries, gaps } = await follow(api, `&topics=${topic}`);
    assert.deepEqual(
      entries.map(({ kind, change }) => change?.operation ?? kind),
      ['insert', 'update', 'delete', 'tombstone'],
    );
    assert.deepEqual(entries[1]!.change!.columns, [{ name: 'state', before: '"new"', after: '"paid"' }]);
    assert.deepEqual(gaps, []);
  }
});

test('tells delivered, canceled, replaced and pending schedules apart', async () => {
  await using api = await startTestConsole({ topics: { mails: 1 } });
  await api.kafka.admin.configs.alter({
    type: 'topic',
    name: 'mails',
    set: { 'message.timestamp.type': 'LogAppendTime' },
  });
  const producer = api.kafka.producer();
  await producer.sendMany('mails', [
    { key: '123', value: 'a', delay: HOUR_MS, scheduleId: 'a' },
    { key: '123', value: 'b', delay: HOUR_MS, scheduleId: 'b' },
    { key: '123', value: 'c', delay: HOUR_MS, scheduleId: 'b' },
    { key: '1234', value: 'other', delay: 1 },
    { value: 'd', delay: 1, scheduleId: 'mail-123' },
  ]);
  await producer.cancelSchedule('mails', 'a');
  const states = async (query = '') =>
    (await follow(api, query)).entries.map(
      ({ value, schedule, kind }) => `${value!.text} ${schedule?.state ?? kind}`,
    );
  await eventually(async () =>
    assert.deepEqual(await states(), ['a canceled', 'b replaced', 'c pending', 'd delivered', 'd event']),
  );
  assert.equal((await states('&topics=_schedules')).at(-1), 'd removed');
  assert.deepEqual(await states(`&from=${Date.now() + HOUR_MS / 2}`), ['c pending']);
});

test('follows a job with the id in its value through its retry to its dead letter', async () => {
  await using api = await startTestConsole();
  const jobs = queue<{ orderId: number }>(api.kafka, 'ship');
  await jobs.add({ orderId: 123 }, { id: 'first' });
  assert.partialDeepStrictEqual((await follow(api)).jobs, [{ id: 'first', state: 'waiting' }]);
  void jobs.work((_job, { attempt }) => Promise.reject(new Error(`error ${attempt}`)), {
    retry: { backoff: [10] },
  });
  await eventually(async () => {
    const timeline = await follow(api);
    assert.deepEqual(
      timeline.entries.map((entry) => [
        entry.kind,
        entry.retry?.error ?? entry.origin?.reason,
        entry.schedule?.state ?? groupsOf(entry),
      ]),
      [
        ['job', undefined, 'ship failed'],
        ['retry', 'error 1', 'delivered'],
        ['retry', 'error 1', 'ship failed'],
        ['dead-letter', 'error 2', ''],
      ],
    );
    assert.deepEqual(timeline.jobs, [
      { queue: 'ship', id: 'first', state: 'dead', attempts: 2, error: 'error 2' },
    ]);
  });
});

test('tells waiting and finished jobs apart, and claims nothing about a running job', async () => {
  await using api = await startTestConsole();
  const jobs = queue(api.kafka, 'ship');
  const gate = Promise.withResolvers<void>();
  const stop = new AbortController();
  await jobs.add({ id: 123 });
  const working = jobs.work(() => gate.promise, { signal: stop.signal });
  const expect = (...states: string[]) =>
    eventually(async () =>
      assert.deepEqual(
        (await follow(api)).entries.map(({ groups }) => groups[0]?.state),
        states,
      ),
    );
  await expect('unknown').finally(gate.resolve);
  await expect('passed');
  stop.abort();
  await working;
  await jobs.add({ id: 123 });
  await expect('passed', 'waiting');
});

test('compares committed offsets, and finds dead letters of each format', async () => {
  await using api = await startTestConsole({ topics: { orders: 2, dlq: 1 } });
  const producer = api.kafka.producer();
  const at = { topic: 'orders', partition: 0, offset: 0 };
  await producer.send('orders', { key: '123', value: '', partition: 0 });
  for (const [group, partition, offset] of [
    ['a', 0, 1],
    ['b', 0, 0],
    ['c', 1, 0],
    ['connect-sink', 0, 1],
    ['stream', 0, 1],
  ] as const)
    await api.kafka.admin.groups.alterOffsets(group, [{ ...at, partition, offset }]);
  const key = Buffer.from('123');
  for (const [format, consumer, changes] of [
    ['moldau', 'stream', { key }],
    ['kafka-connect', 'sink', { key }],
    ['share-group', 'share', {}],
    ['share-group', 'other', { offset: 1 }],
  ] as const) {
    const failed = { ...at, key: null, value: null, headers: NO_HEADERS, ...changes };
    await producer.send(
      'dlq',
      new DeadLetterDraft(failed, { format, consumer, reason: 'no', details: {} }).build(),
    );
  }
  const [order, ...letters] = (await follow(api)).entries;
  assert.equal(groupsOf(order!), 'a passed,b waiting,c unknown,connect-sink failed,stream failed');
  assert.deepEqual(
    letters.map(({ origin }) => origin?.consumer),
    ['stream', 'sink', 'share'],
  );
});

test('reports each gap, without naming a topic or group that the user may not describe', async () => {
  const topics = { binary: 1, denied: 1, hidden: 1, many: 1, old: 1, open: 1 };
  await using api = await startTestConsole({ topics, secure: true });
  const { admin } = api.kafka;
  const bob = await api.createUser('bob');
  const producer = api.kafka.producer();
  for (const topic of Object.keys(topics)) {
    await producer.send(topic, { key: '123', value: '', timestamp: Date.now() - HOUR_MS });
    if (topic === 'hidden') continue;
    const operation = topic === 'denied' ? 'describe' : 'read';
    await admin.acls.create({
      resourceType: 'topic',
      resourceName: topic,
      principal: 'User:bob',
      operation,
      permission: 'allow',
    });
  }
  await admin.groups.alterOffsets('hidden-group', [{ topic: 'many', partition: 0, offset: 1 }]);
  await producer.send('binary', { value: Buffer.from([0xff]) });
  await producer.sendMany(
    'many',
    Array.from({ length: 200 }, () => ({ key: '123', value: '' })),
  );
  await api.request('POST', '/topics/old/delete-records', { all: true });
  await api.kafka.producer({ transactionalId: 't' }).transaction(async (tx) => {
    await tx.send('open', { key: '123', value: '', timestamp: Date.now() - HOUR_MS });
    const timeline = await follow(bob);
    assert.deepEqual(gapsOf(timeline), [
      'binary undecodable',
      'denied denied',
      'many limit',
      'old expired',
      'open transaction',
    ]);
    assert.deepEqual([timeline.entries.length, timeline.entries.at(-1)!.offset], [202, 200]);
    assert.doesNotMatch(JSON.stringify(timeline), /hidden/);
  });
});

test('limits concurrent timelines, frees a canceled one, and stops at the time limit', async () => {
  let skippedMs = 0;
  const clock = new (class extends NodeClock {
    override monotonic(): number {
      return super.monotonic() + skippedMs;
    }
  })();
  await using api = await startTestConsole({ topics: { orders: 1 } }, { clock });
  await api.kafka.producer().send('orders', { key: '123', value: '' });
  const running = await Promise.all(Array.from({ length: 4 }, () => api.fetch(URL)));
  assert.equal((await api.fetch(URL)).status, 429);
  for (const { body } of running) await body!.cancel();
  const events = readEvents(await api.fetch(URL));
  assert.deepEqual((await events.next()).value?.data, { topics: 1, scanned: 0, total: 1, found: 0 });
  skippedMs = 45_000;
  assert.deepEqual(gapsOf(await readToEnd(events)), ['orders limit']);
});
