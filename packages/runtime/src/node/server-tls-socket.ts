// Wraps an accepted socket in a TLSSocket that reads into our own buffer.
//
// Node allocates a buffer for each decrypted record, and garbage-collecting those costs twice as much as the
// rest of the receive path (docs/decisions/network-reads.md). The `onread` option avoids that, but works only
// for a TLSSocket that does not wrap another socket. So we pass no socket to the constructor, and inject the
// accepted socket through two undocumented methods that the constructor calls. If those methods change, we
// fall back to `data` events.
import type net from 'node:net';
import type tls from 'node:tls';
import type { NodeConnection } from './node-connection.ts';

/** The maximum size of a TLS record. */
export const TLS_RECORD_BYTES = 16 * 1024;

interface ReadingSocketOptions extends tls.TLSSocketOptions {
  readonly onread: net.OnReadOpts;
  readonly accepted: net.Socket & { readonly _handle?: object };
}

interface TlsSocketInternals extends tls.TLSSocket {
  readonly _tlsOptions: ReadingSocketOptions;
  _wrapHandle(wrap: net.Socket, handle: object | undefined, isBeingWritten: boolean): unknown;
  _init(socket: net.Socket, wrap: net.Socket): void;
}

interface SocketClass {
  new (socket: undefined, options: ReadingSocketOptions): TlsSocketInternals;
  readonly prototype: Partial<TlsSocketInternals>;
}

/** Created on first use, because node:tls is slow to load. */
let ReadingSocket: SocketClass | undefined;

/**
 * Creates the TLS socket. The caller must attach it to `connection`.
 *
 * @param accepted a socket that has not been read from or written to
 */
export function createServerTlsSocket(
  accepted: net.Socket,
  connection: NodeConnection,
  options: tls.TLSSocketOptions,
): tls.TLSSocket {
  const { TLSSocket } = process.getBuiltinModule('node:tls');
  ReadingSocket ??= readingSocketClass(TLSSocket as unknown as SocketClass);
  if (ReadingSocket === undefined) return new TLSSocket(accepted, options);
  const onread = connection.onread(Buffer.allocUnsafeSlow(TLS_RECORD_BYTES));
  return new ReadingSocket(undefined, { ...options, onread, accepted });
}

function readingSocketClass(Base: SocketClass): SocketClass | undefined {
  if (Base.prototype['_wrapHandle']?.length !== 3 || Base.prototype['_init']?.length !== 2) return undefined;
  return class extends Base {
    override _wrapHandle(): unknown {
      const { accepted } = this['_tlsOptions'];
      return super['_wrapHandle'](accepted, accepted['_handle'], false);
    }

    override _init(): void {
      const { accepted } = this['_tlsOptions'];
      super['_init'](accepted, accepted);
    }
  };
}
