import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { murmur2, partitionForKey } from './partitioner.ts';

const COUNTS = [3, 6, 7, 12, 50];

test("matches the Java client's hashes and partitions for keys of all lengths", () => {
  const golden = readFileSync(
    new URL('../../test-support/golden/java-partitions.tsv', import.meta.url),
    'utf8',
  );
  const lines = golden.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  assert.ok(lines.length >= 160);
  for (const line of lines) {
    const [hex = '', hash, ...partitions] = line.split('\t');
    const key = Buffer.from(hex, 'hex');
    assert.equal(murmur2(key), Number(hash), hex);
    assert.deepEqual(
      COUNTS.map((count) => partitionForKey(key, count)),
      partitions.map(Number),
      hex,
    );
  }
});
