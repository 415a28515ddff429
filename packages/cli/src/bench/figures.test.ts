import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Figures } from './figures.ts';

test('computes the percentiles, average and maximum of latencies', () => {
  const figures = new Figures();
  for (let ms = 1; ms <= 1000; ms++) figures.latency(ms);
  figures.records = 1000;
  const { latency } = figures.result();
  const near = (value: number, expected: number): void =>
    assert.ok(Math.abs(value - expected) <= expected / 100, `${value}, not ${expected}`);
  near(latency!.avg, 500.5);
  near(latency!.max, 1000);
  near(latency!.p50, 500);
  near(latency!.p95, 950);
  near(latency!.p99, 990);
  near(latency!.p999, 999);
});

test('reports null latency if none was recorded', () => {
  assert.equal(new Figures().result().latency, null);
});
