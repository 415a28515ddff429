// Authenticates webhook requests, either with signatures or with OAuth 2.0 access tokens from the client
// credentials grant (RFC 6749, section 4.4).
//
// Signatures follow the Standard Webhooks specification, which has verification libraries in most languages:
//
//     webhook-id: clicks+0+17+42+9f86d081884c
//     webhook-timestamp: 1797768000
//     webhook-signature: v1,BASE64(HMAC-SHA256(id.timestamp.body))
//
// A token is reused until the receiver rejects it.
//
// Invariant: no error message contains a token or a secret.

import { createHmac } from 'node:crypto';
import { RetriableError } from '../../api/connector.ts';
import { AccessError } from '../../toolkit/access-error.ts';
import { basicAuthHeader, exchange, type Transport } from '../../toolkit/http-client.ts';

export interface OAuthOptions {
  readonly tokenUrl: string;
  readonly clientId: string;
  readonly clientSecret: string;
  readonly scope: string | undefined;
  /**
   * How the client credentials are sent: with basic authentication (`header`) or as form parameters (`url`).
   */
  readonly mode: 'header' | 'url';
  /** The field of the response that holds the token. */
  readonly tokenField: string;
  readonly timeoutMs: number;
  readonly transport: Transport | undefined;
}

export class OAuthClient {
  readonly #options: OAuthOptions;
  #token: string | undefined;

  constructor(options: OAuthOptions) {
    this.#options = options;
  }

  /**
   * Returns the value of the Authorization header.
   *
   * @param refresh whether to request a new token even if one is cached
   */
  async authorization(refresh: boolean, signal: AbortSignal): Promise<string> {
    if (refresh || this.#token === undefined) this.#token = await this.#requestToken(signal);
    return `Bearer ${this.#token}`;
  }

  async #requestToken(signal: AbortSignal): Promise<string> {
    const { tokenUrl, clientId, clientSecret, scope, mode, tokenField, timeoutMs, transport } = this.#options;
    const body = new URLSearchParams({
      grant_type: 'client_credentials',
      ...(scope === undefined ? {} : { scope }),
      ...(mode === 'url' ? { client_id: clientId, client_secret: clientSecret } : {}),
    });
    const headers = mode === 'header' ? basicAuthHeader(clientId, clientSecret) : {};
    const endpoint = {
      displayName: 'The token endpoint',
      configKey: 'oauth2.token.url',
      timeoutMs,
      headers,
      transport,
    };
    const { status, text } = await exchange(
      endpoint,
      tokenUrl,
      { method: 'POST', body, redirect: 'manual' },
      signal,
    );
    const summary = `The token endpoint at ${new URL(tokenUrl).origin} responded with ${status}`;
    if (status >= 500 || status === 408 || status === 429) throw new RetriableError(`${summary}.`);
    if (status >= 300)
      throw new AccessError(`${summary}. Check "oauth2.client.id" and "oauth2.client.secret".`);
    let token: unknown;
    try {
      token = (JSON.parse(text) as Record<string, unknown>)[tokenField];
    } catch {
      // The body is not a JSON object. Fall through to the error below.
    }
    if (typeof token === 'string' && /^[!-~]+$/.test(token)) return token;
    throw new AccessError(
      `${summary}, but without a token in "${tokenField}". Check "oauth2.token.property".`,
    );
  }
}

const MIN_KEY_BYTES = 16;

/**
 * Decodes the key in a secret such as `whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw`. Returns undefined if the
 * secret is malformed or too short.
 */
export function signingKey(secret: string): Buffer | undefined {
  const text = secret.replace(/^whsec_/, '');
  const key = Buffer.from(text, 'base64');
  return /^[A-Za-z0-9+/]+=*$/.test(text) && key.length >= MIN_KEY_BYTES ? key : undefined;
}

/**
 * Returns the timestamp and signature headers of a request.
 *
 * @param now milliseconds since the Unix epoch
 */
export function signatureHeaders(
  key: Buffer,
  id: string,
  body: string | Uint8Array,
  now: number,
): Record<string, string> {
  const seconds = Math.floor(now / 1000);
  const signature = createHmac('sha256', key).update(`${id}.${seconds}.`).update(body).digest('base64');
  return { 'webhook-timestamp': String(seconds), 'webhook-signature': `v1,${signature}` };
}
