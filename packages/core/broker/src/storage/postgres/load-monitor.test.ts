import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';

import { DatabaseError, type Queries } from './database.ts';
import { LOAD_POLL_MS, LoadMonitor } from './load-monitor.ts';

it('reports the rate between two successful polls, until there is a bucket', async () => {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const totals = [9e9, 9.3e9, undefined, 10.5e9, 1e9];
  const query = async () => {
    const writtenBytes = totals.shift();
    if (writtenBytes === undefined) throw new DatabaseError('UNAVAILABLE', 'down');
    return [{ writtenBytes, bytes: 7 }];
  };
  let usesBucket = false;
  const database = { query } as Queries;
  const monitor = new LoadMonitor({ database, clock: scheduler.clock, usesBucket: () => usesBucket });
  await scheduler.runFor(1000);
  for (const megabytesPerSecond of [0, 1, 1, 2, 0]) {
    assert.equal(Math.round(monitor.load!.bytesPerSecond / 1e6), megabytesPerSecond);
    await scheduler.runFor(LOAD_POLL_MS);
  }
  usesBucket = true;
  assert.equal(monitor.load, undefined);
});
