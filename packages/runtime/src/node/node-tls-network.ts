// The client's half of a Network over TLS: node:tls with its own options.
//
// Reading goes into one buffer per connection (see node-network.ts for why not Node's own): what arrives together does not come out of TLS
// at one moment, so a buffer shared by all connections, as for TCP, could be overwritten.
//
// node:tls is loaded with the first network that is made: it is half of what starting a client without TLS would cost.
//
// Must stay true: `connect` resolves only when the peer has been verified (unless `rejectUnauthorized` is false).

import net from 'node:net';
import type tls from 'node:tls';

import type { Address, Connection, ConnectionHandler, Dialer } from '../network.ts';
import { abandonWith } from './abandon-socket.ts';
import { NodeConnection } from './node-connection.ts';
import { securedPeer } from './secure-socket.ts';
import { TLS_RECORD_BYTES } from './server-tls-socket.ts';

/** Options of node:tls, but for where to connect to. */
export type NodeTlsOptions = Omit<tls.ConnectionOptions, 'host' | 'port' | 'path' | 'socket' | 'onread'>;

/** Connections that are silent for this long are probed by TCP, so that a peer that vanished is noticed. */
const KEEP_ALIVE_MS = 60_000;

export class NodeTlsNetwork implements Dialer {
  readonly #tls = process.getBuiltinModule('node:tls');
  readonly #options: NodeTlsOptions;
  /** Made once: reading certificates costs more than a connection. */
  readonly #context: tls.SecureContext;

  /** @throws Error when a certificate or key cannot be read */
  constructor(options: NodeTlsOptions = {}) {
    this.#options = options;
    this.#context = options.secureContext ?? this.#tls.createSecureContext(options);
  }

  connect(
    { host, port }: Address,
    open: (connection: Connection) => ConnectionHandler,
    signal?: AbortSignal,
  ): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const connection = new NodeConnection();
      const socket = this.#tls.connect({
        // An address is no name that a server could be asked for (RFC 6066).
        ...(net.isIP(host) === 0 ? { servername: host } : {}),
        ...this.#options,
        secureContext: this.#context,
        host,
        port,
        onread: connection.onread(Buffer.allocUnsafeSlow(TLS_RECORD_BYTES)),
      } as tls.ConnectionOptions);
      socket.setNoDelay(true);
      socket.setKeepAlive(true, KEEP_ALIVE_MS);
      const settled = abandonWith(socket, signal);
      socket.once('error', reject);
      socket.once('secureConnect', () => {
        settled();
        socket.off('error', reject);
        connection.attach(socket);
        connection.secured = securedPeer(socket, undefined);
        connection.handler = open(connection);
        resolve(connection);
      });
    });
  }
}
