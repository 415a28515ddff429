import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import type { StorageService } from '../partition-log.ts';
import { OutageTracker } from './outage-tracker.ts';

function track(service: StorageService) {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const { clock, random } = scheduler;
  const events: object[] = [];
  const record = (fields: object): void => void events.push(fields);
  const logger = { info: record, warn: record, error: record };
  const tracker = new OutageTracker(service, {
    clock,
    random,
    logger,
    config: { retryMs: 100, maxRetryMs: 500 },
  });
  return { scheduler, events, tracker };
}

describe('OutageTracker', () => {
  it('doubles the backoff up to its maximum', async () => {
    const { scheduler, tracker } = track('postgres');
    for (const [index, expectedMs] of [100, 200, 400, 500, 500].entries()) {
      const startMs = scheduler.clock.monotonic();
      await scheduler.run(tracker.backOff(index + 1, 'down'));
      const waitedMs = scheduler.clock.monotonic() - startMs;
      assert.ok(Math.abs(waitedMs - expectedMs) <= 0.21 * expectedMs, `waited ${waitedMs} ms`);
    }
  });

  it('does not log a single failure', async () => {
    const { scheduler, events, tracker } = track('postgres');
    await scheduler.run(tracker.backOff(1, 'down'));
    tracker.recordSuccess();
    assert.deepEqual(events, []);
  });

  for (const service of ['postgres', 'object_store'] as const)
    it(`logs the start and the duration of each outage of ${service} once`, async () => {
      const { scheduler, events, tracker } = track(service);
      for (const ms of [3000, 5000]) {
        await scheduler.runFor(1000);
        tracker.recordFailure('first');
        await scheduler.runFor(ms);
        tracker.recordFailure('second');
        tracker.recordSuccess();
        tracker.recordSuccess();
        assert.deepEqual(events.splice(0), [
          { event: `${service}.unavailable`, err: 'first' },
          { event: `${service}.available`, ms },
        ]);
      }
    });
});
