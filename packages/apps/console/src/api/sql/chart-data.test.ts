import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { chartData, chooseAxes } from './chart-data.ts';
import type { QueryResult } from './sql-contract.ts';

const resultOf = (
  kinds: Record<string, QueryResult['columns'][number]['kind']>,
  ...rows: QueryResult['rows']
) => ({
  columns: Object.entries(kinds).map(([name, kind]) => ({ name, kind, type: '' })),
  rows,
});

test('keeps the order of categories, and draws every number except the offset', () => {
  const result = resultOf(
    { n: 'number', city: 'text', sum: 'number', _offset: 'number' },
    ['2', 'Seoul', '0.10', '0'],
    ['1', null, '7', '1'],
  );
  const { labels, series } = chartData(result, chooseAxes(result, {}), 'line');
  assert.deepEqual(labels, ['Seoul', 'NULL']);
  assert.deepEqual(series, [
    { label: 'n', values: ['2', '1'] },
    { label: 'sum', values: ['0.10', '7'] },
  ]);
});

test('sorts by time, and splits the series if times repeat', () => {
  const [early, late] = ['1970-01-01T09:00:00+09:00', '1970-01-01T09:00:01+09:00'];
  const result = resultOf(
    { page: 'text', at: 'time', n: 'number' },
    ['a', late, '1'],
    ['a', early, '2'],
    ['b', late, '3'],
  );
  const { positions, series } = chartData(result, chooseAxes(result, {}), 'line');
  assert.deepEqual(positions, [0, 1000]);
  assert.deepEqual(series, [
    { label: 'a', values: ['2', '1'] },
    { label: 'b', values: [null, '3'] },
  ]);
});

test('interrupts a line at a period without a row, but not between single events', () => {
  const draw = (...times: string[]) => {
    const result = resultOf({ at: 'time', n: 'number' }, ...times.map((time) => [time, '7']));
    return chartData(result, chooseAxes(result, {}), 'line').series[0]!.values;
  };
  const months = ['2027-01-01', '2027-02-01', '2027-03-01', '2027-05-01'];
  assert.deepEqual(draw(...months), ['7', '7', '7', null, '7']);
  const events = ['00.120', '00.125', '09.000'].map((seconds) => `2027-01-01T00:00:${seconds}Z`);
  assert.deepEqual(draw(...events), ['7', '7', '7']);
});

test('draws every value or counts it as omitted', () => {
  const value = fc.oneof(fc.nat(15).map(String), fc.constantFrom(null, 'NaN', 'Infinity'));
  const table = fc.array(fc.tuple(value, value, value), { maxLength: 100, size: 'max' });
  fc.assert(
    fc.property(table, fc.constantFrom('text', 'number'), fc.constantFrom(-1, 2), (rows, x, split) => {
      const { series, omitted } = chartData(
        resultOf({ x, y: 'number', by: 'text' }, ...rows),
        {
          x: 0,
          y: [1],
          split,
        },
        'line',
      );
      const drawn = series.flatMap(({ values }) => values).filter((each) => /^\d/.test(each ?? '')).length;
      assert.equal(
        Object.values(omitted).reduce((sum, count) => sum + count, drawn),
        rows.filter(([, y]) => y !== null).length,
      );
    }),
  );
});

test('treats numbers as categories under bars, and if a double would round them', () => {
  const place = (type: 'line' | 'bar', ...ids: string[]) => {
    const result = resultOf({ id: 'number', n: 'number' }, ...ids.map((id) => [id, '1']));
    return chartData(result, chooseAxes(result, {}), type).positions;
  };
  assert.deepEqual(place('line', '900', '7'), [7, 900]);
  assert.deepEqual(place('bar', '900', '7'), [0, 1]);
  assert.deepEqual(place('line', '9007199254740992', '9007199254740993'), [0, 1]);
});
