import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { test } from 'node:test';
import { ChunkedWriter } from './node-connection.ts';

/** A socket that records the size of each write and completes it asynchronously. */
function slowSocket() {
  const chunkSizes: number[] = [];
  const written: Buffer[] = [];
  const writable = new Writable({
    writev(chunks, done) {
      const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer));
      chunkSizes.push(bytes.length);
      written.push(bytes);
      setImmediate(done);
    },
  });
  writable.on('error', () => {});
  const socket = Object.assign(writable, { destroySoon: () => writable.end() }) as unknown as Socket;
  return { socket, chunkSizes, bytes: () => Buffer.concat(written) };
}

test('sends a large response in ordered chunks and then closes the connection', async () => {
  const { socket, chunkSizes, bytes } = slowSocket();
  const writer = new ChunkedWriter(socket);
  const responses = [3, 300_000, 1, 0, 200_000, 7].map((size, index) => Buffer.alloc(size, index));
  const sent: number[] = [];
  for (const [index, response] of responses.entries()) writer.write([response], () => sent.push(index));
  assert.equal(writer.unsentBytes, 500_011);
  writer.end();
  writer.write([Buffer.from('too late')], () => sent.push(-1));
  await once(socket, 'finish');
  assert.deepEqual(bytes(), Buffer.concat(responses));
  assert.deepEqual(sent, [-1, 0, 1, 2, 3, 4, 5]);
  assert.ok(Math.max(...chunkSizes) <= 128 * 1024, chunkSizes.join());
  assert.equal(writer.unsentBytes, 0);
});

test('calls every onSent callback when the connection fails', async () => {
  const { socket } = slowSocket();
  const writer = new ChunkedWriter(socket);
  let released = 0;
  const all = new Promise<void>((resolve) => {
    for (let i = 0; i < 5; i++) writer.write([Buffer.alloc(100_000)], () => ++released === 5 && resolve());
  });
  socket.destroy();
  await all;
});
