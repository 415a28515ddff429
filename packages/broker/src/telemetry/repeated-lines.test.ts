import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { pino } from 'pino';
import { createRateLimitHook } from './repeated-lines.ts';

it('writes the first lines of each message per minute and reports how many were suppressed', () => {
  const clock = new SimulatedClock();
  const written: Record<string, unknown>[] = [];
  const logger = pino(
    { hooks: { logMethod: createRateLimitHook(clock) } },
    { write: (line: string) => written.push(JSON.parse(line) as Record<string, unknown>) },
  );
  for (let port = 0; port < 1000; port++) logger.warn({ port }, 'rejected');
  logger.error('corrupt');
  for (let i = 0; i < 30; i++) logger.info('requested');

  const count = (msg: string): number => written.filter((line) => line['msg'] === msg).length;
  assert.deepEqual([count('rejected'), count('corrupt'), count('requested')], [20, 1, 30]);

  written.length = 0;
  clock.advance(60_000);
  logger.warn({ port: 1 }, 'rejected');
  assert.deepEqual(
    written.map(({ msg, line, times, port }) => [msg, line ?? port, times]),
    [
      ['repeated log lines suppressed', 'rejected', 980],
      ['rejected', 1, undefined],
    ],
  );
});
