// Closes a connection that sends too many requests without waiting for the responses.
//
// Node.js parses all requests of a read at once, so 64 KiB from a client can take 7 MiB. A `request`
// listener cannot prevent that, because it never sees the requests that Node.js rejects itself, such as those
// without a Host header. Every request does get a response object, so its constructor counts them.
//
// Invariant: no request after the first one beyond the limit is parsed completely.

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/** An internal of Node.js. There is no public way to stop the parser within a read. */
interface ParsedSocket extends Socket {
  readonly parser?: { onIncoming: () => number } | null;
}

const PARSER_ERROR = -1;

/**
 * Returns the option `ServerResponse` of a server. Its handler must ignore a request on a destroyed socket.
 *
 * @param maxWaiting how many requests of a connection may wait behind the one in progress
 */
export function limitPipelining(maxWaiting: number): typeof ServerResponse<IncomingMessage> {
  const unfinished = new WeakMap<Socket, number>();
  // An ESM import of node:http would evaluate its lazy getters, which costs 15 MB.
  return class extends process.getBuiltinModule('node:http').ServerResponse {
    constructor(...parameters: [IncomingMessage]) {
      super(...parameters);
      const socket: ParsedSocket = this.req.socket;
      const earlier = unfinished.get(socket) ?? 0;
      unfinished.set(socket, earlier + 1);
      this.on('finish', () => unfinished.set(socket, unfinished.get(socket)! - 1));
      if (earlier <= maxWaiting) return;
      if (socket.parser) socket.parser.onIncoming = () => PARSER_ERROR;
      socket.destroy();
    }
  };
}
