import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { createWarningLogger, formatLogEvent } from './logger.ts';

test('formats the connector, fields and reason, and omits those that are absent', () => {
  const fields = { event: 'a.b', topic: 'clicks', offset: 0, group: undefined, reason: 'Not \x1bJSON.' };
  assert.equal(
    formatLogEvent({ connector: 'archive', ...fields }, 'record skipped'),
    'archive: record skipped (topic=clicks offset=0): Not \\x1bJSON.',
  );
  assert.equal(formatLogEvent({ event: 'a.b', err: new Error('down') }, 'failed'), 'failed: down');
  assert.equal(formatLogEvent({ event: 'a.b' }, 'recovered'), 'recovered');
});

test('emits five warnings of each event per minute, and says that it suppresses more', (t) => {
  const emitted: string[] = [];
  t.mock.method(process, 'emitWarning', (text: string, { code, detail }: NodeJS.EmitWarningOptions) =>
    emitted.push(`${code} ${text}${detail === undefined ? '' : ' and more'}`),
  );
  const clock = new SimulatedClock();
  const logger = createWarningLogger(clock);
  logger.info({ event: 'a.routine' }, 'routine');
  for (let count = 1; count <= 100; count++) logger.warn({ event: 'a.flood' }, String(count));
  clock.advance(59_999);
  logger.error({ event: 'a.other' }, 'other');
  logger.warn({ event: 'a.flood' }, 'early');
  clock.advance(1);
  logger.warn({ event: 'a.flood' }, 'later');
  const flood = ['1', '2', '3', '4', '5 and more'].map((text) => `a.flood ${text}`);
  assert.deepEqual(emitted, [...flood, 'a.other other', 'a.flood later']);
});

test('a field cannot start a forged line', () => {
  assert.equal(formatLogEvent({ event: 'a.b', id: 'x\nforged' }, 'failed'), 'failed (id=x\\nforged)');
});
