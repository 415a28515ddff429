// Obtains access tokens from an OpenID Connect provider, with the authorization code flow and PKCE.
//
// Invariants:
// - The provider is contacted through HTTPS, unless it runs on this machine.
// - Concurrent requests of a session use its refresh token once, because a provider may revoke it on reuse.
import type { Clock } from '@moldau/runtime';
import * as oidc from 'openid-client';
import { ApiError } from '../api-error.ts';

const TIMEOUT_SECONDS = 10;
/** How long the result of a refresh is kept for requests that still carry the previous cookie. */
const REFRESH_MEMORY_MS = 30_000;
const MAX_REMEMBERED_REFRESHES = 1000;
/** A token is refreshed when this fraction of its lifetime has passed. */
const REFRESH_FRACTION = 0.8;

export interface OidcOptions {
  readonly issuer: string;
  readonly clientId: string;
  /** Undefined for a public client. */
  readonly clientSecret?: string | undefined;
  /** Parameters of the authorization request, as a query string. Default: `scope=openid`. */
  readonly parameters?: string | undefined;
}

/** The secrets that tie the provider's response to the browser that started the login. */
export interface OidcChecks {
  readonly pkceCodeVerifier: string;
  readonly expectedState: string;
  readonly expectedNonce: string;
}

export interface Tokens {
  readonly accessToken: string;
  /** Undefined if the provider issued no refresh token. `atMs` is in ms since the Unix epoch. */
  readonly refresh?: { readonly token: string; readonly atMs: number };
}

export class OidcClient {
  readonly #options: OidcOptions;
  readonly #clock: Clock;
  readonly #refreshes = new Map<string, Promise<Tokens | undefined>>();
  #discovery: Promise<oidc.Configuration> | undefined;

  constructor(options: OidcOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /** Returns the provider's login page, and the checks to pass to `finish()`. */
  async start(redirectUri: string): Promise<{ readonly url: string; readonly checks: OidcChecks }> {
    const checks = {
      pkceCodeVerifier: oidc.randomPKCECodeVerifier(),
      expectedState: oidc.randomState(),
      expectedNonce: oidc.randomNonce(),
    };
    const url = oidc.buildAuthorizationUrl(await this.#discover(), {
      scope: 'openid',
      ...Object.fromEntries(new URLSearchParams(this.#options.parameters)),
      redirect_uri: redirectUri,
      code_challenge: await oidc.calculatePKCECodeChallenge(checks.pkceCodeVerifier),
      code_challenge_method: 'S256',
      state: checks.expectedState,
      nonce: checks.expectedNonce,
    });
    return { url: url.href, checks };
  }

  /** Exchanges the code in `callbackUrl` for tokens. Throws if the provider's response fails a check. */
  async finish(callbackUrl: URL, checks: OidcChecks): Promise<Tokens> {
    return this.#toTokens(await oidc.authorizationCodeGrant(await this.#discover(), callbackUrl, checks));
  }

  /**
   * Resolves to undefined if the provider has ended the session.
   *
   * @throws ApiError 503 if the provider does not respond
   */
  refresh(token: string): Promise<Tokens | undefined> {
    const remembered = this.#refreshes.get(token);
    if (remembered !== undefined) return remembered;
    const refreshing = this.#discover()
      .then(async (provider) => this.#toTokens(await oidc.refreshTokenGrant(provider, token), token))
      .catch((cause: unknown) => {
        if (cause instanceof oidc.ResponseBodyError && cause.error === 'invalid_grant') return undefined;
        throw new ApiError(503, 'OIDC_UNAVAILABLE', 'The identity provider did not renew the token.', {
          cause,
        });
      });
    if (this.#refreshes.size < MAX_REMEMBERED_REFRESHES) {
      this.#refreshes.set(token, refreshing);
      this.#clock.setTimer(REFRESH_MEMORY_MS, () => this.#refreshes.delete(token));
    }
    return refreshing;
  }

  #toTokens(response: oidc.TokenEndpointResponse, previousRefreshToken?: string): Tokens {
    const { access_token: accessToken, refresh_token: token = previousRefreshToken } = response;
    if (token === undefined || response.expires_in === undefined) return { accessToken };
    const atMs = this.#clock.now() + response.expires_in * 1000 * REFRESH_FRACTION;
    return { accessToken, refresh: { token, atMs } };
  }

  #discover(): Promise<oidc.Configuration> {
    const { clientId, clientSecret } = this.#options;
    const issuer = new URL(this.#options.issuer);
    const isLocal = /^(?:localhost|127\.[\d.]+|\[::1\])$/.test(issuer.hostname);
    // Every provider must support Basic authentication of clients (RFC 6749, section 2.3.1).
    const authentication = clientSecret === undefined ? oidc.None() : oidc.ClientSecretBasic(clientSecret);
    return (this.#discovery ??= oidc
      .discovery(issuer, clientId, undefined, authentication, {
        timeout: TIMEOUT_SECONDS,
        execute: isLocal ? [oidc.allowInsecureRequests] : [],
      })
      .catch((error: unknown) => {
        this.#discovery = undefined;
        throw error;
      }));
  }
}
