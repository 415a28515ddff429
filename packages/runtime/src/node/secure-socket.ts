// The broker's half of TLS: a socket that was just accepted goes on as a secured one.
//
// Not by a server of node:tls, which tells of a connection when its handshake is done: until then nobody would count it.
//
// Must stay true: no byte is handed on before the handshake is done and the client's certificate, where one was shown, is trusted.
import type net from 'node:net';
import type tls from 'node:tls';
import type { ListenerTls, SecuredPeer } from '../network.ts';
import type { NodeConnection } from './node-connection.ts';
import { serverTlsSocket } from './server-tls-socket.ts';

const BINDING_LABEL = 'EXPORTER-Channel-Binding';
const BINDING_BYTES = 32;
/** TLS's alert "unexpected message", which ends a connection. */
const ALERT = Buffer.from([21, 3, 3, 0, 2, 2, 10]);
/** So many new keys a connection may have, and one more for so many bytes of requests and answers. Clients take one in gigabytes. */
const FREE_KEYS = 100;
const BYTES_OF_KEY = 16 * 1024;

export function secure(accepted: net.Socket, connection: NodeConnection, options: ListenerTls): void {
  const socket = serverTlsSocket(accepted, connection, {
    isServer: true,
    secureContext: options.context(),
    requestCert: options.clientAuth !== 'none',
    // Without a certificate the handshake fails; one that is shown is looked at below.
    rejectUnauthorized: options.clientAuth === 'required',
  });
  connection.attach(socket);
  // To who speaks no TLS at all OpenSSL says nothing, and he would try for ever. Clients know the alert that Kafka sends, and tell what is wrong.
  socket.on('_tlsError', (error: NodeJS.ErrnoException) => {
    if (error.code === 'ERR_SSL_WRONG_VERSION_NUMBER') accepted.write(ALERT);
    // Behind the handshake Node would go on reading, and keep all that it cannot decrypt.
    connection.destroy(error);
  });
  socket.on('secure', () => {
    const certificate = options.clientAuth === 'none' ? undefined : socket.getPeerX509Certificate();
    const problem = certificate === undefined ? null : (handleOf(socket)?.verifyError() ?? null);
    if (problem !== null) {
      connection.destroy(new Error(`the client's certificate is not trusted: ${problem.message}`));
      return;
    }
    connection.secured = securedPeer(socket, certificate?.raw);
    limitKeyUpdates(socket, connection);
  });
}

/**
 * A KeyUpdate of TLS 1.3 costs its sender 27 bytes and us as much as a large request, and it reaches no limit, since nothing comes out of it. Node tells of
 * one only as a line for a log of keys, which is counted here and not looked at.
 */
function limitKeyUpdates(socket: tls.TLSSocket, connection: NodeConnection): void {
  let keys = 0;
  socket.on('keylog', () => {
    keys += 1;
    if (keys > FREE_KEYS + (socket.bytesRead + socket.bytesWritten) / BYTES_OF_KEY)
      connection.destroy(new Error('the client changes the keys of TLS over and over'));
  });
  handleOf(socket)?.enableKeylogCallback?.();
}

export const securedPeer = (socket: tls.TLSSocket, certificate: Uint8Array | undefined): SecuredPeer => ({
  certificate,
  binding: () => socket.exportKeyingMaterial(BINDING_BYTES, BINDING_LABEL, Buffer.alloc(0)),
});

/** What node:tls uses, too, when it is the server; its type does not tell of it. */
interface TlsHandle {
  verifyError(): Error | null;
  enableKeylogCallback?(): void;
}

function handleOf(socket: tls.TLSSocket): TlsHandle | null {
  const { _handle: handle } = socket as unknown as { _handle: TlsHandle | null };
  return handle;
}
