import assert from 'node:assert/strict';
import { test } from 'node:test';
import { migrateLink } from './migrate-link.ts';

/** The build ab9632bdd has written it when it took over. */
const CLAIM = {
  format: 2,
  next: 5,
  generation: 1,
  history: '5/xeW9bhzke6sGQzO7SR2Zzw/4.1.0.hl70it.1 2 has=0/0/0/5 epochs=1799521072952/1799521061092',
  claims: 2,
  fileCount: 2,
  byteCount: 385,
  contents: [['00000000000000000000', { valueConverter: 'json', hasTransforms: false }]],
  by: 'fced704d-dc5a-4b5f-9915-9f2ed18fa39b',
  files: [],
};

test('keeps what names the next commit file, and what describes the earlier files', () => {
  const { history, contents, by, files } = CLAIM;
  assert.deepEqual(migrateLink(CLAIM), {
    format: 3,
    next: 5,
    version: '1000000000000005',
    claims: 2,
    lost: undefined,
    history,
    contents,
    by,
    files,
  });
});

test('gives an invalid generation an invalid version', () => {
  assert.partialDeepStrictEqual(migrateLink({ ...CLAIM, generation: 'x' }), { version: '' });
});
