// Authenticates one connection by driving the state machine (login-state.ts) and the current SASL exchange.
//
// Invariants: the response to a failed attempt is delayed, which slows password guessing and masks timing
// differences.
import type { Clock } from '@moldau/runtime';
import { emptyImage } from '../../image/apply-change.ts';
import type { MetadataImage } from '../../image/image.ts';
import { canAuthenticate, validUntilMs, type StoredCredential } from '../revocation.ts';
import { refused, type Exchange } from './exchange.ts';
import { admits, advance, OPEN, type LoginAnswer, type LoginEvent, type LoginState } from './login-state.ts';
import { PEER_MECHANISM } from './membership.ts';

/** The remote end of a connection. */
export interface Caller {
  readonly address: string;
  /** The TLS channel binding (see `SecuredPeer`). Empty without TLS. */
  readonly binding: () => Uint8Array;
}

/** A mechanism that is enabled on a listener. */
export interface OfferedMechanism {
  /** `connections.max.reauth.ms`. 0 means no limit. */
  readonly maxReauthMs: number;
  begin(caller: Caller): Exchange;
}

/** How clients authenticate on a listener. */
export interface LoginRules {
  /** True if the listener does not require SASL. */
  readonly open: boolean;
  /** Keyed by name, in the order in which they are advertised. */
  readonly mechanisms: ReadonlyMap<string, OfferedMechanism>;
  /** `connection.failed.authentication.delay.ms` */
  readonly failureDelayMs: () => number;
  readonly clock: Clock;
  /** The current metadata, which holds the credentials that can be revoked. */
  readonly image: () => MetadataImage;
}

/** Kafka's user name for an unauthenticated client. */
export const ANONYMOUS = 'ANONYMOUS';

const NOBODY: Caller = { address: '', binding: () => Buffer.alloc(0) };

export class Login {
  readonly #rules: LoginRules;
  readonly #caller: Caller;
  #state: LoginState;
  #exchange: Exchange | undefined;
  /** From the last successful authentication. */
  #credential: StoredCredential | undefined;

  constructor(rules: LoginRules, caller: Caller) {
    this.#rules = rules;
    this.#caller = caller;
    this.#state = rules.open ? OPEN : { at: 'handshake' };
  }

  /** The user name, or undefined before the first successful authentication. */
  get user(): string | undefined {
    const state = this.#state;
    if (state.at === 'in') return state.session.user;
    return state.at === 'exchange' ? state.before?.user : undefined;
  }

  /** True if the client authenticated with a delegation token. */
  get byToken(): boolean {
    return this.#state.at === 'in' && this.#state.session.byToken;
  }

  /**
   * When the credential stops being valid, in ms since the Unix epoch. See `validUntilMs`.
   * @param image pass the image of a metadata proposal to check the credential atomically with it
   */
  credentialValidUntilMs(image?: MetadataImage): number {
    if (this.#credential === undefined) return Infinity;
    return validUntilMs(image ?? this.#rules.image(), this.#credential);
  }

  /** True if the client has authenticated, or the listener does not require it. */
  get done(): boolean {
    return this.#state.at === 'in';
  }

  /** True if authentication failed. The connection must be closed. */
  get failed(): boolean {
    return this.#state.at === 'out';
  }

  /** True if the next frame is a raw SASL token without a Kafka header. */
  get expectsBareMessage(): boolean {
    return this.#state.at === 'exchange' && !this.#state.framed;
  }

  /** The mechanisms that are advertised to clients. */
  get offered(): string[] {
    return [...this.#rules.mechanisms.keys()].filter((name) => name !== PEER_MECHANISM);
  }

  /** Returns true if the API is allowed in the current state. */
  admits(apiKey: number): boolean {
    return admits(this.#state, apiKey, this.#rules.clock.monotonic());
  }

  /** Fails a SASL exchange that is in progress, which closes the connection. Returns whether there was one. */
  abortExchange(): boolean {
    if (this.#state.at !== 'exchange') return false;
    this.#state = { at: 'out' };
    this.#exchange = undefined;
    return true;
  }

  /** @param framed true if tokens will be wrapped in SaslAuthenticate requests */
  async handshake(mechanism: string, framed: boolean): Promise<LoginAnswer> {
    const answer = await this.#advance({ kind: 'handshake', mechanism, framed });
    if (this.#state.at === 'exchange')
      this.#exchange = this.#rules.mechanisms.get(mechanism)?.begin(this.#caller);
    return answer;
  }

  async authenticate(message: Uint8Array): Promise<LoginAnswer> {
    const step = (await this.#exchange?.next(message)) ?? refused();
    if (step.kind === 'accepted') {
      const { image, clock } = this.#rules;
      // The exchange read the credential at its start, which can be many seconds ago.
      if (step.credential !== undefined && !canAuthenticate(image(), step.credential, clock.now()))
        return this.#advance({ kind: 'step', step: refused() });
      this.#credential = step.credential;
    }
    return this.#advance({ kind: 'step', step });
  }

  async #advance(event: LoginEvent): Promise<LoginAnswer> {
    const { clock, failureDelayMs } = this.#rules;
    const time = { monotonicMs: clock.monotonic(), nowMs: clock.now() };
    const { state, answer } = advance(this.#state, event, this.#rules, time);
    this.#state = state;
    if (state.at === 'exchange') return answer;
    this.#exchange = undefined;
    if (state.at === 'out') await new Promise<void>((resolve) => clock.setTimer(failureDelayMs(), resolve));
    return answer;
  }
}

/** Creates an authenticator for a listener that does not require SASL. */
export const openLogin = (clock: Clock): Login =>
  new Login({ open: true, mechanisms: new Map(), clock, failureDelayMs: () => 0, image: emptyImage }, NOBODY);
