// Derives SCRAM credentials from delegation tokens, with the token's HMAC as the password.
//
// The HMAC cannot be guessed, so it needs no key stretching. Clients still require the usual iteration count,
// which makes deriving a credential expensive. A credential is therefore derived on first use and then
// cached.
import type { Clock, Random } from '@moldau/runtime';
import type { DelegationToken, ScramCredential } from '../../metadata-image/credentials.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { saltedPassword, toScramCredential } from '../scram-credentials.ts';
import { isValid } from './delegation-tokens.ts';
import { computeTokenHmac } from './token-hmac.ts';

const ITERATIONS = 4096;
const SALT_BYTES = 24;

export interface TokenCredential {
  readonly credential: ScramCredential;
  readonly token: DelegationToken;
}

export interface TokenCredentialDeps {
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
  /** Returns the current metadata image. */
  readonly image: () => MetadataImage;
  /** The key for token HMACs (`delegation.token.secret.key`), or undefined if none is configured. */
  readonly tokenKey: string | undefined;
  /** If false, hashing runs synchronously on the event loop. */
  readonly useThreads: boolean;
}

export class TokenCredentials {
  readonly #mechanism: number;
  readonly #deps: TokenCredentialDeps;
  /**
   * The derived credentials, keyed by token object. A renewal replaces the token object, so the credential is
   * then derived again.
   */
  readonly #cache = new WeakMap<DelegationToken, Promise<ScramCredential>>();

  constructor(mechanism: number, deps: TokenCredentialDeps) {
    this.#mechanism = mechanism;
    this.#deps = deps;
  }

  /**
   * Returns the token and its SCRAM credential. Resolves to undefined if the token does not exist or has
   * expired, or if no token key is configured.
   */
  async find(id: string): Promise<TokenCredential | undefined> {
    const { clock, image, tokenKey } = this.#deps;
    const token = image().delegationTokens.get(id);
    if (token === undefined || tokenKey === undefined || !isValid(token, clock.now())) return undefined;
    let derived = this.#cache.get(token);
    if (derived === undefined) {
      derived = this.#derive(token, tokenKey);
      this.#cache.set(token, derived);
    }
    return { credential: await derived, token };
  }

  async #derive({ id }: DelegationToken, key: string): Promise<ScramCredential> {
    const { random, useThreads } = this.#deps;
    const salting = { mechanism: this.#mechanism, iterations: ITERATIONS, salt: random.bytes(SALT_BYTES) };
    const password = computeTokenHmac(id, key).toString('base64');
    return toScramCredential({
      name: id,
      ...salting,
      saltedPassword: await saltedPassword(password, salting, useThreads),
    });
  }
}
