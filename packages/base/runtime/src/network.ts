// The Network interface: byte streams between addresses. Data is pushed to a handler as it arrives. The
// receiver applies backpressure with `pause`.
import type { SecureContext } from 'node:tls';

export interface ConnectionHandler {
  /**
   * Called with received bytes. The network layer reuses the buffer after this call returns, so copy any
   * bytes that you need later.
   */
  data(bytes: Uint8Array): void;
  /**
   * Optionally supplies the buffer for the next read, which avoids copying large payloads. `data` then
   * receives the filled part of that buffer. The network layer calls this method after each `data` call.
   * Return undefined to use the network layer's own buffer.
   */
  readBuffer?(): Uint8Array | undefined;
  /**
   * Called after `write` has returned false, once the queued bytes have been handed to the operating system.
   */
  drain(): void;
  /**
   * Called exactly once, as the last callback, when either side closes the connection. `error` is undefined
   * after a graceful close.
   */
  closed(error: Error | undefined): void;
}

export interface Connection {
  /**
   * The peer's TLS identity, if the connection uses TLS. It is set once the handshake has completed. No data
   * is delivered before then.
   */
  readonly tlsPeer?: TlsPeer | undefined;
  readonly remote: Address;
  readonly local: Address;
  /**
   * Sends the buffers in order. They must not change until they have been sent.
   *
   * @param onSent called once, after the buffers have been handed to the operating system or discarded. The
   *   caller can then reuse them. The call can happen before `write` returns.
   * @returns false if the caller should wait for `drain`. Further writes are still queued, but use more
   *   memory.
   */
  write(buffers: readonly Uint8Array[], onSent?: () => void): boolean;
  /** Bytes accepted by `write` and not yet handed to the operating system. */
  readonly unsentBytes: number;
  /** Stops `data` callbacks until `resume` is called. Transport flow control then slows down the peer. */
  pause(): void;
  resume(): void;
  /** Sends the queued bytes, then closes the connection. */
  end(): void;
  /** Closes the connection immediately and discards unsent bytes. */
  destroy(error?: Error): void;
}

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Returns `host:port`, with an IPv6 host in brackets. */
export function formatAddress({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

export interface TlsPeer {
  /**
   * The verified client certificate in DER format. Undefined if the client presented none, and always
   * undefined for an outgoing connection.
   */
  readonly certificate: Uint8Array | undefined;
  /**
   * Returns keying material (RFC 5705) that only the two ends of this connection know. A signature over this
   * material cannot be replayed on another connection.
   */
  channelBinding(): Uint8Array;
}

/** The TLS options of a listener. */
export interface ListenerTls {
  /** Returns the certificates, key and protocol versions. Called for each new connection. */
  readonly context: () => SecureContext;
  /**
   * Whether the listener asks clients for a certificate. With `requested` or `required`, the listener closes
   * the connection if the certificate is not trusted. With `required`, it also closes the connection if the
   * client sends no certificate.
   */
  readonly clientAuth: 'none' | 'requested' | 'required';
}

export interface Listener {
  /** The bound address. If port 0 was requested, this contains the assigned port. */
  readonly address: Address;
  /** Stops accepting connections. Existing connections stay open. */
  close(): Promise<void>;
}

/** The client side of a Network. */
export interface Dialer {
  /**
   * Opens a connection. Rejects if the connection fails. If the implementation supports `signal`, it also
   * rejects soon after the signal is aborted.
   */
  connect(
    address: Address,
    open: (connection: Connection) => ConnectionHandler,
    signal?: AbortSignal,
  ): Promise<Connection>;
}

export interface Network extends Dialer {
  /**
   * Returns a dialer that connects over TLS and presents the certificate in `context`. It does not verify the
   * certificate of the server, so the caller must authenticate the server with `channelBinding`. Absent if
   * the network does not support TLS.
   */
  tlsDialer?(context: () => SecureContext): Dialer;
  /**
   * Listens on `address`. Port 0 selects a free port. `accept` returns the handler for a new connection, or
   * undefined to reject the connection. With TLS, `accept` runs before the handshake, so connection limits
   * also cover clients that never complete the handshake.
   */
  listen(
    address: Address,
    accept: (connection: Connection) => ConnectionHandler | undefined,
    tls?: ListenerTls,
  ): Promise<Listener>;
}

/** Returns each certificate of a PEM text. */
export function splitCertificates(text: string): string[] {
  return text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
}
