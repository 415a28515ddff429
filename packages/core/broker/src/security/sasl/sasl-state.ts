// The SASL state machine of a connection (KIP-43, KIP-152, KIP-368), as a pure function.
//
//   handshake --SaslHandshake--> exchange --accepted--> authenticated
//       |                         |    ^                      |
//       | unsupported mechanism   |    +----SaslHandshake-----+   (reauthentication)
//       v                         | rejected
//     failed <--------------------+
//
// If a session has a limited lifetime, the client must reauthenticate on the same connection, as the same
// user. After the session expires, only SaslHandshake is allowed.
//
// Invariants:
// - Only an accepted exchange leads to `authenticated`.
// - `failed` is final. The connection closes once the response has been sent.
import { ApiKey, ErrorCode } from '@moldau/protocol';
import type { SaslStep } from './exchange.ts';
import { PEER_MECHANISM } from './peer-authentication.ts';

/**
 * The minimum time between the starts of two authentications on a connection. A reauthentication that starts
 * sooner gets ILLEGAL_SASL_STATE, as in Kafka.
 */
const MIN_REAUTHENTICATION_INTERVAL_MS = 1000;

interface SaslSession {
  readonly user: string;
  readonly mechanism: string;
  /** True if the client authenticated with a delegation token. */
  readonly usesDelegationToken: boolean;
  /** When the session expires, on the monotonic clock. Undefined if the session does not expire. */
  readonly expiresAtMs: number | undefined;
}

export type SaslState =
  | { readonly phase: 'handshake' }
  | {
      readonly phase: 'exchange';
      readonly mechanism: string;
      /**
       * True if tokens are wrapped in SaslAuthenticate requests. False for SaslHandshake v0 clients, which
       * send raw length-prefixed tokens.
       */
      readonly framed: boolean;
      readonly startedMs: number;
      /** The current session, if this is a reauthentication. */
      readonly previous: SaslSession | undefined;
    }
  | { readonly phase: 'authenticated'; readonly session: SaslSession; readonly startedMs: number }
  | { readonly phase: 'failed' };

export type SaslEvent =
  | { readonly kind: 'handshake'; readonly mechanism: string; readonly framed: boolean }
  | { readonly kind: 'step'; readonly step: SaslStep };

export interface SaslResponse {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
  readonly message: Uint8Array;
  /** The session lifetime, or 0 if the session does not expire. */
  readonly lifetimeMs: number;
}

export interface SaslTime {
  readonly monotonicMs: number;
  /** The wall-clock time, in ms since the Unix epoch. */
  readonly nowMs: number;
}

export interface EnabledMechanisms {
  /** The enabled mechanisms, by name. */
  readonly mechanisms: ReadonlyMap<string, { readonly maxReauthMs: number }>;
}

/** The initial state of a connection on a listener that does not require SASL. */
export const SASL_NOT_REQUIRED: SaslState = {
  phase: 'authenticated',
  session: { user: 'ANONYMOUS', mechanism: '', usesDelegationToken: false, expiresAtMs: undefined },
  startedMs: 0,
};

export interface SaslTransition {
  readonly state: SaslState;
  readonly response: SaslResponse;
}

const EMPTY_MESSAGE = Buffer.alloc(0);

/** Returns true if the API is allowed in this state. */
export function isApiAllowed(state: SaslState, apiKey: number, monotonicMs: number): boolean {
  switch (state.phase) {
    case 'handshake':
      return apiKey === ApiKey.ApiVersions || apiKey === ApiKey.SaslHandshake;
    case 'exchange':
      // ApiVersions is let through only so that its handler can respond with ILLEGAL_SASL_STATE and fail the
      // authentication.
      return apiKey === ApiKey.SaslAuthenticate || apiKey === ApiKey.ApiVersions;
    case 'authenticated':
      return (
        apiKey === ApiKey.SaslHandshake ||
        state.session.expiresAtMs === undefined ||
        monotonicMs < state.session.expiresAtMs
      );
    default:
      return false;
  }
}

export function transition(
  state: SaslState,
  event: SaslEvent,
  enabled: EnabledMechanisms,
  time: SaslTime,
): SaslTransition {
  return event.kind === 'handshake'
    ? onHandshake(state, event, enabled, time)
    : onStep(state, event.step, enabled, time);
}

function onHandshake(
  state: SaslState,
  { mechanism, framed }: SaslEvent & { readonly kind: 'handshake' },
  { mechanisms }: EnabledMechanisms,
  { monotonicMs }: SaslTime,
): SaslTransition {
  // Other brokers authenticate even on listeners that do not require SASL. Treat their handshake as a first
  // authentication, not as a reauthentication.
  const current =
    state.phase === 'authenticated' && !(state === SASL_NOT_REQUIRED && mechanism === PEER_MECHANISM)
      ? state
      : undefined;
  const isReauthNotAllowed =
    current !== undefined &&
    (current.session.expiresAtMs === undefined ||
      monotonicMs - current.startedMs < MIN_REAUTHENTICATION_INTERVAL_MS);
  if (isReauthNotAllowed || (state.phase !== 'authenticated' && state.phase !== 'handshake'))
    return { state, response: errorResponse(ErrorCode.ILLEGAL_SASL_STATE, null) };
  if (!mechanisms.has(mechanism))
    return {
      state: { phase: 'failed' },
      response: errorResponse(ErrorCode.UNSUPPORTED_SASL_MECHANISM, null),
    };
  const previous = current?.session;
  return {
    state: { phase: 'exchange', mechanism, framed, startedMs: monotonicMs, previous },
    response: successResponse(EMPTY_MESSAGE, 0),
  };
}

function onStep(
  state: SaslState,
  step: SaslStep,
  { mechanisms }: EnabledMechanisms,
  time: SaslTime,
): SaslTransition {
  if (state.phase !== 'exchange')
    return {
      state,
      response: errorResponse(
        ErrorCode.ILLEGAL_SASL_STATE,
        'SaslAuthenticate request received after successful authentication',
      ),
    };
  const { mechanism, previous } = state;
  if (previous !== undefined && previous.mechanism !== mechanism)
    return failAuthentication(
      `SASL mechanism '${mechanism}' requested by client is not supported for re-authentication of mechanism '${previous.mechanism}'`,
    );
  if (step.kind === 'challenge') return { state, response: successResponse(step.response, 0) };
  if (step.kind === 'rejected') {
    const phaseName = previous === undefined ? 'authentication' : 're-authentication';
    return failAuthentication(
      step.reason ??
        `Authentication failed during ${phaseName} due to invalid credentials with SASL mechanism ${mechanism}`,
    );
  }
  if (previous !== undefined && previous.user !== step.user)
    return failAuthentication(
      `Cannot change principals during re-authentication from User:${previous.user}: User:${step.user}`,
    );
  const { user, usesDelegationToken = false } = step;
  const lifetimeMs = sessionLifetimeMs(
    step.expiresAtMs,
    mechanisms.get(mechanism)?.maxReauthMs ?? 0,
    time.nowMs,
  );
  const expiresAtMs = lifetimeMs === undefined ? undefined : time.monotonicMs + lifetimeMs;
  return {
    state: {
      phase: 'authenticated',
      session: { user, mechanism, usesDelegationToken, expiresAtMs },
      startedMs: state.startedMs,
    },
    response: successResponse(step.response, lifetimeMs ?? 0),
  };
}

function sessionLifetimeMs(
  credentialExpiresAtMs: number | undefined,
  maxReauthMs: number,
  nowMs: number,
): number | undefined {
  const limits = [
    credentialExpiresAtMs === undefined ? Infinity : credentialExpiresAtMs - nowMs,
    maxReauthMs > 0 ? maxReauthMs : Infinity,
  ];
  const shortest = Math.min(...limits);
  return shortest === Infinity ? undefined : Math.max(0, Math.floor(shortest));
}

const failAuthentication = (reason: string): SaslTransition => ({
  state: { phase: 'failed' },
  response: errorResponse(ErrorCode.SASL_AUTHENTICATION_FAILED, reason),
});

const errorResponse = (errorCode: ErrorCode, errorMessage: string | null): SaslResponse => ({
  errorCode,
  errorMessage,
  message: EMPTY_MESSAGE,
  lifetimeMs: 0,
});

const successResponse = (message: Uint8Array, lifetimeMs: number): SaslResponse => ({
  errorCode: ErrorCode.NONE,
  errorMessage: null,
  message,
  lifetimeMs,
});
