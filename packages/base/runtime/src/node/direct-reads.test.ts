import assert from 'node:assert/strict';
import net from 'node:net';
import { afterEach, beforeEach, it } from 'node:test';

import { DirectReads } from './direct-reads.ts';
import { NodeNetwork } from './node-network.ts';

const HEAD = 'HTTP/1.1 206 Partial Content\r\nContent-Type: x\r\nContent-Length: ';

let server: net.Server;
let reads: DirectReads;
let connections = 0;
let requests: string[] = [];
/** The chunks that the server writes in response to each request. */
let response: (string | Buffer)[] = [];

beforeEach(async () => {
  [connections, requests] = [0, []];
  server = net.createServer({ noDelay: true }, (socket) => {
    connections += 1;
    socket.on('error', () => {});
    socket.on('data', (request) => {
      requests.push(request.toString());
      void (async () => {
        for (const chunk of response) {
          socket.write(chunk);
          await new Promise(setImmediate);
        }
      })();
    });
  });
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve);
  });
  reads = new DirectReads(new NodeNetwork(), {
    host: '127.0.0.1',
    port: (server.address() as net.AddressInfo).port,
  });
});
afterEach(() => {
  reads.close();
  server.close();
});

const get = async (capacity = 10, signal = new AbortController().signal): Promise<string | undefined> => {
  const found = await reads.get('GET /a HTTP/1.1\r\nhost: x', Buffer.alloc(capacity, '.'), signal);
  return found && Buffer.from(found).toString();
};

it('reads consecutive responses on one connection, regardless of chunk boundaries', async () => {
  const complete = `${HEAD}6\r\nETag: 1\r\n\r\nabcdef`;
  for (const chunks of [
    [complete],
    complete.split(''),
    [complete.slice(0, -2), 'ef'],
    [complete.slice(0, 60), complete.slice(60)],
  ]) {
    response = chunks;
    assert.equal(await get(), 'abcdef');
  }
  response = [`${HEAD}0\r\n\r\n`];
  assert.equal(await get(), '');
  assert.equal(connections, 1);
  assert.equal(requests[0], 'GET /a HTTP/1.1\r\nhost: x\r\n\r\n');
});

it('reads a large body directly into the destination buffer', async () => {
  const large = Buffer.alloc(3_000_000, 'abcdefg');
  response = [`${HEAD}${large.length}\r\n\r\n`, large];
  const into = new Uint8Array(large.length);
  const found = await reads.get('GET / HTTP/1.1', into, new AbortController().signal);
  assert.equal(found?.buffer, into.buffer);
  assert(large.equals(into));
});

it('returns undefined and reconnects after a response that is not a well-formed 206', async () => {
  const unsupported = [
    `HTTP/1.1 404 Not Found\r\nContent-Length: 1\r\n\r\nx`,
    `HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nx`,
    `HTTP/1.1 206 Partial Content\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n`,
    `${HEAD}11\r\n\r\nlongerthan`,
    `${HEAD}2\r\n\r\nabc`,
    `HTTP/1.1 206 ${'x'.repeat(9000)}`,
  ];
  for (const each of unsupported) {
    response = [each];
    assert.equal(await get(), undefined, each.slice(0, 80));
  }
  assert.equal(connections, unsupported.length);
  response = [`${HEAD}2\r\nConnection: close\r\n\r\nab`];
  assert.deepEqual([await get(), await get(), connections], ['ab', 'ab', unsupported.length + 2]);
});

it('returns undefined if the request is aborted or the server is unreachable', async () => {
  response = [`${HEAD}5\r\n\r\nab`];
  const controller = new AbortController();
  const into = Buffer.alloc(5, '.');
  const found = reads.get('GET / HTTP/1.1', into, controller.signal);
  while (into[0] !== 97) await new Promise(setImmediate);
  controller.abort();
  assert.equal(await found, undefined);
  assert.equal(await get(5, controller.signal), undefined);
  await new Promise((resolve) => {
    server.close(resolve);
  });
  assert.equal(await get(), undefined);
});
