import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatForTerminal } from './terminal-format.ts';

test('formats the time, level, message and fields', () => {
  const json = JSON.stringify({
    level: 'warn',
    time: '2026-01-02T03:04:05.678Z',
    remote: { host: '127.0.0.1', port: 5123 },
    err: { type: 'Error', message: 'broken', stack: 'long' },
    count: 3,
    msg: 'connection rejected',
  });
  assert.equal(
    formatForTerminal(json),
    '03:04:05 WARN  connection rejected  remote=127.0.0.1:5123 err=broken count=3\n',
  );
});

test('returns non-JSON input unchanged', () => {
  assert.equal(formatForTerminal('not json\n'), 'not json\n');
});
