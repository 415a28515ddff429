import assert from 'node:assert/strict';
import { it } from 'node:test';

import { resolveConsumerConfig, type CommonConsumerOptions } from './consumer-options.ts';
import { Subscription } from './subscription.ts';

const invalidArgument = { name: 'KafkaError', code: 'INVALID_ARGUMENT' };

void it('rejects sizes and timeouts that do not fit an int32 at construction', () => {
  for (const name of ['minBytes', 'maxWait', 'maxBytes', 'maxBytesPerPartition']) {
    for (const value of [-1, 1.5, Number.NaN, Infinity, 2 ** 31, '5', null]) {
      if (value === null) continue;
      assert.throws(
        () => resolveConsumerConfig({ fetch: { [name]: value } }),
        invalidArgument,
        `${name} ${value}`,
      );
    }
    assert.ok(resolveConsumerConfig({ fetch: { [name]: 2 ** 31 - 1 } }));
  }
  for (const name of ['sessionTimeout', 'rebalanceTimeout']) {
    for (const value of [0, 1.5, Infinity, 2 ** 31]) {
      assert.throws(
        () => resolveConsumerConfig({ group: 'g', [name]: value }),
        invalidArgument,
        `${name} ${value}`,
      );
    }
  }
});

void it('rejects group, instance and topic names that are not non-empty strings', () => {
  for (const options of [{ group: 5 }, { group: '' }, { group: 'g', instanceId: 5 }]) {
    assert.throws(() => resolveConsumerConfig(options as unknown as CommonConsumerOptions), invalidArgument);
  }
  for (const topics of ['orders', [undefined], [5], [''], [{}], 5]) {
    assert.throws(
      () => new Subscription(topics as unknown as string[]),
      invalidArgument,
      JSON.stringify(topics),
    );
  }
});
