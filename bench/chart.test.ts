import assert from 'node:assert/strict';
import { test } from 'node:test';
import { drawChart, formatRatio } from './chart.ts';
import { summarize } from './measurement.ts';

const title = { title: 'Title', subtitle: 'Subtitle', subject: 'moldau' } as const;
const bases = [{ name: 'kafka', title: 'than Kafka' }] as const;

test('the chart labels each row and shows its ratio', () => {
  const at = { group: 'start', row: 'server', metric: 'startMs', round: 1 } as const;
  const rows = summarize([
    { ...at, system: 'moldau', value: 100 },
    { ...at, system: 'kafka', value: 5_000 },
  ]);
  const svg = drawChart({ ...title, rows, bases });
  assert.match(svg ?? '', /^<svg /);
  for (const text of ['server: start', '50×', 'than Kafka']) assert.ok(svg?.includes(text), text);
});

test('there is no chart if there is nothing to compare', () => {
  assert.equal(drawChart({ ...title, rows: [], bases }), undefined);
});

test('ratios are rounded for display', () => {
  assert.deepEqual([0.333, 1, 1.53, 12.4, 250.4].map(formatRatio), ['0.33×', '1×', '1.5×', '12×', '250×']);
});
