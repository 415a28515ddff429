import assert from 'node:assert/strict';
import { test } from 'node:test';
import { drawBars, formatRatio } from './chart.ts';

test('the chart labels each row and shows its ratio', () => {
  const bars = [{ label: 'server: start', value: 50 }];
  const svg = drawBars({ title: 'Title', subtitle: 'Subtitle', bars });
  assert.match(svg, /^<svg /);
  for (const text of ['server: start', '50×', 'Subtitle']) assert.ok(svg.includes(text), text);
});

test('ratios are rounded for display', () => {
  assert.deepEqual([0.333, 1, 1.53, 12.4, 250.4].map(formatRatio), ['0.33×', '1×', '1.5×', '12×', '250×']);
});
