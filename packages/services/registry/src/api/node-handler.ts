// Serves RegistryApi on the HTTP listener. It uses Node's request and response directly, so a process with a
// registry does not load the Fetch API.
//
// Invariant: the memory of large responses that clients have not read is limited. One client can use half.

import type { IncomingMessage, ServerResponse } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { setImmediate } from 'node:timers/promises';
import { HttpError, type NodeHandler } from '@moldau/http';
import { ownerOf } from './access.ts';
import type { RegistryApi } from './registry-api.ts';

const NO_BODY = new Uint8Array();
/** A shorter response is not counted. The listener's connection limit bounds the total of those. */
const LARGE_RESPONSE_CHARACTERS = 65_536;
const MAX_UNSENT_BYTES = 128 * 1024 * 1024;
/** The estimated memory of a long list while it is sent. */
const LIST_BYTES = 2 * 1024 * 1024;
/** A connection is closed if its client reads no part of a large response for this long. */
const STALL_TIMEOUT_MS = 30_000;

/** @param prefix the path at which the handler is mounted, without a trailing slash */
export function createNodeHandler(
  api: Pick<RegistryApi, 'handle'>,
  prefix: string,
  maxUnsentBytes = MAX_UNSENT_BYTES,
): NodeHandler {
  const unsent = new UnsentResponses(maxUnsentBytes);
  return async (request, response, clientAddress, user) => {
    const { method = 'GET', url = '/', headers } = request;
    const caller = { user, clientAddress };
    const { status, contentType, body, isRetriable } = await api.handle({
      method,
      // A request target can also be an absolute URL.
      target: url.replace(/^https?:\/\/[^/]*/, '').slice(prefix.length),
      headers,
      body: method === 'POST' || method === 'PUT' ? await readBody(request) : NO_BODY,
      caller,
    });
    if (response.closed) return;
    if (typeof body !== 'string') unsent.add(response, ownerOf(caller), LIST_BYTES);
    else if (body.length >= LARGE_RESPONSE_CHARACTERS) unsent.add(response, ownerOf(caller), 2 * body.length);
    response.statusCode = status;
    response.setHeader('content-type', contentType).setHeader('x-content-type-options', 'nosniff');
    if (isRetriable === true) response.setHeader('retry-after', '1');
    if (typeof body === 'string') response.end(body);
    else await pipeline(yieldBetween(body), response);
  };
}

class UnsentResponses {
  readonly #maxBytes: number;
  readonly #bytesByOwner = new Map<string, number>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /**
   * Counts a response until it has been sent or its connection has closed.
   *
   * @throws HttpError 429 at the limit. The changes that can have a large response are safe to retry.
   */
  add(response: ServerResponse, owner: string, bytes: number): void {
    if (this.#bytes >= this.#maxBytes || (this.#bytesByOwner.get(owner) ?? 0) >= this.#maxBytes / 2)
      throw new HttpError(429, 'Too many large responses are in progress. Retry in a moment.');
    this.#count(owner, bytes);
    response.setTimeout(STALL_TIMEOUT_MS).once('close', () => this.#count(owner, -bytes));
  }

  #count(owner: string, bytes: number): void {
    this.#bytes += bytes;
    const own = (this.#bytesByOwner.get(owner) ?? 0) + bytes;
    if (own === 0) this.#bytesByOwner.delete(owner);
    else this.#bytesByOwner.set(owner, own);
  }
}

/** The listener has limited the body's size, and has already read it into `rawBody`. */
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
