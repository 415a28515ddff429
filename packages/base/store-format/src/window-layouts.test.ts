import assert from 'node:assert/strict';
import { it } from 'node:test';
import { calendarWindows } from './window-layouts.ts';

const CASES = [
  ['23 hours', 'day', 'Europe/Prague', '2024-03-31T00:00+01:00', '2024-04-01T00:00+02:00'],
  ['25 hours', 'day', 'Europe/Prague', '2024-10-27T00:00+02:00', '2024-10-28T00:00+01:00'],
  ['no midnight', 'day', 'America/Sao_Paulo', '2018-11-04T01:00-02:00', '2018-11-05T00:00-02:00'],
  ['a repeated last hour', 'day', 'America/Sao_Paulo', '2019-02-16T00:00-02:00', '2019-02-17T00:00-03:00'],
  ['two midnights', 'day', 'America/Havana', '2023-11-05T00:00-04:00', '2023-11-06T00:00-05:00'],
  ['a return to the eve', 'day', 'America/St_Johns', '2006-10-29T00:00-02:30', '2006-10-30T00:00-03:30'],
  ['a skipped successor', 'day', 'Pacific/Apia', '2011-12-29T00:00-10:00', '2011-12-31T00:00+14:00'],
  ['a new year', 'week', 'Asia/Kathmandu', '2024-12-30T00:00+05:45', '2025-01-06T00:00+05:45'],
  ['a leap day', 'month', 'UTC', '2024-02-01T00:00Z', '2024-03-01T00:00Z'],
  ['the Unix epoch', 'year', 'Asia/Seoul', '1970-01-01T00:00Z', '1971-01-01T00:00+09:00'],
] as const;

for (const [name, unit, zone, from, to] of CASES)
  it(`finds the bounds of a ${unit} with ${name}`, () => {
    const start = Date.parse(from);
    const end = Date.parse(to);
    for (const time of [start, start + 600_000, end - 1]) {
      const layout = calendarWindows(unit, zone);
      assert.equal(layout.firstStart(time), start);
      assert.equal(layout.endOf(start), end);
      assert.equal(layout.firstStart(end), end);
    }
  });
