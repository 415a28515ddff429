import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileTier } from './file-tier.ts';

test('only the first line names the tier', () => {
  assert.equal(fileTier('// Tier: wide, because it needs HDFS.\n'), 'wide');
  assert.equal(fileTier('// A header.\n// Tier: wide\n'), 'quick');
});

test('rejects a tier that no run selects', () => {
  assert.throws(() => fileTier('// Tier: nightly, because it is long.\n'), /must name one of quick, slow/);
});
