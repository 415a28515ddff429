// Compares our partitioner with that of the Java client on 100,000 random keys.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { test } from 'node:test';
import { murmur2 } from '@moldau/client';
import { partitionForKey } from '@moldau/client/test-support/internals';
import { SeededRandom } from '@moldau/runtime/simulated';
import { installKafka } from '../../../compatibility/interop/java/tools.ts';
import { SHORT_LIVED_JVM } from '../../../harness/install-cache.ts';
import { isSkippable } from '../../../harness/missing-tool.ts';

const KEYS = 100_000;
const MAX_KEY_BYTES = 64;
const PARTITION_COUNTS = [3, 6, 7, 12, 50];
const SOURCE = fileURLToPath(new URL('Partitions.java', import.meta.url));

test('100,000 random keys go to the partitions that Java chooses', async (t) => {
  let kafka: Awaited<ReturnType<typeof installKafka>>;
  try {
    kafka = await installKafka();
  } catch (error) {
    if (!isSkippable(error)) throw error;
    t.skip((error as Error).message);
    return;
  }
  const seed = Date.now() % 2 ** 31;
  t.diagnostic(`seed ${seed}`);
  const random = new SeededRandom(seed);
  const keys = Array.from({ length: KEYS }, () => Buffer.from(random.bytes(random.integer(MAX_KEY_BYTES))));
  const input = keys.map((key) => `${key.toString('hex')}\n`).join('');
  const args = [...SHORT_LIVED_JVM, '-cp', kafka.classPath, SOURCE, ...PARTITION_COUNTS.map(String)];
  const java = spawnSync(kafka.java, args, {
    input,
    encoding: 'utf8',
    maxBuffer: 64 * 1024 * 1024,
  });
  assert.equal(java.status, 0, java.stderr);
  const lines = java.stdout.trimEnd().split('\n');
  assert.equal(lines.length, KEYS);
  for (let index = 0; index < KEYS; index++) {
    const key = keys[index]!;
    const ours = [murmur2(key), ...PARTITION_COUNTS.map((count) => partitionForKey(key, count))].join(' ');
    assert.equal(ours, lines[index], key.toString('hex'));
  }
});
