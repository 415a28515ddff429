import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryCluster, TOPIC } from '../../test-support/memory-cluster.ts';
import { type Checkpoint, readCheckpoints, writeCheckpoint } from './checkpoint.ts';

const STORED = { topicId: 'id', pending: 3, isExact: true, failed: 0, dueMs: 5, offset: 6 };
const CHECKPOINT: Checkpoint = {
  topicId: 'id',
  floor: { point: { dueMs: 5, offset: 6 }, endOffset: 7 },
  pending: 3,
  isExact: true,
  failed: 0,
  problem: null,
};

async function parse(metadata: string): Promise<Checkpoint | undefined> {
  const cluster = new MemoryCluster();
  cluster.checkpoint = { offset: 7, metadata };
  return (await readCheckpoints(cluster.kafka, [TOPIC])).get(TOPIC);
}

test('reads the stored format', async () => {
  assert.deepEqual(await parse(JSON.stringify(STORED)), CHECKPOINT);
});

test('reads what it has written, and keeps a long problem within the limit of the metadata', async () => {
  const cluster = new MemoryCluster();
  const written = { ...CHECKPOINT, isExact: false, problem: '\0'.repeat(5000) };
  await writeCheckpoint(cluster.kafka, TOPIC, written, cluster.signal);
  assert(cluster.checkpoint!.metadata.length < 4096);
  assert.deepEqual(await parse(cluster.checkpoint!.metadata), { ...written, problem: '\0'.repeat(500) });
});

test('ignores metadata of another format', async () => {
  for (const metadata of ['', 'null', '1', '[]']) assert.equal(await parse(metadata), undefined);
  for (const field of ['topicId', 'pending', 'failed', 'dueMs', 'offset'])
    for (const value of [undefined, -1, 0.5])
      assert.equal(await parse(JSON.stringify({ ...STORED, [field]: value })), undefined);
});
