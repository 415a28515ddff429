// Derives SCRAM credentials from delegation tokens, with the token's HMAC as the password.
//
// The HMAC cannot be guessed, but clients require the usual iteration count. The credential is derived on
// first use and cached.
import type { Clock, Random } from '@moldau/runtime';
import type { DelegationToken } from '../../image/delegation-token.ts';
import type { MetadataImage } from '../../image/image.ts';
import type { ScramCredential } from '../../image/scram-credential.ts';
import { credentialOf } from '../scram/alter-credentials.ts';
import { saltedPassword } from '../scram/salted-password.ts';
import { isValid } from './change-tokens.ts';
import { secretOf } from './token-secret.ts';

const ITERATIONS = 4096;
const SALT_BYTES = 24;

export interface TokenLogin {
  readonly credential: ScramCredential;
  readonly token: DelegationToken;
}

export interface TokenLoginSurroundings {
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
  /** Returns the current metadata image. */
  readonly image: () => MetadataImage;
  /** `delegation.token.secret.key` */
  readonly tokenKey: string | undefined;
  /** If false, hashing runs synchronously on the event loop. */
  readonly threads: boolean;
}

export class TokenLogins {
  readonly #mechanism: number;
  readonly #surroundings: TokenLoginSurroundings;
  /** Keyed by token object, which a renewal replaces. */
  readonly #made = new WeakMap<DelegationToken, Promise<ScramCredential>>();

  constructor(mechanism: number, surroundings: TokenLoginSurroundings) {
    this.#mechanism = mechanism;
    this.#surroundings = surroundings;
  }

  /** Resolves to undefined if the token does not exist or has expired. */
  async find(id: string): Promise<TokenLogin | undefined> {
    const { clock, image, tokenKey } = this.#surroundings;
    const token = image().delegationTokens.get(id);
    if (token === undefined || tokenKey === undefined || !isValid(token, clock.now())) return undefined;
    let made = this.#made.get(token);
    if (made === undefined) {
      made = this.#make(token, tokenKey);
      this.#made.set(token, made);
    }
    return { credential: await made, token };
  }

  async #make({ id }: DelegationToken, key: string): Promise<ScramCredential> {
    const { random, threads } = this.#surroundings;
    const salting = { mechanism: this.#mechanism, iterations: ITERATIONS, salt: random.bytes(SALT_BYTES) };
    const password = secretOf(id, key).toString('base64');
    return credentialOf({
      name: id,
      ...salting,
      saltedPassword: await saltedPassword(password, salting, threads),
    });
  }
}
