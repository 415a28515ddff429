// Tier: slow, because it simulates months of a broker, a worker and their applications.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { shortOrLong } from '@moldau/runtime/test-support';
import { runStarterYear, type StarterYearOptions } from './starter-year.ts';

/** Even the shortest run has each event once. */
const LENGTH = shortOrLong({ days: 0, stepDays: 2 }, { days: 365, stepDays: 1 });

async function run(t: TestContext, options: Omit<StarterYearOptions, keyof typeof LENGTH>) {
  const { days, tally } = await runStarterYear({ ...LENGTH, ...options });
  const { lost, expired } = tally.excused;
  t.diagnostic(
    `${Math.floor(days)} days, ${tally.confirmed} clicks, ${lost} lost, ${expired} expired unread`,
  );
  return tally;
}

test("every confirmed click reaches the starter's groups, and its archive in the data directory", async (t) => {
  const { excused } = await run(t, { seed: 1, hasVolume: false });
  assert(excused.expired > 0, 'no group was stopped for longer than the retention');
});

test("every confirmed click reaches the starter's groups, and its archive on a common volume", async (t) => {
  // Only these events depend on the archive's place.
  const events = shortOrLong({ events: ['second cluster', 'lost machine'] as const }, {});
  await run(t, { seed: 2, hasVolume: true, ...events });
});
