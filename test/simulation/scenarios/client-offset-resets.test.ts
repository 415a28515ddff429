// Tests that a consumer reports every position that it moves on its own.

import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { test } from 'node:test';
import type { OffsetResetMessage } from '@moldau/client';
import { DAY, MINUTE, SECOND, simulate } from '../world.ts';

const PARTITION = { topic: 'orders', partition: 0 };

const summarize = ({ reason, previousOffset, offset }: OffsetResetMessage): string =>
  `${reason}: ${previousOffset} to ${offset}`;

for (const mode of ['classic', 'consumer', 'assign'] as const) {
  test(`a consumer reports deleted records and a recreated topic, but not a seek or a new partition (${mode})`, () =>
    simulate({}, async (world) => {
      const kafka = world.connect();
      await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
      const resets: string[] = [];
      const consumer = world.connect().consumer({
        group: 'g',
        ...(mode === 'assign' ? { assign: [PARTITION] } : { topics: ['orders'], protocol: mode }),
        onOffsetReset: (reset) => resets.push(summarize(reset)),
      });
      void consumer.run({ handler: () => {} });
      await world.sleep(10 * SECOND);
      assert.deepEqual(resets.splice(0), ['no-committed-offset: undefined to 0']);

      consumer.pause([PARTITION]);
      await world.sleep(SECOND);
      await kafka.producer().sendMany('orders', [{ value: 'a' }, { value: 'b' }]);
      await kafka.admin.topics.empty('orders');
      consumer.resume([PARTITION]);
      await world.sleep(2 * SECOND);
      consumer.seek(PARTITION, 'earliest');
      await world.sleep(2 * SECOND);
      assert.deepEqual(resets.splice(0), ['out-of-range: 0 to 2']);

      await kafka.admin.topics.delete('orders');
      await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
      await world.sleep(15 * SECOND);
      assert.notEqual(resets.length, 0);
      for (const reset of resets.splice(0)) assert.match(reset, /^topic-recreated: \w+ to 0$/);

      await kafka.admin.topics.addPartitions({ topic: 'orders', total: 2 });
      if (mode === 'assign') consumer.assign([PARTITION, { topic: 'orders', partition: 1 }]);
      await world.until(MINUTE, () => resets.length > 0);
      assert.deepEqual(resets, ['no-committed-offset: undefined to 0']);
    }));
}

test('a paused consumer reports the records that retention has deleted, and continues', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
    await kafka.producer().send('orders', { value: 'old' });
    const resets: string[] = [];
    const consumer = world.connect().consumer({
      assign: [{ ...PARTITION, offset: 0 }],
      onOffsetReset: (reset) => resets.push(summarize(reset)),
    });
    consumer.pause([PARTITION]);
    const next = consumer.records().next();
    await world.skip(8 * DAY, 8 * DAY);
    await kafka.producer().send('orders', { value: 'new' });
    consumer.resume([PARTITION]);
    assert.equal((await next).value?.offset, 1);
    assert.deepEqual(resets, ['out-of-range: 0 to 1']);
  }));

test('a consumer without onOffsetReset publishes the reset and emits a warning', (t) =>
  simulate({}, async (world) => {
    const warn = t.mock.method(process, 'emitWarning', () => {});
    const published: string[] = [];
    const onReset = (reset: unknown): void => void published.push(summarize(reset as OffsetResetMessage));
    subscribe('moldau.reset', onReset);
    t.after(() => unsubscribe('moldau.reset', onReset));
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
    await kafka.producer().sendMany('orders', [{ value: 'a' }, { value: 'b' }]);
    await kafka.admin.topics.empty('orders');
    kafka.consumer({ group: 'g', assign: [{ ...PARTITION, offset: 0 }] }).start();
    await world.sleep(2 * SECOND);
    assert.deepEqual(published, ['out-of-range: 0 to 2']);
    assert.match(
      String(warn.mock.calls[0]?.arguments[0]),
      /orders-0 from offset 2, because offsets 0 to 1 were deleted/,
    );
  }));
