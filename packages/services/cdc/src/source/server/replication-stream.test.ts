import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { test } from 'node:test';
import { ConnectorFailure, RetriableError } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { ReplicationStream } from './replication-stream.ts';

const OPTIONS = { slot: 's', publication: 'p', startLsn: 400, includesMessages: false, codePage: undefined };
const MIB = 2 ** 20;

interface Handlers {
  handleCopyData(data: { chunk: Buffer }): void;
  handleCommandComplete(): void;
}

/** Starts a stream on a connection that only records what the stream does with it. */
function startStream() {
  const scheduler = SimulatedScheduler.fromSeed(1);
  const server = { flushedLsns: new Set<number>(), isPaused: false, isClosed: false };
  let handlers!: Handlers;
  const wire = Object.assign(new EventEmitter(), {
    stream: { pause: () => (server.isPaused = true), resume: () => (server.isPaused = false) },
    sendCopyFromChunk: (status: Buffer) => server.flushedLsns.add(Number(status.readBigUInt64BE(9))),
  });
  const connection = {
    wire,
    submit: (query: Handlers) => (handlers = query),
    close: () => (server.isClosed = true),
  };
  const stream = new ReplicationStream(connection as never, scheduler.clock, OPTIONS);
  wire.emit('replicationStart');
  const sendKeepalive = (lsn: number, size = 18): void => {
    const chunk = Buffer.alloc(size, 'k');
    chunk.writeBigUInt64BE(BigInt(lsn), 1);
    handlers.handleCopyData({ chunk });
  };
  return {
    stream,
    server,
    handlers,
    sendKeepalive,
    wait: (ms: number) => scheduler.run(sleep(scheduler.clock, ms)),
  };
}

test('reports only confirmed positions as flushed, whatever it has received, and never an earlier one', async () => {
  const { stream, server, sendKeepalive, wait } = startStream();
  sendKeepalive(900);
  stream.take();
  await wait(3000);
  stream.confirm(500);
  stream.confirm(450);
  await wait(3000);
  assert.deepEqual([...server.flushedLsns], [0, 500]);
});

test('pauses the socket while its buffer is full, however long, and loses no message', async () => {
  const { stream, server, sendKeepalive, wait } = startStream();
  for (const lsn of [1, 2]) sendKeepalive(lsn, MIB);
  assert.equal(server.isPaused, true);
  await wait(400_000);
  assert.deepEqual(
    [stream.take(), stream.take(), stream.take()],
    [{ kind: 'keepalive', lsn: 1 }, { kind: 'keepalive', lsn: 2 }, undefined],
  );
  assert.equal(server.isPaused, false);
});

test('fails and releases the slot after five minutes without any message', async () => {
  const { stream, server, sendKeepalive, wait } = startStream();
  await wait(200_000);
  sendKeepalive(1);
  await wait(290_000);
  stream.throwIfFailed();
  await wait(20_000);
  assert.throws(() => stream.throwIfFailed(), RetriableError);
  assert.equal(server.isClosed, true);
});

test('reports a malformed message before the buffered ones, and then confirms nothing', () => {
  const { stream, server, handlers, sendKeepalive } = startStream();
  sendKeepalive(1);
  handlers.handleCopyData({ chunk: Buffer.from('w') });
  assert.throws(() => stream.take(), ConnectorFailure);
  stream.confirm(500);
  assert.deepEqual([...server.flushedLsns], [0]);
});

test('wakes its reader with a retriable error when the server ends the stream', async () => {
  const { stream, handlers } = startStream();
  const waiting = stream.wait();
  handlers.handleCommandComplete();
  await waiting;
  assert.throws(() => stream.take(), RetriableError);
});

test('looks ahead to a position without taking messages, unless the server is slow or the buffer is full', async () => {
  const { stream, sendKeepalive, wait } = startStream();
  sendKeepalive(1);
  const looking = stream.lookAhead(2);
  sendKeepalive(2);
  assert.deepEqual(await looking, [stream.take(), stream.take()]);
  const slow = stream.lookAhead(3);
  await wait(2000);
  assert.equal(await slow, undefined);
  sendKeepalive(3, 2 * MIB);
  assert.equal(await stream.lookAhead(4), undefined);
});
