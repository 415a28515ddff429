import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { BufferPool } from '../storage/buffer-pool.ts';
import { FrameReader, FrameTooLargeError } from './frame-reader.ts';

const memory = new BufferPool(1024 * 1024);

function framed(body: Uint8Array): Buffer {
  const frame = Buffer.alloc(4 + body.length);
  frame.writeInt32BE(body.length, 0);
  frame.set(body, 4);
  return frame;
}

test('delivers complete frames in order, in their own buffers, however the stream is split', () => {
  fc.assert(
    fc.property(
      fc.array(fc.uint8Array({ maxLength: 60 }), { maxLength: 10 }),
      fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1 }),
      (bodies, cuts) => {
        const frames: Buffer[] = [];
        const reader = new FrameReader({ maxFrameBytes: 100 }, memory, (frame) => frames.push(frame));
        const stream = Buffer.concat(bodies.map(framed));
        for (let at = 0, i = 0; at < stream.length; i++) {
          const size = cuts[i % cuts.length] as number;
          const chunk = Buffer.from(stream.subarray(at, at + size));
          reader.push(chunk);
          chunk.fill(0xee);
          at += size;
        }
        assert.deepEqual(
          frames.map((frame) => [...frame]),
          bodies.map((body) => [...body]),
        );
        assert.equal(reader.partialFrameSize, 0);
      },
    ),
  );
});

test('rejects an oversized or negative frame size as soon as the length arrives', () => {
  for (const length of [101, -1, 0x7fff_ffff]) {
    const reader = new FrameReader({ maxFrameBytes: 100 }, memory, () => assert.fail('unexpected frame'));
    const bytes = Buffer.alloc(4);
    bytes.writeInt32BE(length);
    assert.throws(() => reader.push(bytes), FrameTooLargeError);
  }
});

test('a large frame grows as data arrives and is delivered in a buffer of its exact size', () => {
  const size = 9 * 1024 * 1024;
  const body = Buffer.alloc(size);
  for (let i = 0; i < size; i += 4096) body.writeUInt32BE(i, i);
  const frames: Buffer[] = [];
  const reader = new FrameReader({ maxFrameBytes: size }, memory, (frame) => frames.push(frame));
  const stream = framed(body);
  for (let at = 0; at < stream.length; at += 65_536) reader.push(stream.subarray(at, at + 65_536));
  assert.equal(frames.length, 1);
  assert.ok(frames[0]?.equals(body));
});

test('the rest of a large frame can be read in place without affecting the next frame', () => {
  fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 0, max: 200_000 }), { minLength: 1, maxLength: 5 }),
      fc.array(fc.integer({ min: 1, max: 80_000 }), { minLength: 1 }),
      (sizes, reads) => {
        const bodies = sizes.map((size, i) => Buffer.alloc(size, `${i}: ${size} `));
        const frames: Buffer[] = [];
        const reader = new FrameReader({ maxFrameBytes: 200_000 }, memory, (frame) => frames.push(frame));
        const stream = Buffer.concat(bodies.map(framed));
        const shared = Buffer.alloc(80_000);
        let directBytes = 0;
        for (let at = 0, i = 0; at < stream.length; i++) {
          const target = reader.receiveBuffer ?? shared;
          const part = stream.subarray(at, at + Math.min(target.length, reads[i % reads.length] as number));
          target.set(part);
          reader.push(target.subarray(0, part.length));
          if (target !== shared) directBytes += part.length;
          shared.fill(0xee);
          at += part.length;
        }
        assert.ok(frames.length === bodies.length && frames.every((frame, i) => frame.equals(bodies[i]!)));
        assert.ok(directBytes > 0 || Math.max(...sizes) < 120_000);
      },
    ),
    { numRuns: 30 },
  );
});

test('only Produce requests use pooled buffers', () => {
  const isPooled: boolean[] = [];
  const reader = new FrameReader({ maxFrameBytes: 10_000 }, memory, (_frame, chunk) =>
    isPooled.push(chunk !== undefined),
  );
  const body = Buffer.alloc(8000);
  reader.push(framed(body));
  body[1] = 3;
  reader.push(framed(body));
  assert.deepEqual(isPooled, [true, false]);
});
