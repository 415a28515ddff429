import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, IncomingMessage } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { test } from 'node:test';
import { limitPipelining } from './pipelining-limit.ts';

const GET = 'GET / HTTP/1.1\r\nhost: a\r\n\r\n';
const FLOODS = {
  'valid requests': GET,
  'requests without a host': 'GET / HTTP/1.1\r\n\r\n',
  'unknown expectations': 'GET / HTTP/1.1\r\nhost: a\r\nexpect: a\r\n\r\n',
};

for (const [name, request] of Object.entries(FLOODS))
  test(`serves consecutive requests, but stops parsing a flood of ${name}`, async (t) => {
    let started = 0;
    const CountedRequest: typeof IncomingMessage = class extends IncomingMessage {
      readonly number = ++started;
    };
    const server = createServer(
      { IncomingMessage: CountedRequest, ServerResponse: limitPipelining(1) },
      (_, response) => response.end(),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => server.close().closeAllConnections());
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {});
    for (let sent = 0; sent < 5; sent++) {
      socket.write(GET);
      assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 200/);
    }
    started = 0;
    await new Promise((resolve) => socket.end(request.repeat(1000)).resume().once('close', resolve));
    assert.ok(started <= 5, `${started} requests`);
  });
