import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createConnectorLogger, formatLogEvent } from './connector-log.ts';

test('formats the connector, fields and reason, and omits those that are absent', () => {
  const lines: string[] = [];
  for (const connector of ['archive', '']) {
    const logger = createConnectorLogger(connector, (event) => lines.push(formatLogEvent(event)));
    logger.warn({ event: 'a.b', topic: 'clicks', offset: 0, reason: 'Not \x1bJSON.' }, 'record skipped');
    logger.info({ event: 'a.c' }, 'recovered');
  }
  assert.deepEqual(lines, [
    'archive: record skipped (topic=clicks offset=0): Not \\x1bJSON.',
    'archive: recovered',
    'record skipped (topic=clicks offset=0): Not \\x1bJSON.',
    'recovered',
  ]);
});
