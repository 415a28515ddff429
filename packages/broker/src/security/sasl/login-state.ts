// The SASL state machine of a connection (KIP-43, KIP-152, KIP-368), as a pure function.
//
//   handshake --SaslHandshake--> exchange --accepted--> authenticated
//       |                         |    ^                      |
//       | unsupported mechanism   |    +----SaslHandshake-----+   (reauthentication)
//       v                         | rejected
//     failed <--------------------+
//
// A session that has a lifetime must reauthenticate on the same connection, as the same user. After it
// expires, only SaslHandshake is allowed.
//
// Invariants:
// - Only an accepted exchange leads to `authenticated`.
// - `failed` is final. The connection closes once the response has been sent.
import { ApiKey } from '@moldau/protocol';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { Step } from './exchange.ts';
import { PEER_MECHANISM } from './membership.ts';

/** Reauthenticating more often than this returns ILLEGAL_SASL_STATE, as in Kafka. */
const LEAST_BETWEEN_LOGINS_MS = 1000;

export interface Session {
  readonly user: string;
  readonly mechanism: string;
  /** See SaslStep. */
  readonly byToken: boolean;
  /** On the monotonic clock. Undefined if the session does not expire. */
  readonly endsMs: number | undefined;
}

export type LoginState =
  | { readonly at: 'handshake' }
  | {
      readonly at: 'exchange';
      readonly mechanism: string;
      /**
       * True if tokens are wrapped in SaslAuthenticate requests. False for SaslHandshake v0 clients, which
       * send raw length-prefixed tokens.
       */
      readonly framed: boolean;
      readonly begunMs: number;
      /** The current session, if this is a reauthentication. */
      readonly before: Session | undefined;
    }
  | { readonly at: 'in'; readonly session: Session; readonly begunMs: number }
  | { readonly at: 'out' };

export type LoginEvent =
  | { readonly kind: 'handshake'; readonly mechanism: string; readonly framed: boolean }
  | { readonly kind: 'step'; readonly step: Step };

export interface LoginAnswer {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
  readonly message: Uint8Array;
  /** The session lifetime, or 0 if the session does not expire. */
  readonly lifetimeMs: number;
}

export interface LoginTime {
  readonly monotonicMs: number;
  /** Since the Unix epoch. */
  readonly nowMs: number;
}

export interface Offered {
  /** Keyed by mechanism name. */
  readonly mechanisms: ReadonlyMap<string, { readonly maxReauthMs: number }>;
}

/** The state on a listener that does not require SASL. */
export const OPEN: LoginState = {
  at: 'in',
  session: { user: 'ANONYMOUS', mechanism: '', byToken: false, endsMs: undefined },
  begunMs: 0,
};

export interface Advanced {
  readonly state: LoginState;
  readonly answer: LoginAnswer;
}

const NOTHING = Buffer.alloc(0);

/** Returns true if the API is allowed in this state. */
export function admits(state: LoginState, apiKey: number, monotonicMs: number): boolean {
  switch (state.at) {
    case 'handshake':
      return apiKey === ApiKey.ApiVersions || apiKey === ApiKey.SaslHandshake;
    case 'exchange':
      // The ApiVersions handler responds with ILLEGAL_SASL_STATE and fails the authentication.
      return apiKey === ApiKey.SaslAuthenticate || apiKey === ApiKey.ApiVersions;
    case 'in':
      return (
        apiKey === ApiKey.SaslHandshake ||
        state.session.endsMs === undefined ||
        monotonicMs < state.session.endsMs
      );
    default:
      return false;
  }
}

export function advance(state: LoginState, event: LoginEvent, offered: Offered, time: LoginTime): Advanced {
  return event.kind === 'handshake'
    ? handshake(state, event, offered, time)
    : stepped(state, event.step, offered, time);
}

function handshake(
  state: LoginState,
  { mechanism, framed }: LoginEvent & { readonly kind: 'handshake' },
  { mechanisms }: Offered,
  { monotonicMs }: LoginTime,
): Advanced {
  // Other brokers authenticate even on listeners that do not require SASL.
  const again = state.at === 'in' && !(state === OPEN && mechanism === PEER_MECHANISM) ? state : undefined;
  const tooEarly =
    again !== undefined &&
    (again.session.endsMs === undefined || monotonicMs - again.begunMs < LEAST_BETWEEN_LOGINS_MS);
  if (tooEarly || (state.at !== 'in' && state.at !== 'handshake'))
    return { state, answer: failed(ErrorCode.ILLEGAL_SASL_STATE, null) };
  if (!mechanisms.has(mechanism))
    return { state: { at: 'out' }, answer: failed(ErrorCode.UNSUPPORTED_SASL_MECHANISM, null) };
  const before = again?.session;
  return {
    state: { at: 'exchange', mechanism, framed, begunMs: monotonicMs, before },
    answer: succeeded(NOTHING, 0),
  };
}

function stepped(state: LoginState, step: Step, { mechanisms }: Offered, time: LoginTime): Advanced {
  if (state.at !== 'exchange')
    return {
      state,
      answer: failed(
        ErrorCode.ILLEGAL_SASL_STATE,
        'SaslAuthenticate request received after successful authentication',
      ),
    };
  const { mechanism, before } = state;
  if (before !== undefined && before.mechanism !== mechanism)
    return out(
      `SASL mechanism '${mechanism}' requested by client is not supported for re-authentication of mechanism '${before.mechanism}'`,
    );
  if (step.kind === 'challenge') return { state, answer: succeeded(step.answer, 0) };
  if (step.kind === 'refused') {
    const what = before === undefined ? 'authentication' : 're-authentication';
    return out(
      step.reason ??
        `Authentication failed during ${what} due to invalid credentials with SASL mechanism ${mechanism}`,
    );
  }
  if (before !== undefined && before.user !== step.user)
    return out(
      `Cannot change principals during re-authentication from User:${before.user}: User:${step.user}`,
    );
  const { user, byToken = false } = step;
  const lifetimeMs = lifetime(step.untilMs, mechanisms.get(mechanism)?.maxReauthMs ?? 0, time.nowMs);
  const endsMs = lifetimeMs === undefined ? undefined : time.monotonicMs + lifetimeMs;
  return {
    state: { at: 'in', session: { user, mechanism, byToken, endsMs }, begunMs: state.begunMs },
    answer: succeeded(step.answer, lifetimeMs ?? 0),
  };
}

function lifetime(untilMs: number | undefined, maxReauthMs: number, nowMs: number): number | undefined {
  const ends = [untilMs === undefined ? Infinity : untilMs - nowMs, maxReauthMs > 0 ? maxReauthMs : Infinity];
  const least = Math.min(...ends);
  return least === Infinity ? undefined : Math.max(0, Math.floor(least));
}

const out = (reason: string): Advanced => ({
  state: { at: 'out' },
  answer: failed(ErrorCode.SASL_AUTHENTICATION_FAILED, reason),
});

const failed = (errorCode: ErrorCode, errorMessage: string | null): LoginAnswer => ({
  errorCode,
  errorMessage,
  message: NOTHING,
  lifetimeMs: 0,
});

const succeeded = (message: Uint8Array, lifetimeMs: number): LoginAnswer => ({
  errorCode: ErrorCode.NONE,
  errorMessage: null,
  message,
  lifetimeMs,
});
