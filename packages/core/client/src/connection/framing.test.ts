import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { heartbeatRequest, newHeartbeatRequest } from '@moldau/protocol/messages/heartbeat';
import fc from 'fast-check';

import { KafkaError } from '../errors/kafka-error.ts';
import { encodeRequestFrame, FrameReader, freeResponse } from './framing.ts';

const LIMIT = 5_000;

function toFrame(bytes: Uint8Array): Buffer {
  const frame = Buffer.alloc(4 + bytes.length);
  frame.writeInt32BE(bytes.length);
  frame.set(bytes, 4);
  return frame;
}

describe('frames', () => {
  it('are freed on request if they are large, without affecting other frames', () => {
    const frames: Uint8Array[] = [];
    const reader = new FrameReader(2 ** 20, (frame) => frames.push(frame));
    reader.push(Buffer.concat([10, 10, 2 ** 20, 2 ** 20].map((size) => toFrame(Buffer.alloc(size)))));
    for (const index of [0, 2]) freeResponse(frames[index]!.subarray(4, 8));
    assert.deepEqual(
      frames.map(({ length }) => length),
      [10, 10, 0, 2 ** 20],
    );
  });

  it('are reassembled from any chunking, even when chunk memory is reused', () => {
    const frames = fc.array(fc.uint8Array({ minLength: 4, maxLength: 3_000 }), { maxLength: 6 });
    const cuts = fc.array(fc.integer({ min: 1, max: 900 }), { minLength: 1, maxLength: 8 });
    fc.assert(
      fc.property(frames, cuts, (contents, sizes) => {
        const out: Uint8Array[] = [];
        const reader = new FrameReader(LIMIT, (frame) => out.push(frame));
        const stream = Buffer.concat(contents.map(toFrame));
        const reused = Buffer.alloc(900);
        for (let at = 0, round = 0; at < stream.length; round++) {
          const size = Math.min(sizes[round % sizes.length]!, stream.length - at);
          stream.copy(reused, 0, at, at + size);
          reader.push(reused.subarray(0, size));
          at += size;
        }
        assert.deepEqual(
          out.map((frame) => [...frame]),
          contents.map((content) => [...content]),
        );
        assert.equal(reader.partial, false);
      }),
    );
  });

  it('from random bytes are within the limit or rejected', () => {
    fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 10 }), (chunks) => {
        const reader = new FrameReader(LIMIT, (frame) =>
          assert.ok(frame.length >= 4 && frame.length <= LIMIT),
        );
        try {
          for (const chunk of chunks) reader.push(chunk);
        } catch (error) {
          assert.ok(error instanceof KafkaError && error.code === 'PROTOCOL_ERROR');
        }
      }),
      { numRuns: 500 },
    );
  });

  it('are not emitted after stop(), even from the current chunk', () => {
    const out: number[] = [];
    const reader = new FrameReader(LIMIT, (frame) => {
      out.push(frame.length);
      reader.stop();
    });
    reader.push(Buffer.concat([toFrame(Buffer.alloc(5)), toFrame(Buffer.alloc(6))]));
    assert.deepEqual(out, [5]);
  });

  const invalidInputs: [string, Uint8Array, RegExp][] = [
    ['an HTTP server', Buffer.from('HTTP/1.1 400 Bad Request'), /HTTP server.*Check the port/],
    ['a TLS alert', Buffer.from([21, 3, 3, 0, 2, 2, 40]), /uses TLS.*Set `tls: true`/],
    ['a length above the limit', Buffer.from([0, 1, 0, 0]), /65536 bytes.*limit of 5000.*maxResponseBytes/],
    ['a negative length', Buffer.from([255, 255, 255, 255]), /invalid response size/],
  ];
  for (const [description, bytes, message] of invalidInputs) {
    it(`are rejected with a hint for ${description}`, () => {
      const reader = new FrameReader(LIMIT, () => assert.fail('expected no frame'));
      assert.throws(() => reader.push(bytes), { name: 'KafkaError', code: 'PROTOCOL_ERROR', message });
    });
  }
});

describe('a request', () => {
  const longest = 'x'.repeat(4096);
  const encode = (groupId: string, memberId = '') =>
    encodeRequestFrame(heartbeatRequest, newHeartbeatRequest({ groupId, memberId }), 4, 1, longest);

  it('is not encoded if it has an ID for which the broker would close the connection', () => {
    assert.throws(() => encode(`${longest}x`), /groupId: .* 4097 bytes is too long \(more than 4096\)/);
  });

  it('can have the member ID that the broker derives from the longest client ID', () => {
    assert.ok(encode(longest, `${longest}-${crypto.randomUUID()}`).bytes > 3 * longest.length);
  });
});
