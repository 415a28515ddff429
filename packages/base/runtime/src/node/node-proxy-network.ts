// Implements Dialer through a proxy, with HTTP's CONNECT method or SOCKS5 (RFC 1928 and RFC 1929).
//
//   TCP to the proxy ──> TLS to the proxy, for https:// ──> ask for a tunnel ──> TLS to the target, if any
//
// Invariants:
// - The proxy resolves the target's name, and the target's certificate is checked against that name.
// - An error never contains the proxy's credentials.
// - A failed or aborted attempt leaves no open socket.

import net from 'node:net';
import {
  type Address,
  type Connection,
  type ConnectionHandler,
  type Dialer,
  formatAddress,
} from '../network.ts';
import { destroyOnAbort, NodeConnection } from './node-connection.ts';
import { KEEP_ALIVE_MS, type NodeTlsNetwork } from './node-tls-network.ts';

/** `socks5h` is curl's name for a proxy that resolves the names, which is always so here. */
const DEFAULT_PORTS: ReadonlyMap<string, number> = new Map([
  ['http:', 80],
  ['https:', 443],
  ['socks5:', 1080],
  ['socks5h:', 1080],
]);
const MAX_HTTP_HEAD_BYTES = 16 * 1024;
/** The standard has 407, but tinyproxy responds to a wrong password with 401. */
const AUTHENTICATION_STATUSES = [401, 407];

const SOCKS = { version: 5, connect: 1, succeeded: 0, passwordVersion: 1, maxFieldBytes: 255 } as const;
const SOCKS_METHOD = { none: 0, password: 2 } as const;
const SOCKS_ADDRESS = { ipv4: 1, name: 3, ipv6: 4 } as const;
const SOCKS_FAILURES: Readonly<Record<number, string>> = {
  2: 'its rules deny the connection',
  3: 'the network cannot be reached',
  4: 'the host cannot be reached',
  5: 'connection refused',
  6: 'the connection timed out',
};

interface Proxy extends Address {
  readonly protocol: string;
  readonly credentials: { readonly user: string; readonly password: string } | undefined;
}

export class NodeProxyNetwork implements Dialer {
  readonly #proxy: Proxy;
  readonly #secure: NodeTlsNetwork | undefined;

  /**
   * @param secure sets up TLS with the target, inside the tunnel
   * @throws Error if the URL is invalid
   */
  constructor(url: string, secure?: NodeTlsNetwork) {
    this.#proxy = parseProxy(url);
    this.#secure = secure;
  }

  async connect(
    address: Address,
    open: (connection: Connection) => ConnectionHandler,
    signal?: AbortSignal,
  ): Promise<Connection> {
    const socket = await openTunnel(this.#proxy, address, signal);
    if (this.#secure !== undefined) return await this.#secure.connect(address, open, signal, socket);
    const connection = new NodeConnection();
    connection.attach(socket);
    connection.handler = open(connection);
    // `attach()` already listens to an encrypted socket.
    if (this.#proxy.protocol !== 'https:')
      socket.on('data', (bytes: Uint8Array) => connection.received(bytes));
    return connection;
  }
}

class ProxyAuthenticationError extends Error {
  readonly code = 'ERR_PROXY_AUTHENTICATION';
}

function parseProxy(text: string): Proxy {
  const url = typeof text === 'string' ? URL.parse(text) : null;
  const defaultPort = DEFAULT_PORTS.get(url?.protocol ?? '');
  if (url === null || defaultPort === undefined || url.hostname === '')
    throw new Error('it is not a URL that starts with http://, https:// or socks5://');
  if (`${url.pathname}${url.search}${url.hash}`.length > 1) throw new Error('the URL has a path or a query');
  const user = decodeURIComponent(url.username);
  const password = decodeURIComponent(url.password);
  const isTooLong = [user, password].some((field) => Buffer.byteLength(field) > SOCKS.maxFieldBytes);
  if (isTooLong && url.protocol.startsWith('socks'))
    throw new Error(`SOCKS5 allows ${SOCKS.maxFieldBytes} bytes for the user and for the password`);
  return {
    protocol: url.protocol,
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port: url.port === '' ? defaultPort : Number(url.port),
    credentials: user === '' && password === '' ? undefined : { user, password },
  };
}

async function openTunnel(
  proxy: Proxy,
  target: Address,
  signal: AbortSignal | undefined,
): Promise<net.Socket> {
  const { protocol, host, port } = proxy;
  const socket =
    protocol === 'https:'
      ? process
          .getBuiltinModule('node:tls')
          .connect({ host, port, ...(net.isIP(host) === 0 && { servername: host }) })
      : net.connect({ host, port });
  socket.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MS);
  // `read()` reports the error.
  socket.on('error', () => {});
  const removeAbortListener = destroyOnAbort(socket, signal);
  try {
    // A name comes from a broker's metadata, and must not add lines to the request.
    if (!/^[\w.:%-]{1,255}$/.test(target.host)) throw new Error('the host name is invalid');
    await (protocol.startsWith('socks') ? requestSocksTunnel : requestHttpTunnel)(socket, proxy, target);
    return socket;
  } catch (cause) {
    socket.destroy();
    if (cause instanceof ProxyAuthenticationError) throw cause;
    // The new error has no code, so that the caller does not attribute the proxy's failure to the target.
    const { message, code } = cause as NodeJS.ErrnoException;
    throw new Error(`no tunnel through the proxy ${formatAddress(proxy)}: ${message || code}`, { cause });
  } finally {
    removeAbortListener();
  }
}

async function requestHttpTunnel(socket: net.Socket, { credentials }: Proxy, target: Address): Promise<void> {
  const lines = [`CONNECT ${formatAddress(target)} HTTP/1.1`, `Host: ${formatAddress(target)}`];
  if (credentials !== undefined)
    lines.push(
      `Proxy-Authorization: Basic ${Buffer.from(`${credentials.user}:${credentials.password}`).toString('base64')}`,
    );
  socket.write(`${lines.join('\r\n')}\r\n\r\n`);
  let head = '';
  while (!head.endsWith('\r\n\r\n') && head.length < MAX_HTTP_HEAD_BYTES)
    head += (await read(socket, 1)).toString('latin1');
  const status = /^HTTP\/1\.[01] (\d{3})/.exec(head)?.[1];
  if (status === undefined || !head.endsWith('\r\n\r\n')) throw new Error('its response is not valid HTTP');
  if (AUTHENTICATION_STATUSES.includes(Number(status)))
    throw new ProxyAuthenticationError(`the proxy responded with HTTP ${status}`);
  if (!status.startsWith('2'))
    throw new Error(`it responded with HTTP ${status}. Check that it allows CONNECT to port ${target.port}`);
}

async function requestSocksTunnel(
  socket: net.Socket,
  { credentials }: Proxy,
  target: Address,
): Promise<void> {
  const methods =
    credentials === undefined ? [SOCKS_METHOD.none] : [SOCKS_METHOD.none, SOCKS_METHOD.password];
  socket.write(Uint8Array.of(SOCKS.version, methods.length, ...methods));
  const [version, method] = await read(socket, 2);
  if (version !== SOCKS.version) throw new Error('its response is not valid SOCKS5');
  if (method === SOCKS_METHOD.password && credentials !== undefined) {
    const { user, password } = credentials;
    socket.write(Uint8Array.of(SOCKS.passwordVersion, ...withLength(user), ...withLength(password)));
    const [, status] = await read(socket, 2);
    if (status !== SOCKS.succeeded) throw new ProxyAuthenticationError('the proxy rejected the password');
  } else if (method !== SOCKS_METHOD.none)
    throw new ProxyAuthenticationError('the proxy accepts none of the offered methods');
  const { host, port } = target;
  // Proxies pass a name to their resolver, which also accepts the text of an IPv6 address.
  const address = net.isIPv4(host)
    ? [SOCKS_ADDRESS.ipv4, ...host.split('.').map(Number)]
    : [SOCKS_ADDRESS.name, ...withLength(host)];
  socket.write(Uint8Array.of(SOCKS.version, SOCKS.connect, 0, ...address, port >> 8, port & 0xff));
  const [, reply, , type] = await read(socket, 4);
  if (reply !== SOCKS.succeeded) throw new Error(SOCKS_FAILURES[reply!] ?? `it responded with code ${reply}`);
  // Skip the address and the port that the proxy has bound.
  if (type === SOCKS_ADDRESS.name) await read(socket, (await read(socket, 1))[0]! + 2);
  else await read(socket, (type === SOCKS_ADDRESS.ipv6 ? 16 : 4) + 2);
}

function withLength(text: string): number[] {
  return [Buffer.byteLength(text), ...Buffer.from(text)];
}

/** Reads exactly `length` bytes, so that the target's bytes stay in the socket. */
async function read(socket: net.Socket, length: number): Promise<Buffer> {
  const bytes: number[] = [];
  while (bytes.length < length) {
    const byte = socket.read(1) as Buffer | null;
    if (byte !== null) bytes.push(byte[0]!);
    else if (socket.destroyed) throw socket.errored ?? new Error('it closed the connection');
    else {
      const { promise, resolve } = Promise.withResolvers<void>();
      socket.on('readable', resolve).on('close', resolve);
      await promise;
      socket.off('readable', resolve).off('close', resolve);
    }
  }
  return Buffer.from(bytes);
}
