import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseSize, tryParseSize } from './size.ts';

test('parses sizes with decimal and binary units', () => {
  assert.deepEqual(
    ['0', '1500', '64k', '10MB', '1MiB', '1.5 GiB'].map(tryParseSize),
    [0, 1500, 64_000, 10_000_000, 1_048_576, 1_610_612_736],
  );
  assert.equal(tryParseSize('10XB'), undefined);
  assert.throws(() => parseSize('big'), /64KiB/);
});
