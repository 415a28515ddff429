// What somebody has to prove who logs in by SCRAM with a delegation token: that he knows its secret, as if that were a password.
//
// A secret cannot be guessed, but clients insist on the usual work. It is done once for each token, when it is first used.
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
  /** The one of now. */
  readonly image: () => MetadataImage;
  /** See TokenSettings. */
  readonly tokenKey: string | undefined;
  /** False: there are no other threads. */
  readonly threads: boolean;
}

export class TokenLogins {
  readonly #mechanism: number;
  readonly #surroundings: TokenLoginSurroundings;
  /** By what is kept of the token: that is replaced when it is renewed. */
  readonly #made = new WeakMap<DelegationToken, Promise<ScramCredential>>();

  constructor(mechanism: number, surroundings: TokenLoginSurroundings) {
    this.#mechanism = mechanism;
    this.#surroundings = surroundings;
  }

  /** Undefined: there is no such token, or it is over. */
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
