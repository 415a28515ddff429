import assert from 'node:assert/strict';
import { test } from 'node:test';

import { resolveProducerConfig, type ProducerOptions } from './producer-options.ts';

const CLIENT = { requestTimeout: 30_000, retryBackoff: { initial: 100, max: 1000 } };

test('defaults to acks=all, idempotence, five in-flight requests and a two-minute delivery timeout', () => {
  const config = resolveProducerConfig({}, CLIENT);
  assert.equal(config.acks, -1);
  assert.equal(config.idempotent, true);
  assert.equal(config.maxInFlight, 5);
  assert.equal(config.linger, 5);
  assert.equal(config.deliveryTimeout, 120_000);
  assert.equal(config.requestTimeout, 30_000);
});

test('disables idempotence for acks other than all, and rejects an explicit conflict', () => {
  assert.equal(resolveProducerConfig({ acks: 1 }, CLIENT).idempotent, false);
  assert.throws(() => resolveProducerConfig({ acks: 1, idempotent: true }, CLIENT), {
    code: 'INVALID_ARGUMENT',
  });
});

test('rejects invalid options and names them', () => {
  const bad: [ProducerOptions, RegExp][] = [
    [{ acks: 2 as never }, /acks is 2/],
    [{ maxInFlight: 6 }, /maxInFlight is 6/],
    [{ linger: -1 }, /linger is -1/],
    [{ bufferMemory: Number.NaN }, /bufferMemory is NaN/],
    [{ compression: 'brotli' as never }, /brotli/],
    [{ partitioner: 'random' as never }, /random/],
    [{ rack: 1 as never }, /rack is 1/],
    [{ rack: 'a', partitioner: () => 0 }, /rack has no effect/],
    [{ batchSize: 1_000_000 / 3 }, /batchSize is 333333.33/],
    [{ maxInFlight: 2.5 }, /maxInFlight is 2.5/],
    [{ compression: { codec: 'gzip', level: 10 } }, /compression.level is 10/],
    [{ compression: { codec: 'gzip', level: 1.5 } }, /compression.level is 1.5/],
    [{ compression: { codec: 'zstd', level: Number.NaN } }, /compression.level is NaN/],
  ];
  for (const [options, message] of bad) {
    assert.throws(() => resolveProducerConfig(options, CLIENT), { code: 'INVALID_ARGUMENT', message });
  }
});

test('caps batchSize at maxRequestSize and bufferMemory', () => {
  assert.equal(resolveProducerConfig({ batchSize: 10_000, maxRequestSize: 5000 }, CLIENT).batchSize, 5000);
  assert.equal(resolveProducerConfig({ batchSize: 10_000, bufferMemory: 3000 }, CLIENT).batchSize, 3000);
});

test('rounds requestTimeout to an int32, accepts Infinity and ignores unsupported levels', () => {
  assert.equal(resolveProducerConfig({ requestTimeout: 10_000 / 3 }, CLIENT).requestTimeout, 3_334);
  assert.equal(resolveProducerConfig({ requestTimeout: Infinity }, CLIENT).requestTimeout, 2 ** 31 - 1);
  assert.equal(resolveProducerConfig({ bufferMemory: Infinity, batchSize: 1_000 }, CLIENT).batchSize, 1_000);
  assert.equal(resolveProducerConfig({ compression: { codec: 'zstd', level: 22 } }, CLIENT).level, 22);
  assert.equal(resolveProducerConfig({ compression: { codec: 'lz4', level: 99 } }, CLIENT).level, undefined);
});
