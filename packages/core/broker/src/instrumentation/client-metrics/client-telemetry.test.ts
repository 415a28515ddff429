import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { errorName } from '@moldau/protocol';
import { codecId, compress } from '@moldau/protocol/compression';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { metricsData, testClientIdentity as client } from '../../../test-support/client-metrics.ts';
import { CountingSemaphore } from '../../../test-support/counting-semaphore.ts';
import { Decompressor } from '../../resources/decompressor.ts';
import { silentLogger } from '../logger.ts';
import { ClientTelemetry, INSTANCE_BYTES, MAX_DECOMPRESSED_PUSH_BYTES } from './client-telemetry.ts';

const MAX_CLIENT_INSTANCES = 1000;

const MAX_BYTES = 1 << 20;

function newTelemetry(decompression = new Decompressor()): ClientTelemetry {
  const subscriptions = [{ metrics: ['*'], intervalMs: 1000, match: new Map() }];
  return new ClientTelemetry({
    maxBytes: 8 * MAX_CLIENT_INSTANCES * INSTANCE_BYTES,
    clock: SimulatedScheduler.fromSeed(1).clock,
    logger: silentLogger(),
    subscriptions: () => subscriptions,
    defaultIntervalMs: 300_000,
    decompression,
  });
}

async function pushCompressed(
  payload: Uint8Array,
  decompression?: Decompressor,
): Promise<{ error: string; values: number }> {
  const telemetry = newTelemetry(decompression);
  const subscription = telemetry.getSubscription(client('a'));
  assert.ok(typeof subscription !== 'number');
  const push = {
    subscriptionId: subscription.subscriptionId,
    terminating: false,
    compressionType: codecId('gzip'),
    metrics: compress('gzip', payload),
  };
  const error = errorName(await telemetry.push(client('a'), push, MAX_BYTES));
  return { error, values: telemetry.metrics.read(0).reduce((sum, { values }) => sum + values.length, 0) };
}

describe('ClientTelemetry', () => {
  it('accepts a push that is large after decompression', async () => {
    const metrics = Array.from({ length: 900 }, (_, i) => ({
      name: `metric-${i}`,
      kind: 'gauge' as const,
      value: i,
      attributes: { long: 'x'.repeat(400) },
    }));
    const bytes = metricsData(...metrics);
    assert.ok(bytes.length > 256 * 1024);
    assert.deepEqual(await pushCompressed(bytes), { error: 'NONE', values: 900 });
  });

  it('acquires a decompression permit for a large push', async () => {
    const semaphore = new CountingSemaphore(1);
    const { error } = await pushCompressed(new Uint8Array(1_000_000), new Decompressor(undefined, semaphore));
    assert.equal(error, 'INVALID_RECORD');
    assert.deepEqual([semaphore.acquired, semaphore.released], [1, 1]);
  });

  it('rejects a decompression bomb', async () => {
    const bomb = new Uint8Array(MAX_DECOMPRESSED_PUSH_BYTES + 1);
    assert.deepEqual(await pushCompressed(bomb), { error: 'INVALID_RECORD', values: 0 });
  });

  it('tracks only the most recently seen clients', () => {
    const telemetry = newTelemetry();
    const isThrottled = (id: string) => typeof telemetry.getSubscription(client(id)) === 'number';
    for (let i = 0; i <= MAX_CLIENT_INSTANCES; i++) assert.equal(isThrottled(`client-${i}`), false);
    assert.equal(isThrottled('client-0'), false, 'an evicted client is not throttled');
    assert.equal(isThrottled(`client-${MAX_CLIENT_INSTANCES}`), true, 'a tracked client is throttled');
  });
});
