// A TLS socket over one that was accepted, which reads into memory of ours.
//
// Node allocates for every record that it decrypts, and to collect that costs twice as much as all else in receiving (docs/decisions/network-reads.md). Its
// `onread` option avoids it, but counts only for a TLSSocket that is given no socket. So this one is given none, and names the accepted one in the two
// methods by which Node's constructor takes a socket up. They are not documented: where they are not as known, bytes come by `data` events.
import type net from 'node:net';
import type tls from 'node:tls';
import type { NodeConnection } from './node-connection.ts';

/** The largest record of TLS. */
export const TLS_RECORD_BYTES = 16 * 1024;

interface Options extends tls.TLSSocketOptions {
  readonly onread: net.OnReadOpts;
  readonly accepted: net.Socket & { readonly _handle?: object };
}

interface Inside extends tls.TLSSocket {
  readonly _tlsOptions: Options;
  _wrapHandle(wrap: net.Socket, handle: object | undefined, isBeingWritten: boolean): unknown;
  _init(socket: net.Socket, wrap: net.Socket): void;
}

interface SocketClass {
  new (socket: undefined, options: Options): Inside;
  readonly prototype: Partial<Inside>;
}

/** Made at the first use: node:tls is slow to load. */
let ReadingSocket: SocketClass | undefined;

/** To be attached to `connection`. @param accepted nothing was read from it or written to it */
export function serverTlsSocket(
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
