// Tests that each `send()` promise gets its own record's result, in order, even after a batch split.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientError } from '../../errors/kafka-error.ts';
import { ProducerBatch, splitBatch } from './producer-batch.ts';

const PRODUCER = { producerId: 7, producerEpoch: 0 };

function filledBatch(
  records: number,
  timestamp = (index: number) => 100 + index,
): { batch: ProducerBatch; sent: Promise<unknown>[] } {
  const batch = new ProducerBatch('t', 3, new Uint8Array(4096), 0, 1000);
  const sent: Promise<unknown>[] = [];
  for (let index = 0; index < records; index++) {
    batch.append(timestamp(index), null, new Uint8Array(50), undefined);
    sent.push(batch.recordPromise(timestamp(index)));
  }
  batch.closed = true;
  batch.payload = batch.records.bytes.subarray(0, batch.records.end);
  batch.setSequence(PRODUCER, 0, false);
  return { batch, sent };
}

test('resolves each record in order, and flush after them', async () => {
  const { batch, sent } = filledBatch(3);
  const order: string[] = [];
  for (const [index, promise] of sent.entries()) void promise.then(() => order.push(`record ${index}`));
  const flushed = new Promise<void>((resolve) => batch.whenSettled(() => resolve())).then(() =>
    order.push('flush'),
  );
  batch.acknowledge(40, -1);
  assert.deepEqual(await Promise.all(sent), [
    { topic: 't', partition: 3, offset: 40, timestamp: 100 },
    { topic: 't', partition: 3, offset: 41, timestamp: 101 },
    { topic: 't', partition: 3, offset: 42, timestamp: 102 },
  ]);
  await flushed;
  assert.deepEqual(order, ['record 0', 'record 1', 'record 2', 'flush']);
});

test('gives correct offsets to records with equal timestamps or gaps between them', async () => {
  const { batch, sent } = filledBatch(5, (index) => 100 + (index >> 1));
  batch.append(102, null, null, undefined);
  batch.append(102, null, null, undefined);
  sent.push(batch.recordPromise(102));
  batch.acknowledge(40, -1);
  const stored = (await Promise.all(sent)) as { offset: number; timestamp: number }[];
  assert.deepEqual(
    stored.map(({ offset, timestamp }) => [offset, timestamp]),
    [40, 41, 42, 43, 44, 46].map((offset, at) => [offset, [100, 100, 101, 101, 102, 102][at]]),
  );
});

test('can reject records with individual errors', async () => {
  const { batch, sent } = filledBatch(2);
  batch.fail(clientError('INVALID_STATE', 'the batch'), (index) =>
    clientError('INVALID_STATE', `record ${index}`),
  );
  const [first, second] = await Promise.allSettled(sent);
  assert.match(String(first?.status === 'rejected' && first.reason), /record 0/);
  assert.match(String(second?.status === 'rejected' && second.reason), /record 1/);
});

test('settles each record from its own part after a split', async () => {
  const { batch, sent } = filledBatch(4);
  const parts = splitBatch(batch);
  batch.replacedBy(parts);
  const [front, ...rest] = parts;
  const first = front!.count;
  assert.ok(first > 0 && rest.length > 0);
  for (const part of rest) part.fail(clientError('TIMED_OUT', 'too late'));
  front!.acknowledge(10, 555);
  const outcomes = await Promise.allSettled(sent);
  for (const [index, outcome] of outcomes.entries()) {
    if (index < first)
      assert.deepEqual(outcome, {
        status: 'fulfilled',
        value: { topic: 't', partition: 3, offset: 10 + index, timestamp: 555 },
      });
    else assert.match(String(outcome.status === 'rejected' && outcome.reason), /too late/);
  }
});
