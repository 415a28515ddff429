// Tests that scheduling gives no access that a direct send does not give. The simulation tests the
// deliveries.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { AclEvaluator, fetchAuthorizerPolicy } from '@moldau/client/admin';
import { startBroker } from './start-broker.ts';

const HOUR_MS = 3_600_000;
const DENIED = { code: 'TOPIC_AUTHORIZATION_FAILED' };

test('scheduling needs WRITE on the target, and an ACL on the schedule topic gives nothing', async () => {
  await using broker = await startBroker({ secure: true, topics: { mails: 1, payments: 1 } });
  await using root = connect(broker.connection);
  const sasl = { mechanism: 'SCRAM-SHA-256', username: 'ada', password: 'a long password' } as const;
  await root.admin.users.set({ user: sasl.username, password: sasl.password, mechanism: sasl.mechanism });
  const allow = { principal: 'User:ada', permission: 'allow', resourceType: 'topic' } as const;
  await root.admin.acls.create([
    { ...allow, operation: 'write', resourceName: 'mails' },
    { ...allow, operation: 'all', resourceName: '_', pattern: 'prefixed' },
  ]);
  await root.producer().send('payments', { value: 'salary', delay: HOUR_MS, scheduleId: 'salary' });
  await using ada = connect({ ...broker.connection, sasl });
  const producer = ada.producer();
  const raw = { key: 'id', value: 'stolen', headers: { 'moldau.schedule.delay': '0' } };
  await producer.send('mails', { value: 'allowed', delay: HOUR_MS });
  await assert.rejects(producer.send('payments', { value: 'stolen', delay: 0 }), DENIED);
  await assert.rejects(producer.cancelSchedule('payments', 'salary'), DENIED);
  await assert.rejects(producer.send('_schedules.payments', raw), DENIED);
  await assert.rejects(ada.admin.topics.create({ topic: '_schedules.future' }), DENIED);
  await assert.rejects(producer.send('_schedules._schedules.payments', raw), {
    code: /INVALID_(RECORD|TOPIC)/,
  });
  await assert.rejects(
    root.producer().send('_schedules.__consumer_offsets', raw),
    /is internal|does not exist/,
  );
  const reader = ada.consumer({ assign: [{ topic: '_schedules.mails', partition: 0, offset: 0 }] });
  await assert.rejects(reader[Symbol.asyncIterator]().next(), DENIED);
});

test("the broker validates a schedule against the target's schemas", async () => {
  await using broker = await startBroker({
    topics: { mails: { configs: { 'confluent.value.schema.validation': 'true' } } },
  });
  await using kafka = connect(broker.connection);
  const response = await fetch(`${broker.schemaRegistryUrl}/subjects/mails-value/versions`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ schema: '"string"' }),
  });
  const { id } = (await response.json()) as { id: number };
  const [producer, emptyString] = [kafka.producer(), Uint8Array.of(0, 0, 0, 0, id, 0)];
  await assert.rejects(producer.send('mails', { value: 'no schema', delay: HOUR_MS }), {
    code: 'INVALID_RECORD',
  });
  await producer.send('mails', { value: emptyString, delay: HOUR_MS });
  await broker.clock.advance(HOUR_MS);
  assert.equal(
    (await kafka.admin.offsets.list({ topic: 'mails', partition: 0, at: 'latest' })).offset > 0,
    true,
  );
});

test("wildcard ACLs for groups and transactional ids give no control over another topic's schedules", async () => {
  await using broker = await startBroker({ secure: true, topics: { mails: 1, payments: 1 } });
  await using root = connect(broker.connection);
  const sasl = { mechanism: 'SCRAM-SHA-256', username: 'ada', password: 'a long password' } as const;
  await root.admin.users.set({ user: sasl.username, password: sasl.password, mechanism: sasl.mechanism });
  const allow = { principal: 'User:ada', permission: 'allow', operation: 'all' } as const;
  await root.admin.acls.create([
    { ...allow, resourceType: 'transactional-id', resourceName: '*' },
    { ...allow, resourceType: 'group', resourceName: '*' },
    { ...allow, resourceType: 'topic', resourceName: 'mails' },
  ]);
  for (const topic of ['mails', 'payments']) await root.producer().send(topic, { value: 'a', delay: 1 });
  await broker.clock.advance(HOUR_MS);
  await using ada = connect({ ...broker.connection, sasl });
  for (const transactionalId of [
    'moldau-scheduler.payments',
    'moldau-scheduler.payments/1',
    'moldau-scheduler-admin.payments',
  ])
    await assert.rejects(
      ada.producer({ transactionalId }).transaction(() => {}),
      { code: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED' },
    );
  assert.deepEqual(
    (await ada.admin.transactions.list()).map(({ transactionalId }) => transactionalId),
    ['moldau-scheduler.mails'],
  );
  const commit = async (group: string) =>
    (
      await ada.admin.groups.alterOffsets(group, [{ topic: '_schedules.mails', partition: 0, offset: 0 }])
    ).orThrow();
  await assert.rejects(commit('moldau-scheduler'), { code: 'GROUP_AUTHORIZATION_FAILED' });
  await commit('moldau-schedulers');

  const evaluator = new AclEvaluator(
    await root.admin.acls.list({}),
    await fetchAuthorizerPolicy(root.admin, {}),
  );
  const decisions = evaluator.explain(
    { principal: allow.principal, host: '127.0.0.1' },
    'topic',
    '_schedules.mails',
  );
  assert.ok(decisions.every(({ allowed }) => allowed));
});

test('compression neither hides a large record from the broker nor enlarges a delivery', async () => {
  await using broker = await startBroker({ topics: { mails: 1, _schedules_mails: 1 } });
  await using kafka = connect(broker.connection);
  const producer = kafka.producer({ compression: 'zstd', maxRequestSize: 10_000_000 });
  await producer.send('mails', { value: new Uint8Array(900_000), delay: HOUR_MS });
  const large = new Uint8Array(6_000_000);
  for (const record of [
    { value: null, headers: { padding: large } },
    { value: large, headers: { 'moldau.schedule.error': '' } },
  ])
    await assert.rejects(producer.send('_schedules.mails', { key: 'id', ...record }), {
      code: 'MESSAGE_TOO_LARGE',
    });
  await kafka.admin.configs.alter({ type: 'topic', name: 'mails', set: { 'max.message.bytes': 1000 } });
  await broker.clock.advance(HOUR_MS);
  for await (const { value } of kafka.consumer({ assign: [{ topic: 'mails', partition: 0, offset: 0 }] })) {
    assert.equal(value!.length, 900_000);
    break;
  }
});
