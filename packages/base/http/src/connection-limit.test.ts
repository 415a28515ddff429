import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { type AddressInfo, createConnection, type Socket } from 'node:net';
import { test } from 'node:test';
import { limitConnections } from './connection-limit.ts';

void test('closes the oldest idle or slow connection for a new one, but not one that awaits a response', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  limitConnections(server, 3);
  await once(server, 'listening');
  t.after(() => server.close().closeAllConnections());
  const open = async (
    request?: string,
  ): Promise<{ socket: Socket; response: ServerResponse | undefined }> => {
    const socket = createConnection((server.address() as AddressInfo).port, '127.0.0.1').on(
      'error',
      () => {},
    );
    await once(server, 'connection');
    if (request !== undefined) socket.write(request);
    const [, response] = request === undefined ? [] : await once(server, 'request');
    return { socket, response: response as ServerResponse | undefined };
  };
  const closed = (socket: Socket): Promise<unknown> =>
    new Promise((resolve) => socket.resume().once('close', resolve));
  const GET = 'GET / HTTP/1.1\r\nhost: a\r\n\r\n';

  const busy = await open(GET);
  const idle = await open();
  const slow = await open('POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\n');
  const [first] = await Promise.all([open(GET), closed(idle.socket)]);
  const [second] = await Promise.all([open(GET), closed(slow.socket)]);
  await closed((await open()).socket);

  for (const { socket, response } of [busy, first, second]) {
    response!.end();
    assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 200/);
  }
  await Promise.all([open(), closed(busy.socket)]);
});

void test('closes a connection that pipelines requests and does not read the responses', async (t) => {
  const accepted: Socket[] = [];
  const pipelined = Promise.withResolvers<void>();
  const server = createServer(({ url }, response) => {
    // The first response exceeds the socket buffers, so the second one stays queued.
    response.end(url === '/first' ? Buffer.alloc(32 * 1024 * 1024) : '');
    if (url === '/second') pipelined.resolve();
  }).listen(0, '127.0.0.1');
  limitConnections(server, 1);
  server.on('connection', (socket) => accepted.push(socket));
  await once(server, 'listening');
  const open = (): Socket => {
    const socket = createConnection((server.address() as AddressInfo).port, '127.0.0.1');
    t.after(() => socket.destroy());
    return socket.on('error', () => {});
  };
  t.after(() => server.close().closeAllConnections());
  open().write(['/first', '/second'].map((path) => `GET ${path} HTTP/1.1\r\nhost: a\r\n\r\n`).join(''));
  await pipelined.promise;
  open();
  await once(server, 'connection');
  assert.deepEqual(
    accepted.map(({ destroyed }) => destroyed),
    [true, false],
  );
});
