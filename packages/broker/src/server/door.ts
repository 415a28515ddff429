// Per-listener security state, and the restrictions on connections that have not authenticated.
//
// Invariants: before a client has authenticated, only the requests needed for authentication are decoded.
import { ApiKey } from '@moldau/protocol';
import type { ListenerTls } from '@moldau/runtime';
import type { Login, LoginRules } from '../security/sasl/login.ts';
import type { BrokerSettings } from '../settings/broker-settings.ts';
import type { FrameLimits } from './frame-reader.ts';
import type { Answered } from './request-pipeline.ts';

/** No known client needs more than five requests to authenticate. */
export const MAX_REQUESTS_BEFORE_LOGIN = 20;
const LENGTH_SIZE = 4;
const API_KEY_SIZE = 2;

export interface Door {
  /** Upper case, as in `listeners`. */
  readonly name: string;
  readonly login: LoginRules;
  /** Undefined if the listener does not use TLS. */
  readonly tls: DoorTls | undefined;
}

export interface DoorTls {
  readonly listener: ListenerTls;
  /**
   * Maps a trusted client certificate to a principal.
   *
   * @throws if no mapping rule matches
   */
  userOf(certificate: Uint8Array): string;
}

/**
 * Returns frame limits that track the authentication state. Unauthenticated clients may only send small
 * frames.
 */
export function frameLimits(
  login: Login,
  { socketRequestMaxBytes, saslServerMaxReceiveSize }: BrokerSettings,
): FrameLimits {
  const inside: FrameLimits = { maxFrameBytes: socketRequestMaxBytes };
  if (login.done) return inside;
  const outside: FrameLimits = {
    maxFrameBytes: Math.min(socketRequestMaxBytes, saslServerMaxReceiveSize),
    setting: 'sasl.server.max.receive.size',
  };
  const now = (): FrameLimits => (login.done ? inside : outside);
  return {
    get maxFrameBytes() {
      return now().maxFrameBytes;
    },
    get setting() {
      return now().setting;
    },
  };
}

/**
 * Returns the reason to close the connection instead of serving this request, or undefined if the request is
 * allowed.
 *
 * @param count the number of requests sent without authentication, including this one
 */
export function refusalAtTheDoor(frame: Buffer, login: Login, count: number): string | undefined {
  if (count > MAX_REQUESTS_BEFORE_LOGIN)
    return `the client sent ${MAX_REQUESTS_BEFORE_LOGIN} requests without authenticating`;
  const apiKey = frame.length < API_KEY_SIZE ? -1 : frame.readInt16BE(0);
  if (login.admits(apiKey)) return undefined;
  if (login.done) return 'the session expired and the client did not reauthenticate (connections.max.reauth.ms)';
  const name = Object.entries(ApiKey).find(([, key]) => key === apiKey)?.[0];
  return name === undefined
    ? 'the listener requires SASL authentication, but the client did not send a Kafka request (it ' + 'may be using TLS or another protocol)'
    : `the listener requires SASL authentication, but the client sent ${name}`;
}

/** Frames a raw SASL token, which has no Kafka response header (SaslHandshake v0). */
export function bareAnswer(message: Uint8Array): Answered {
  const length = Buffer.alloc(LENGTH_SIZE);
  length.writeInt32BE(message.length);
  return { chunks: [length, message], sent: undefined };
}
