import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BenchMetrics } from './benchmark.ts';

test('computes the percentiles, average and maximum of latencies', () => {
  const metrics = new BenchMetrics();
  for (let ms = 1; ms <= 1000; ms++) metrics.recordLatency(ms);
  metrics.records = 1000;
  const { latency } = metrics.result();
  const assertNear = (value: number, expected: number): void =>
    assert.ok(Math.abs(value - expected) <= expected / 100, `${value}, not ${expected}`);
  assertNear(latency!.avg, 500.5);
  assertNear(latency!.max, 1000);
  assertNear(latency!.p50, 500);
  assertNear(latency!.p95, 950);
  assertNear(latency!.p99, 990);
  assertNear(latency!.p999, 999);
});

test('reports null latency if none was recorded', () => {
  assert.equal(new BenchMetrics().result().latency, null);
});
