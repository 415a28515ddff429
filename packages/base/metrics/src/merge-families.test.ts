import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { mergeFamilies } from './merge-families.ts';
import { type MetricFamily, readLabels } from './registry.ts';

const family = (labels: string[], labelValues: string[], values: number[]): MetricFamily => ({
  name: 'm',
  type: 'gauge',
  help: 'M.',
  labels,
  labelValues,
  values,
});

test('labels each series with its process, even if the processes use different labels or types', async () => {
  const sources = new Map([
    ['0', [family(['a', ''], ['x', '', 'y', ''], [1, 2])]],
    ['1', [family(['b', 'a'], ['z', 'x'], [3])]],
    ['2', [{ ...family([], [], [4]), type: 'counter' as const }]],
  ]);
  const [merged, ...others] = await mergeFamilies('process', sources, new SimulatedClock());
  assert.deepEqual(others, []);
  assert.deepEqual(
    merged!.values.map((value, i) => [readLabels(merged!, i), value]),
    [
      [{ a: 'x', process: '0' }, 1],
      [{ a: 'y', process: '0' }, 2],
      [{ a: 'x', b: 'z', process: '1' }, 3],
    ],
  );
});
