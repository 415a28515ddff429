import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { string, topic } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import { streams } from '@moldau/streams';
import { startTestConsole } from '../../../test-support/test-console.ts';
import type { ListPage } from '../list.ts';
import type { Group, TaskWatermark } from './group-contract.ts';
import { toWatermarks } from './watermarks.ts';

const orders = topic('orders', { key: string(), value: string() });
const payments = topic('payments', { key: string(), value: string() });

test('lists the watermark of a running application, and the partition that holds it back', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-watermarks-'));
  await using api = await startTestConsole({ topics: { orders: {}, payments: {} } });
  const producer = api.kafka.producer();
  const time = Date.now() - 60_000;
  await producer.send(payments, { key: 'a', value: '', timestamp: time });
  for (const delay of [500, 1000])
    await producer.send(orders, { key: 'a', value: '', timestamp: time + delay });
  await using app = streams(api.kafka, { id: 'shop', stateDirectory: directory.path });
  app.stream(orders).leftJoinStream(app.stream(payments), () => 0, { name: 'paid', within: 10, grace: 0 });
  await app.start();
  await eventually(async () => {
    const { items } = (await api.request<ListPage<TaskWatermark>>('GET', '/groups/shop/watermarks')).body;
    assert.deepEqual(items, [{ topic: 'orders', partition: 0, watermark: time, heldBy: 'payments-0' }]);
  });
  assert.equal((await api.request<Group>('GET', '/groups/shop')).body.hasWatermarks, true);
});

test('ignores the metadata of other programs', () => {
  const reports = [{ watermark: '1' }, {}].map((report) => JSON.stringify({ progress: { report } }));
  const texts = ['', 'null', '{}', ...reports];
  assert.deepEqual(toWatermarks(texts.map((metadata, partition) => ({ topic: 'a', partition, metadata }))), [
    { topic: 'a', partition: 4, watermark: null, heldBy: null },
  ]);
});
