// Per-listener security state, and the restrictions on connections that have not authenticated.
//
// Invariant: before a client has authenticated, only the requests needed for authentication are decoded.
import { ApiKey } from '@moldau/protocol';
import type { ListenerTls } from '@moldau/runtime';
import type { SaslAuthenticator, AuthenticationPolicy } from '../security/sasl/authenticator.ts';
import type { BrokerConfig } from '../config/broker-config.ts';
import { type FrameLimits, LENGTH_SIZE } from './frame-reader.ts';
import type { EncodedResponse } from './request-pipeline.ts';

/**
 * The number of requests that a client may send before it has authenticated. No known client needs more than
 * five.
 */
export const MAX_UNAUTHENTICATED_REQUESTS = 20;
const API_KEY_SIZE = 2;

export interface ListenerContext {
  /** The listener name in upper case, as in the `listeners` config. */
  readonly name: string;
  readonly authentication: AuthenticationPolicy;
  /** The listener's TLS context, or undefined if the listener does not use TLS. */
  readonly tls: ListenerTlsContext | undefined;
}

export interface ListenerTlsContext {
  readonly listener: ListenerTls;
  /**
   * Maps a trusted client certificate to a principal.
   *
   * @throws if no mapping rule matches
   */
  toPrincipal(certificate: Uint8Array): string;
}

/**
 * Returns frame limits that follow the connection's authentication state. Until a client has authenticated,
 * its frames are limited to `sasl.server.max.receive.size`.
 *
 * @param isInProcess returns true for a connection of this process, which is trusted and never authenticates
 */
export function createFrameLimits(
  authenticator: SaslAuthenticator,
  { socketRequestMaxBytes, saslServerMaxReceiveSize }: BrokerConfig,
  isInProcess: () => boolean,
): FrameLimits {
  const authenticated: FrameLimits = { maxFrameBytes: socketRequestMaxBytes };
  if (authenticator.isAuthenticated) return authenticated;
  const unauthenticated: FrameLimits = {
    maxFrameBytes: Math.min(socketRequestMaxBytes, saslServerMaxReceiveSize),
    configName: 'sasl.server.max.receive.size',
  };
  const current = (): FrameLimits =>
    authenticator.isAuthenticated || isInProcess() ? authenticated : unauthenticated;
  return {
    get maxFrameBytes() {
      return current().maxFrameBytes;
    },
    get configName() {
      return current().configName;
    },
  };
}

/**
 * Returns the reason to close the connection instead of serving this request, or undefined if the request is
 * allowed.
 *
 * @param count the number of requests sent without authentication, including this one
 */
export function checkUnauthenticatedRequest(
  frame: Buffer,
  authenticator: SaslAuthenticator,
  count: number,
): string | undefined {
  if (count > MAX_UNAUTHENTICATED_REQUESTS)
    return `the client sent ${MAX_UNAUTHENTICATED_REQUESTS} requests without authenticating`;
  const apiKey = frame.length < API_KEY_SIZE ? -1 : frame.readInt16BE(0);
  if (authenticator.allowsApi(apiKey)) return undefined;
  if (authenticator.isAuthenticated)
    return 'the session expired and the client did not reauthenticate (connections.max.reauth.ms)';
  const name = Object.entries(ApiKey).find(([, key]) => key === apiKey)?.[0];
  return name === undefined
    ? 'the listener requires SASL authentication, but the client did not send a Kafka request (it ' +
        'may be using TLS or another protocol)'
    : `the listener requires SASL authentication, but the client sent ${name}`;
}

/** Frames a raw SASL token, which has no Kafka response header (SaslHandshake v0). */
export function encodeRawSaslResponse(message: Uint8Array): EncodedResponse {
  const length = Buffer.alloc(LENGTH_SIZE);
  length.writeInt32BE(message.length);
  return { chunks: [length, message], onSent: undefined };
}
