// Passes an HTTP request to a child process that listens on loopback, and its response to the client.
//
// Invariant: bodies are streamed with backpressure, and a client's disconnect reaches the child.
import type { Agent, IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import { pipeline } from 'node:stream';

const HOP_BY_HOP_HEADER = /^(?:connection|keep-alive|transfer-encoding|te|trailer|upgrade|expect)$/;

interface RelayTarget {
  readonly port: number;
  /** Default: the request's path and query. */
  readonly path?: string;
  /** The path at which the child's root is served. It is added to a Location header. */
  readonly prefix?: string;
  readonly headers: IncomingHttpHeaders;
  /** False opens a connection for this request only. */
  readonly agent: Agent | false;
  /** Creates the error for a child that fails before it responds. */
  readonly unavailable: () => Error;
}

/** Resolves when the response has ended or the client has disconnected. */
export function relayRequest(
  request: IncomingMessage & { readonly rawBody?: Buffer },
  response: ServerResponse,
  target: RelayTarget,
): Promise<void> {
  const { port, path = request.url, prefix = '', agent } = target;
  const { method, rawBody } = request;
  const headers = withoutHopByHop(target.headers);
  // Without one of these headers, Node.js sends the body of a GET unframed, and the child reads it as a
  // request.
  if (rawBody !== undefined) headers['content-length'] = String(rawBody.length);
  else if (request.headers['transfer-encoding'] !== undefined) headers['transfer-encoding'] = 'chunked';
  const http = process.getBuiltinModule('node:http');
  return new Promise((resolve, reject) => {
    const upstream = http.request({ host: '127.0.0.1', port, method, path, headers, agent }, (reply) => {
      const { location, ...others } = withoutHopByHop(reply.headers);
      if (location !== undefined) response.setHeader('location', prefix + location);
      response.writeHead(reply.statusCode!, others);
      // A stream may send its first event much later.
      if (reply.headers['content-length'] === undefined) response.flushHeaders();
      pipeline(reply, response, () => resolve());
    });
    upstream.on('error', () => {
      // Discard the rest of the body, so that the client can finish sending and read the response.
      request.unpipe(upstream).resume();
      if (!response.headersSent) reject(target.unavailable());
    });
    response.once('close', () => {
      if (!response.writableFinished || !upstream.writableEnded) upstream.destroy();
      resolve();
    });
    if (rawBody === undefined) request.pipe(upstream);
    else upstream.end(rawBody);
  });
}

function withoutHopByHop(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !HOP_BY_HOP_HEADER.test(name)));
}
