import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { scriptedDatabase } from '../../../test-support/scripted-database.ts';
import { classifySessions } from './inherited-sessions.ts';

for (const [expiresAtMs, seconds] of [
  [0, 2],
  [5000, 5],
  [Infinity, 60],
] as const)
  it(`classifies the sessions after ${seconds} s if a lease expires after ${expiresAtMs} ms`, async () => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const { clock } = scheduler;
    const startMs = clock.monotonic();
    const database = scriptedDatabase(() => {
      const elapsedMs = clock.monotonic() - startMs;
      return [
        { id: 'renewing', renewals: elapsedMs >= 2000 ? 4 : 3, ended: false },
        { id: 'copied', renewals: 9, ended: elapsedMs >= expiresAtMs },
        ...(elapsedMs > 0 ? [{ id: 'new', renewals: 0, ended: false }] : []),
      ];
    });
    const { live, inherited } = await scheduler.run(classifySessions(database, clock));
    assert.deepEqual(
      [live, inherited].map((sessions) => sessions.map(({ id }) => id).join()),
      ['renewing,new', 'copied'],
    );
    assert.equal(Math.round((clock.monotonic() - startMs) / 1000), seconds);
  });
