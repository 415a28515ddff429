import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type EngineResult, soakMarkdown, trends } from './soak-report.ts';

const withMemory = (values: readonly number[]): EngineResult => ({
  engine: 'local',
  outcome: '',
  samples: values.map((residentMb, minute) => ({ minute, residentMb })),
});

test('ignores growth during the first quarter, and a single spike', () => {
  const result = withMemory([10, 50, 80, 100, 100, 100, 100, 100, 100, 104, 900, 102]);
  assert.deepEqual(trends(result), [
    { engine: 'local', series: 'residentMb', early: 100, late: 104, isFlat: true },
  ]);
});

test('reports steady growth beyond the tolerance', () => {
  const result = withMemory([100, 103, 106, 109, 112, 115, 118, 121]);
  assert.match(soakMarkdown('Soak', [result], 'soak.svg'), /\| 108 \| 120 \| 10% \| \*\*grew\*\* \|/);
});

test('reports no result for fewer than four samples', () => {
  assert.deepEqual(trends(withMemory([1, 2, 3])), []);
});
