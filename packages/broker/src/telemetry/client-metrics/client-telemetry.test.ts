import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { errorName } from '@moldau/protocol';
import { codecId } from '@moldau/protocol/compression/codec.ts';
import { compress } from '@moldau/protocol/compression/compression.ts';
import { SimulatedScheduler } from '@moldau/runtime/simulated/simulated-scheduler.ts';
import { Decompression } from '../../fairness/decompression.ts';
import { CountingPlaces } from '../../testing/counting-places.ts';
import { metricsData } from '../../testing/otlp-message.ts';
import { silentLogger } from '../logger.ts';
import { ClientTelemetry, INSTANCE_BYTES, MAX_DECOMPRESSED_PUSH_BYTES } from './client-telemetry.ts';
import { clientNamed as client } from '../../testing/client-identities.ts';

const MAX_CLIENT_INSTANCES = 1000;

const MAX_BYTES = 1 << 20;

function newTelemetry(decompression = new Decompression()): ClientTelemetry {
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

async function pushed(
  plain: Uint8Array,
  decompression?: Decompression,
): Promise<{ error: string; values: number }> {
  const telemetry = newTelemetry(decompression);
  const task = telemetry.ask(client('a'));
  assert.ok(typeof task !== 'number');
  const push = {
    subscriptionId: task.subscriptionId,
    terminating: false,
    compressionType: codecId('gzip'),
    metrics: compress('gzip', plain),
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
    assert.deepEqual(await pushed(bytes), { error: 'NONE', values: 900 });
  });

  it('acquires a decompression permit for a large push', async () => {
    const places = new CountingPlaces(1);
    const { error } = await pushed(new Uint8Array(1_000_000), new Decompression(undefined, places));
    assert.equal(error, 'INVALID_RECORD');
    assert.deepEqual([places.taken, places.left], [1, 1]);
  });

  it('rejects a decompression bomb', async () => {
    const bomb = new Uint8Array(MAX_DECOMPRESSED_PUSH_BYTES + 1);
    assert.deepEqual(await pushed(bomb), { error: 'INVALID_RECORD', values: 0 });
  });

  it('tracks only the most recently seen clients', () => {
    const telemetry = newTelemetry();
    const ask = (id: string) => typeof telemetry.ask(client(id)) === 'number';
    for (let i = 0; i <= MAX_CLIENT_INSTANCES; i++) assert.equal(ask(`client-${i}`), false);
    assert.equal(ask('client-0'), false, 'an evicted client is not throttled');
    assert.equal(ask(`client-${MAX_CLIENT_INSTANCES}`), true, 'a tracked client is throttled');
  });
});
