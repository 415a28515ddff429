// The interface for broker-to-broker requests. They carry transaction markers, partition verifications, share
// partition state, dead letters and cluster membership checks. A broker can send a request to itself, which
// needs no connection.
//
// Invariants:
// - Every request gets either a response or a PeerError.
// - Requests are never retried here. A caller that retries must know that the request is idempotent.
import type { Codec } from '@moldau/protocol';

/** The request and response codecs of a Kafka API. */
export interface PeerApi<Request, Response> {
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
}

export interface Peers {
  /** Sends a request at the highest API version, which all brokers support. Rejects with a PeerError. */
  send<Request, Response>(
    brokerId: number,
    api: PeerApi<Request, Response>,
    message: Request,
  ): Promise<Response>;
  /** Closes all connections and rejects pending requests. */
  close(): void;
}

/**
 * After any of these errors, the request may or may not have been executed.
 * - `UNKNOWN_BROKER`: the broker is not, or is no longer, in the metadata.
 * - `UNREACHABLE`: connecting failed, or the connection closed before the response.
 * - `TIMED_OUT`: no response arrived within the request timeout.
 * - `CLOSED`: this broker is shutting down.
 */
export type PeerErrorCode = 'UNKNOWN_BROKER' | 'UNREACHABLE' | 'TIMED_OUT' | 'CLOSED';

export class PeerError extends Error {
  override readonly name = 'PeerError';
  readonly code: PeerErrorCode;
  constructor(code: PeerErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}
