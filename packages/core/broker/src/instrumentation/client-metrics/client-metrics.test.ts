import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RecentClientMetrics } from './client-metrics.ts';
import type { MetricPoint } from './otlp-metrics.ts';
import { testClientIdentity as client } from '../../../test-support/client-metrics.ts';
const point = (name: string, value: number, kind: MetricPoint['kind'] = 'gauge'): MetricPoint => ({
  name,
  attributes: [],
  kind,
  value,
});
const at = (nowMs: number, staleAfterMs = 1000) => ({ nowMs, staleAfterMs });

describe('RecentClientMetrics', () => {
  it('keeps the latest values and accumulates deltas', () => {
    const metrics = new RecentClientMetrics();
    metrics.record(client('a'), [point('g', 1), point('d', 2, 'delta'), point('t', 5, 'total')], at(0));
    metrics.record(client('a'), [point('g', 3), point('d', 4, 'delta'), point('t', 6, 'total')], at(10));
    const [only] = metrics.read(10);
    assert.deepEqual([only?.client.client_id, only?.pushedAtMs], ['a', 10]);
    assert.deepEqual(
      only?.values.map(({ name, kind, value }) => [name, kind, value]),
      [
        ['g', 'gauge', 3],
        ['d', 'total', 6],
        ['t', 'total', 6],
      ],
    );
  });

  it('hides stale values', () => {
    const metrics = new RecentClientMetrics();
    metrics.record(client('a'), [point('g', 1)], at(0, 100));
    metrics.record(client('b'), [point('g', 1)], at(50, 100));
    assert.deepEqual(
      metrics.read(100).map((snapshot) => snapshot.client.client_id),
      ['b'],
    );
  });

  it('evicts the least recently updated client when full', () => {
    const few = new RecentClientMetrics({ maxClients: 2 });
    for (const id of ['a', 'b', 'a', 'c']) few.record(client(id), [point('g', 1)], at(0));
    assert.deepEqual(
      few.read(0).map((snapshot) => snapshot.client.client_id),
      ['a', 'c'],
    );
    const small = new RecentClientMetrics({ maxValues: 3 });
    for (const id of ['a', 'b']) small.record(client(id), [point('g', 1), point('h', 1)], at(0));
    assert.deepEqual(
      small.read(0).map((snapshot) => snapshot.client.client_id),
      ['b'],
    );
  });

  it('drops and counts values above the per-client limits', () => {
    const metrics = new RecentClientMetrics({ maxValuesPerClient: 1, maxNameLength: 20 });
    metrics.record(client('a'), [point('g', 1), point('h', 1), point('g', 2)], at(0));
    metrics.record(client('b'), [point('n'.repeat(30), 1)], at(0));
    assert.deepEqual(
      metrics.read(0).map(({ values }) => values.map(({ value }) => value)),
      [[2], []],
    );
    assert.equal(metrics.dropped, 2);
  });

  it('limits its memory and ignores clients with oversized IDs', () => {
    const metrics = new RecentClientMetrics({ maxBytes: 100_000 });
    for (let id = 0; id < 1000; id++) metrics.record(client(`${id}`), [point('n'.repeat(400), 1)], at(0));
    const kept = metrics.read(0).length;
    assert.ok(kept > 30 && kept < 100, `${kept}`);
    metrics.record(client('x'.repeat(32_000)), [point('g', 1)], at(0));
    assert.equal(metrics.read(0).length, kept);
    assert.equal(metrics.dropped, 1);
  });
});
