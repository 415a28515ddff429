import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LagTracker } from './lag-tracker.ts';

for (const lagSeconds of [1, 60, 3600])
  test(`never understates a steady lag of ${lagSeconds} s, and overstates it by at most a quarter`, () => {
    const tracker = new LagTracker(0);
    // The source receives one record per second.
    for (let second = 0; second < 20_000; second++) {
      tracker.record(Math.max(0, second - lagSeconds), second, second * 1000);
      const measured = second - tracker.completeAsOfMs / 1000;
      if (second > lagSeconds)
        assert(measured >= lagSeconds && measured <= lagSeconds * 1.25, `${measured} at ${second}`);
    }
  });
