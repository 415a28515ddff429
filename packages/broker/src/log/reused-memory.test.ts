import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { ReusedMemory, LARGEST_PIECE, SMALLEST_PIECE, classOf } from './reused-memory.ts';

test('a size class fits the request and wastes at most a fifth', () => {
  fc.assert(
    fc.property(fc.integer({ min: SMALLEST_PIECE, max: LARGEST_PIECE }), (size) => {
      assert.ok(classOf(size) >= size);
      assert.ok(classOf(size) - size <= classOf(size) / 5);
      assert.equal(classOf(classOf(size)), classOf(size));
    }),
  );
});

test('reuses a buffer only after its last reference is released', () => {
  const memory = new ReusedMemory(1024 * 1024);
  const first = memory.take(5000);
  assert.ok(first);
  first.retain();
  first.release();
  assert.equal(memory.idleBytes, 0);
  assert.notEqual(memory.take(5000)?.bytes.buffer, first.bytes.buffer);
  first.release();
  const again = memory.take(4900);
  assert.equal(again?.bytes.buffer, first.bytes.buffer);
  assert.equal(again?.bytes.length, 4900);
});

test('throws on release or retain after the last release', () => {
  const piece = new ReusedMemory(0).take(5000);
  piece?.release();
  assert.throws(() => piece?.release());
  assert.throws(() => piece?.retain());
});

test('respects the idle limit and does not pool very small or very large buffers', () => {
  const memory = new ReusedMemory(10_000);
  const pieces = [memory.take(5000), memory.take(5000), memory.take(5000)];
  for (const piece of pieces) piece?.release();
  assert.ok(memory.idleBytes <= 10_000);
  assert.equal(memory.take(SMALLEST_PIECE - 1), undefined);
  assert.equal(memory.take(LARGEST_PIECE + 1), undefined);
});

test('evicts idle buffers of the least recently used size class', () => {
  const memory = new ReusedMemory(LARGEST_PIECE);
  memory.take(LARGEST_PIECE)!.release();
  const small = memory.take(5000)!;
  small.release();
  assert.ok(memory.take(5000)!.bytes.buffer === small.bytes.buffer);
});
