import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { pino } from 'pino';
import { withoutRepeats } from './repeated-lines.ts';

it('writes the first lines of each message per minute and reports how many were suppressed', () => {
  const clock = new SimulatedClock();
  const written: Record<string, unknown>[] = [];
  const logger = pino(
    { hooks: { logMethod: withoutRepeats(clock) } },
    { write: (line: string) => written.push(JSON.parse(line) as Record<string, unknown>) },
  );
  for (let port = 0; port < 1000; port++) logger.warn({ port }, 'refused');
  logger.error('damaged');
  for (let i = 0; i < 30; i++) logger.info('requested');

  const count = (msg: string): number => written.filter((line) => line['msg'] === msg).length;
  assert.deepEqual([count('refused'), count('damaged'), count('requested')], [20, 1, 30]);

  written.length = 0;
  clock.advance(60_000);
  logger.warn({ port: 1 }, 'refused');
  assert.deepEqual(
    written.map(({ msg, line, times, port }) => [msg, line ?? port, times]),
    [
      ['repeated log lines suppressed', 'refused', 980],
      ['refused', 1, undefined],
    ],
  );
});
