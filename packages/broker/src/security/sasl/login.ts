// The login of one connection: the state (login-state.ts) with the exchange that is under way.
//
// Must stay true: whoever is refused waits for his answer, and so does the client behind him: guessing is slow, and tells nothing by its time.
import type { Clock } from '@moldau/runtime';
import { emptyImage } from '../../image/apply-change.ts';
import type { MetadataImage } from '../../image/image.ts';
import { canAuthenticate, validUntilMs, type StoredCredential } from '../revocation.ts';
import { refused, type Exchange } from './exchange.ts';
import { admits, advance, OPEN, type LoginAnswer, type LoginEvent, type LoginState } from './login-state.ts';
import { PEER_MECHANISM } from './membership.ts';

/** The other end of a connection, as far as the connection tells. */
export interface Caller {
  readonly address: string;
  /** See SecuredPeer; empty without TLS. */
  readonly binding: () => Uint8Array;
}

/** A mechanism as a listener offers it. */
export interface OfferedMechanism {
  /** See MechanismSettings. */
  readonly maxReauthMs: number;
  begin(caller: Caller): Exchange;
}

/** How one logs in at a listener. */
export interface LoginRules {
  /** Nobody is asked to log in. */
  readonly open: boolean;
  /** By name, in the order in which clients are told of them. */
  readonly mechanisms: ReadonlyMap<string, OfferedMechanism>;
  /** `connection.failed.authentication.delay.ms` */
  readonly failureDelayMs: () => number;
  readonly clock: Clock;
  /** The current metadata, which holds the credentials that can be revoked. */
  readonly image: () => MetadataImage;
}

/** Kafka's name for who has not authenticated. */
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

  /** The name of the user, once there is one. */
  get user(): string | undefined {
    const state = this.#state;
    if (state.at === 'in') return state.session.user;
    return state.at === 'exchange' ? state.before?.user : undefined;
  }

  /** He has shown a delegation token, not a password. */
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

  /** Somebody is logged in, or nobody need be. */
  get done(): boolean {
    return this.#state.at === 'in';
  }

  /** It has failed for good: the connection ends. */
  get failed(): boolean {
    return this.#state.at === 'out';
  }

  /** The next frame is a message of the mechanism, without a header. */
  get expectsBareMessage(): boolean {
    return this.#state.at === 'exchange' && !this.#state.framed;
  }

  /** Names of mechanisms. */
  get offered(): string[] {
    return [...this.#rules.mechanisms.keys()].filter((name) => name !== PEER_MECHANISM);
  }

  /** Whether the API may be asked now. */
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

  /** @param framed messages will come in SaslAuthenticate requests */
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

/** Of who need not log in. */
export const openLogin = (clock: Clock): Login =>
  new Login({ open: true, mechanisms: new Map(), clock, failureDelayMs: () => 0, image: emptyImage }, NOBODY);
