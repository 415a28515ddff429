import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deadLetter } from '@moldau/client';
import { startTestConsole, type TestConsole } from '../../../test-support/test-console.ts';
import type { ExactRecord, StoredRecords } from './record-contract.ts';

async function readAll(api: TestConsole, topic: string, partition = 0) {
  const { body } = await api.request<{ records: ExactRecord[] }>(
    'GET',
    `/topics/${topic}/partitions/${partition}/records`,
  );
  return body.records.map(({ key, value, headers = [] }) => ({ key, value, headers }));
}

test('stores bytes, nulls and duplicate headers exactly, and durably', async () => {
  await using api = await startTestConsole({ topics: { orders: {} } });
  const records = [
    {
      key: null,
      value: { base64: 'AP/+' },
      headers: [
        ['a', '1'],
        ['b', null],
        ['a', { base64: '/w==' }],
      ],
    },
    { key: '', value: null, headers: [] },
    { key: '\uFEFF키', value: '\r\n\0', headers: [['', '']] },
  ];
  const { body } = await api.request<StoredRecords>('POST', '/topics/orders/records', { records });
  assert.deepEqual(
    body.records.map(({ offset }) => offset),
    [0, 1, 2],
  );
  await api.broker.restart('power-cut');
  assert.deepEqual(await readAll(api, 'orders'), records);
  for await (const { value } of api.kafka.consumer({
    assign: [{ topic: 'orders', partition: 0, offset: 0 }],
  })) {
    assert.deepEqual([...value!], [0, 255, 254]);
    break;
  }
});

test('sends nothing if a record has already expired, until the retention is raised', async () => {
  await using api = await startTestConsole({ topics: { orders: {} } });
  const records = [{ value: 'new' }, { value: 'old', timestamp: 0 }];
  const { status, body } = await api.request('POST', '/topics/orders/records', { records });
  assert.deepEqual([status, body.code, await readAll(api, 'orders')], [400, 'INVALID_TIMESTAMP', []]);
  assert.match(body.message, /^Record 1 .*retention\.ms=7d of orders.*moldau topics alter orders/);
  await api.kafka.admin.configs.alter({ type: 'topic', name: 'orders', set: { 'retention.ms': -1 } });
  assert.equal((await api.request('POST', '/topics/orders/records', { records })).status, 200);
});

test('keeps the digits of a JSON value', async () => {
  await using api = await startTestConsole({ topics: { orders: {} } });
  const body = '{"records":[{"value":{"id":9223372036854775807}}]}';
  await api.fetch('/api/v1/topics/orders/records', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  });
  assert.equal((await readAll(api, 'orders'))[0]!.value, '{"id":9223372036854775807}');
});

test('sends nothing if one record is invalid, and reports a partial failure', async () => {
  await using api = await startTestConsole({ topics: { orders: { partitions: 2 } } });
  const produce = (second: object) =>
    api.request('POST', '/topics/orders/records', { records: [{ partition: 0, value: 'ok' }, second] });
  for (const invalid of [{}, { value: { base64: '!' } }, { value: '', offset: 1 }])
    assert.equal((await produce(invalid)).status, 400);
  assert.equal((await produce({ value: '', partition: 2 })).status, 404);
  assert.deepEqual(await readAll(api, 'orders'), []);
  const { status, body } = await produce({ partition: 1, value: 'x'.repeat(2_000_000) });
  assert.equal(status, 413);
  assert.match(body.message, /^1 of 2 records were stored\. Record 1 /);
});

test("redrives the client's dead letter, and the original of a dead letter without content", async () => {
  await using api = await startTestConsole({ topics: { orders: { partitions: 2 }, dlq: {}, payroll: {} } });
  const original = { key: 'k', value: 'v', headers: [['trace', 'ab']] };
  await api.request('POST', '/topics/orders/records', { records: [{ ...original, partition: 1 }] });
  await using failing = api.kafka.consumer({ group: 'billing', topics: ['orders'], from: 'earliest' });
  void failing.run({
    handler: () => assert.fail('boom'),
    retry: { attempts: 1 },
    onFailure: deadLetter('dlq'),
  });
  for await (const _ of api.kafka.consumer({ assign: [{ topic: 'dlq', partition: 0, offset: 0 }] })) break;
  await failing.close();
  const headers = {
    '__dlq.errors.topic': 'orders',
    '__dlq.errors.partition': '1',
    '__dlq.errors.offset': '0',
  };
  await api.request('POST', '/topics/dlq/records', {
    records: [{ value: null, headers }, { value: 'plain' }],
  });
  const redrive = async (to: string, ...offsets: number[]) =>
    (
      await api.request('POST', '/topics/dlq/records/redrive', {
        to,
        records: offsets.map((offset) => ({ partition: 0, offset })),
      })
    ).status;

  assert.deepEqual(
    [await redrive('payroll', 0), await redrive('orders', 0, 2), await redrive('orders', 0, 3)],
    [409, 409, 404],
  );
  assert.equal(await redrive('orders', 0, 1), 200);
  assert.deepEqual(await readAll(api, 'orders', 1), [original, original, original]);
});
