import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { test } from 'node:test';
import { PiecewiseWrites } from './piecewise-writes.ts';

/** A socket that records the size of each write and completes it asynchronously. */
function slowSocket() {
  const pieces: number[] = [];
  const taken: Buffer[] = [];
  const writable = new Writable({
    writev(chunks, done) {
      const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer));
      pieces.push(bytes.length);
      taken.push(bytes);
      setImmediate(done);
    },
  });
  writable.on('error', () => {});
  const socket = Object.assign(writable, { destroySoon: () => writable.end() }) as unknown as Socket;
  return { socket, pieces, bytes: () => Buffer.concat(taken) };
}

test('sends a large response in ordered chunks and then closes the connection', async () => {
  const { socket, pieces, bytes } = slowSocket();
  const writes = new PiecewiseWrites(socket);
  const answers = [3, 300_000, 1, 0, 200_000, 7].map((size, index) => Buffer.alloc(size, index));
  const sent: number[] = [];
  for (const [index, answer] of answers.entries()) writes.write([answer], () => sent.push(index));
  assert.equal(writes.unsent, 500_011);
  writes.end();
  writes.write([Buffer.from('too late')], () => sent.push(-1));
  await once(socket, 'finish');
  assert.deepEqual(bytes(), Buffer.concat(answers));
  assert.deepEqual(sent, [-1, 0, 1, 2, 3, 4, 5]);
  assert.ok(Math.max(...pieces) <= 128 * 1024, pieces.join());
  assert.equal(writes.unsent, 0);
});

test('calls every onSent callback when the connection fails', async () => {
  const { socket } = slowSocket();
  const writes = new PiecewiseWrites(socket);
  let free = 0;
  const all = new Promise<void>((resolve) => {
    for (let i = 0; i < 5; i++) writes.write([Buffer.alloc(100_000)], () => ++free === 5 && resolve());
  });
  socket.destroy();
  await all;
});
