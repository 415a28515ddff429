import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { DatabaseError } from '../storage/postgres/database.ts';
import { silentLogger } from '../instrumentation/logger.ts';
import { waitForService } from './wait-for-service.ts';

describe('waitForService', () => {
  const startWith = async (
    work: (attempt: number) => Promise<string>,
  ): Promise<{ result: string; seconds: number; lines: number }> => {
    const scheduler = SimulatedScheduler.fromSeed(1);
    const { clock } = scheduler;
    const logger = silentLogger();
    let [attempts, lines] = [0, 0];
    logger.warn = () => (lines += 1);
    const startMs = clock.monotonic();
    const result = await scheduler.run(
      waitForService({ clock, logger }, () => work(++attempts)).catch((error: Error) => error.message),
    );
    return { result, seconds: Math.round((clock.monotonic() - startMs) / 1000), lines };
  };

  it('waits for PostgreSQL to become available and logs once', async () => {
    const outcome = await startWith(async (attempt) => {
      if (attempt <= 20) throw new DatabaseError('UNAVAILABLE', 'it is starting up');
      return 'open';
    });
    assert.deepEqual(outcome, { result: 'open', seconds: 20, lines: 1 });
  });

  it('stops after the timeout, and immediately on a permanent error', async () => {
    const fails = (code: 'UNAVAILABLE' | 'NON_RETRIABLE') => (): Promise<string> =>
      Promise.reject(new DatabaseError(code, 'no'));
    assert.deepEqual(await startWith(fails('UNAVAILABLE')), { result: 'no', seconds: 60, lines: 1 });
    assert.deepEqual(await startWith(fails('NON_RETRIABLE')), { result: 'no', seconds: 0, lines: 0 });
  });
});
