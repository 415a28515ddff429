import assert from 'node:assert/strict';
import { it } from 'node:test';
import { type BatchChunk, ChunkCache } from './chunk.ts';

/** Returns a chunk that counts the references to its buffer. */
function createChunk(size: number): BatchChunk & { references: number } {
  const memory = { retain: () => chunk.references++, release: () => chunk.references-- };
  const chunk = { bytes: new Uint8Array(size), references: 0 };
  return Object.assign(chunk, { memory }) as never;
}

it('ChunkCache evicts the least recently used chunk and releases its buffer', () => {
  const cache = new ChunkCache<string, BatchChunk>(20, 10);
  const [used, unused, added] = [createChunk(10), createChunk(1), createChunk(10)];
  cache.insert('a', used);
  cache.insert('b', unused);
  assert.equal(cache.bytes, 20);
  cache.touch('a', used);
  cache.insert('a', added);
  assert.deepEqual([cache.chunks('a'), cache.chunks('b'), unused.references], [[used, added], [], 0]);
  cache.invalidate('a');
  assert.deepEqual([cache.bytes, used.references, added.references], [0, 0, 0]);
});

it('ChunkCache keeps the newest chunk even if it exceeds the limit', () => {
  const cache = new ChunkCache<string, BatchChunk>(20);
  const large = createChunk(30);
  cache.insert('a', large);
  assert.deepEqual([cache.chunks('a'), large.references], [[large], 1]);
});
