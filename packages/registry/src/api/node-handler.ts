// Serves RegistryApi on the HTTP listener. It uses Node's request and response directly, so a process with a
// registry does not load the Fetch API.

import type { IncomingMessage } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { setImmediate } from 'node:timers/promises';
import type { NodeHandler } from '@moldau/http';
import type { RegistryApi } from './registry-api.ts';

const NO_BODY = new Uint8Array();

/** @param prefix the path at which the handler is mounted, without a trailing slash */
export function createNodeHandler(api: RegistryApi, prefix: string): NodeHandler {
  return async (request, response, clientAddress, user) => {
    const { method = 'GET', url = '/', headers } = request;
    const { status, contentType, body } = await api.handle({
      method,
      // A request target can also be an absolute URL.
      target: url.replace(/^https?:\/\/[^/]*/, '').slice(prefix.length),
      headers,
      body: method === 'POST' || method === 'PUT' ? await readBody(request) : NO_BODY,
      caller: { user, clientAddress },
    });
    response.statusCode = status;
    response.setHeader('content-type', contentType).setHeader('x-content-type-options', 'nosniff');
    if (status === 429) response.setHeader('retry-after', '1');
    if (typeof body === 'string') response.end(body);
    else await pipeline(yieldBetween(body), response);
  };
}

/** The listener has limited the body's size, and has already read a chunked body into `rawBody`. */
async function readBody(request: IncomingMessage & { rawBody?: Buffer }): Promise<Buffer> {
  return request.rawBody ?? Buffer.concat((await request.toArray()) as Buffer[]);
}

/** Yields to the event loop after each chunk, because a fast client causes no backpressure. */
async function* yieldBetween(chunks: Iterable<string>): AsyncGenerator<string> {
  for (const chunk of chunks) {
    yield chunk;
    await setImmediate();
  }
}
