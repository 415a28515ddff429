import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nextOccurrence } from './next-occurrence.ts';

const timeZone = 'America/New_York';

for (const [cron, after, expected] of [
  ['30 2 * * *', '2027-03-14T06:00Z', '2027-03-14T07:00Z'],
  ['15 30 2 * * *', '2027-03-14T07:00:01Z', '2027-03-14T07:00:15Z'],
  ['30 1,13 * * *', '2027-11-07T05:30Z', '2027-11-07T18:30Z'],
  ['30 * * * *', '2027-11-07T05:30Z', '2027-11-07T06:30Z'],
  ['10,50 0/15 * * * *', '2027-01-01T00:00:10Z', '2027-01-01T00:00:50Z'],
  ['10,50 0/15 * * * *', '2027-01-01T00:00:50Z', '2027-01-01T00:15:10Z'],
  ['* * * * * *', '2027-12-31T23:59:59.999Z', '2028-01-01T00:00Z'],
  ['0 0 29 2 *', '2096-03-01', '2104-02-29T05:00Z'],
  ['@daily', '2027-01-01', '2027-01-01T05:00Z'],
] as const)
  test(`"${cron}" in New York is due at ${expected} after ${after}`, async () => {
    const next = await nextOccurrence({ cron, timeZone }, Date.parse(after));
    assert.deepEqual(next, { ok: true, atMs: Date.parse(expected) });
  });

test('rejects an expression that never matches, with bounded work', async (t) => {
  const { mock } = t.mock.method(Date, 'UTC');
  for (const cron of ['* */20 2 * 3 SUN#2', '0 0 31 2 *', '*/0 * * * *', '0-99999999999 * * * *', '@reboot'])
    assert.equal((await nextOccurrence({ cron, timeZone }, Date.parse('2027-01-01'))).ok, false, cron);
  assert.ok(mock.callCount() > 0 && mock.callCount() < 5000, `${mock.callCount()} dates were computed`);
});
