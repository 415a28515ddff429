import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import type { HttpError } from '@moldau/http';
import { createNodeHandler } from './node-handler.ts';

test('rejects large responses while the unread ones of a client have not timed out', async (t) => {
  const endless = function* (): Generator<string> {
    for (;;) yield 'x'.repeat(1_000_000);
  };
  const handler = createNodeHandler(
    {
      handle: async ({ target }) => ({
        status: 200,
        contentType: 'application/json',
        body: target === '/list' ? endless() : '{}',
      }),
    },
    '',
    4 * 1024 * 1024,
  );
  const responses: ServerResponse[] = [];
  const server = createServer((request, response) => {
    responses.push(response);
    handler(request, response, '127.0.0.1', String(request.headers.user)).catch((error: HttpError) => {
      if (!response.headersSent) response.writeHead(error.status).end();
    });
  });
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const open = async (user: string, path = '/list'): Promise<IncomingMessage> => {
    const sent = get({ host: '127.0.0.1', port, path, headers: { user }, agent: false });
    t.after(() => sent.destroy());
    return ((await once(sent, 'response')) as [IncomingMessage])[0];
  };

  const unread = await open('eve');
  assert.equal((await open('eve')).statusCode, 429);
  assert.equal((await open('eve', '/small')).statusCode, 200);
  assert.equal((await open('alice')).statusCode, 200);
  assert.equal((await open('bob')).statusCode, 429);
  unread.destroy();
  await once(responses[0]!, 'close');
  assert.equal((await open('eve')).statusCode, 200);

  // The timer is inside Node.js, so the test emits its event.
  const stalled = responses.at(-1)!;
  assert.equal(stalled.socket!.timeout, 30_000);
  stalled.socket!.emit('timeout');
  await once(stalled, 'close');
  assert.equal((await open('eve')).statusCode, 200);
});
