import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError, type Producer } from '@moldau/client';
import type { Conversion } from '../runtime/conversion.ts';
import { type SendOptions, sendRecords } from './send-records.ts';

/** The producer fails a record for the topic `slow` at once, and stores any other one a moment later. */
function setUp() {
  const stored: string[] = [];
  const send = async (topic: string): Promise<void> => {
    if (topic === 'slow') throw new KafkaError('TIMED_OUT');
    await new Promise(setImmediate);
  };
  const options: SendOptions = {
    producer: () => ({ send }) as unknown as Producer,
    defaultTopic: 'clicks',
    internalTopics: ['shop-configs'],
    conversion: {} as Conversion,
    deletedTopics: undefined,
    onStored: (topic) => stored.push(topic),
  };
  return { stored, options };
}

test('fails after all records have a result if one times out, and does not reject that record', async () => {
  const { stored, options } = setUp();
  const sending = sendRecords(options, [{ topic: 'slow', value: 1 }, { value: 2 }], () => {});
  await assert.rejects(sending, { code: 'TIMED_OUT' });
  assert.deepEqual(stored, ['clicks']);
});

test("rejects only the record for the worker's own config topic, whatever its name", async () => {
  const { stored, options } = setUp();
  const rejected: unknown[] = [];
  const records = [{ topic: 'shop-configs', value: 1 }, { value: 2 }];
  await sendRecords(options, records, ({ value }) => rejected.push(value));
  assert.deepEqual([rejected, stored], [[1], ['clicks']]);
});
