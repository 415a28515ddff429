import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileTier } from './file-tier.ts';

test('the first line names the tier', () => {
  assert.equal(fileTier('// Tier: wide, because it needs HDFS.\n'), 'wide');
  assert.equal(fileTier('// A header.\n'), 'quick');
});

test('rejects an unknown tier, and a line that is misspelled or not the first', () => {
  for (const text of ['// Tier: nightly', '// tier: ci', '// Tier:ci', '// A header.\n// Tier: ci'])
    assert.throws(() => fileTier(text), /has "\/\/ tier:.* one of quick, slow/i);
});
