// Validates JWTs for OAUTHBEARER with the jose library: signature, expiry, issuer and audience.
//
// The JSON Web Key Set (JWKS) is fetched when the first token arrives. It is fetched again after the refresh
// interval, or when a token has an unknown key ID. At most one fetch happens per retry interval.
// Invariants:
// - Cached keys stay in use while the JWKS endpoint is unavailable.
// - Tokens with made-up key IDs cannot force repeated fetches.
import type { Clock } from '@moldau/runtime';
import { createLocalJWKSet, errors, jwtVerify, type JSONWebKeySet, type JWTPayload } from 'jose';
import type { OauthConfig } from '../../config/sasl-config.ts';
import type { Logger } from '../../instrumentation/logger.ts';
import type { TokenValidator } from './oauth-bearer.ts';

/** Fetches the text at a URL. */
export type ReadUrl = (url: string) => Promise<string>;

export interface JwtValidatorDeps {
  readonly clock: Clock;
  readonly readUrl: ReadUrl;
  readonly logger: Logger;
}

type Keys = ReturnType<typeof createLocalJWKSet>;

export class JwtValidator {
  readonly #config: OauthConfig;
  readonly #deps: JwtValidatorDeps;
  #keys: Keys | undefined;
  #lastFetchAttemptMs = -Infinity;
  #fetching: Promise<void> | undefined;

  constructor(config: OauthConfig, deps: JwtValidatorDeps) {
    this.#config = config;
    this.#deps = deps;
  }

  readonly validate: TokenValidator = async (token) => {
    const age = this.#deps.clock.monotonic() - this.#lastFetchAttemptMs;
    if (this.#keys === undefined || age >= this.#config.refreshMs) await this.#fetchKeys();
    try {
      return await this.#verify(token).catch(async (error: unknown) => {
        if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
        await this.#fetchKeys();
        return await this.#verify(token);
      });
    } catch (error) {
      if (!(error instanceof errors.JOSEError)) throw error;
      // The error message is safe to log. It says which check failed, and does not contain the token.
      this.#deps.logger.info({ event: 'auth.jwt_rejected', reason: error.message }, 'JWT rejected');
      return undefined;
    }
  };

  async #verify(token: string): ReturnType<TokenValidator> {
    const { expectedIssuer, expectedAudience, clockSkewSeconds, userClaim } = this.#config;
    if (this.#keys === undefined) return undefined;
    const { payload } = await jwtVerify(token, this.#keys, {
      ...(expectedIssuer === undefined ? {} : { issuer: expectedIssuer }),
      ...(expectedAudience.length === 0 ? {} : { audience: [...expectedAudience] }),
      clockTolerance: clockSkewSeconds,
      currentDate: new Date(this.#deps.clock.now()),
      requiredClaims: ['exp', userClaim],
    });
    const user = (payload as JWTPayload & Record<string, unknown>)[userClaim];
    return typeof user !== 'string' || user.trim() === ''
      ? undefined
      : { user, expiresAtMs: (payload.exp as number) * 1000 };
  }

  #fetchKeys(): Promise<void> {
    const { clock, readUrl, logger } = this.#deps;
    const { keysUrl, retryMs } = this.#config;
    if (this.#fetching !== undefined) return this.#fetching;
    if (clock.monotonic() - this.#lastFetchAttemptMs < retryMs) return Promise.resolve();
    this.#lastFetchAttemptMs = clock.monotonic();
    this.#fetching = readUrl(keysUrl)
      .then((text) => {
        this.#keys = createLocalJWKSet(JSON.parse(text) as JSONWebKeySet);
      })
      .catch((error: unknown) => {
        // The user info and the query can hold a secret.
        const url = keysUrl.replace(/(?<=\/\/)[^/]*@|\?.*/gs, '');
        const reason = (error as Error).message.replaceAll(keysUrl, url);
        logger.warn({ event: 'auth.jwks_fetch_failed', url, reason }, 'failed to fetch the JWKS');
      })
      .finally(() => (this.#fetching = undefined));
    return this.#fetching;
  }
}
