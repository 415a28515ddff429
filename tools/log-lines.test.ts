import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { findLogMessages } from './doc-checks.ts';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

test('the operations documentation explains every warning and error log message', () => {
  const page = readFileSync(join(root, 'docs', 'operations.md'), 'utf8');
  const lines = findLogMessages(root);
  assert.ok(lines.length > 10, 'log messages were found');
  const missing = lines.filter(({ message }) => !page.includes(message.replace(/[:\s]+$/, '')));
  assert.deepEqual(missing, []);
});
