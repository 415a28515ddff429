// Validates JWTs for OAUTHBEARER with the jose library: signature, expiry, issuer and audience.
//
// The JWKS is fetched for the first token. It is fetched again after the refresh interval, or when a token
// has an unknown key ID, but at most once per retry interval.
//
// Invariants:
// - Cached keys stay in use while the JWKS endpoint is unavailable.
// - Tokens with made-up key IDs cannot force repeated fetches.
import type { Clock } from '@moldau/runtime';
import { createLocalJWKSet, errors, jwtVerify, type JSONWebKeySet, type JWTPayload } from 'jose';
import type { OauthSettings } from '../../settings/oauth-settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { CheckToken } from './oauth-bearer.ts';

/** Fetches the text at a URL. */
export type ReadUrl = (url: string) => Promise<string>;

export interface TokenSurroundings {
  readonly clock: Clock;
  readonly readUrl: ReadUrl;
  readonly logger: Logger;
}

type Keys = ReturnType<typeof createLocalJWKSet>;

export class SignedTokens {
  readonly #settings: OauthSettings;
  readonly #surroundings: TokenSurroundings;
  #keys: Keys | undefined;
  #readMs = -Infinity;
  #reading: Promise<void> | undefined;

  constructor(settings: OauthSettings, surroundings: TokenSurroundings) {
    this.#settings = settings;
    this.#surroundings = surroundings;
  }

  readonly check: CheckToken = async (token) => {
    const age = this.#surroundings.clock.monotonic() - this.#readMs;
    if (this.#keys === undefined || age >= this.#settings.refreshMs) await this.#read();
    try {
      return await this.#verify(token).catch(async (error: unknown) => {
        if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
        await this.#read();
        return await this.#verify(token);
      });
    } catch (error) {
      if (!(error instanceof errors.JOSEError)) throw error;
      // The message names the invalid claim and contains no part of the token.
      this.#surroundings.logger.info({ event: 'auth.jwt_rejected', reason: error.message }, 'JWT rejected');
      return undefined;
    }
  };

  async #verify(token: string): ReturnType<CheckToken> {
    const { expectedIssuer, expectedAudience, clockSkewSeconds, userClaim } = this.#settings;
    if (this.#keys === undefined) return undefined;
    const { payload } = await jwtVerify(token, this.#keys, {
      ...(expectedIssuer === undefined ? {} : { issuer: expectedIssuer }),
      ...(expectedAudience.length === 0 ? {} : { audience: [...expectedAudience] }),
      clockTolerance: clockSkewSeconds,
      currentDate: new Date(this.#surroundings.clock.now()),
      requiredClaims: ['exp', userClaim],
    });
    const user = (payload as JWTPayload & Record<string, unknown>)[userClaim];
    return typeof user !== 'string' || user.trim() === ''
      ? undefined
      : { user, untilMs: (payload.exp as number) * 1000 };
  }

  #read(): Promise<void> {
    const { clock, readUrl, logger } = this.#surroundings;
    const { keysUrl, retryMs } = this.#settings;
    if (this.#reading !== undefined) return this.#reading;
    if (clock.monotonic() - this.#readMs < retryMs) return Promise.resolve();
    this.#readMs = clock.monotonic();
    this.#reading = readUrl(keysUrl)
      .then((text) => {
        this.#keys = createLocalJWKSet(JSON.parse(text) as JSONWebKeySet);
      })
      .catch((error: unknown) => {
        const reason = (error as Error).message;
        logger.warn({ event: 'auth.jwks_fetch_failed', url: keysUrl, reason }, 'failed to fetch the JWKS');
      })
      .finally(() => (this.#reading = undefined));
    return this.#reading;
  }
}
