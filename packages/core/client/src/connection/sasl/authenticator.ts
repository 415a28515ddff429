// Authenticates a connection with SASL. The last response can carry a session lifetime (KIP-368).
//   SaslHandshake(mechanism) ──> SaslAuthenticate(first) ──> ... ──> SaslAuthenticate(last) ──> session
//
// Invariants:
// - If the broker rejects the credentials, the error names the mechanism and the user, and includes the
//   broker's message and a hint.
// - An error never contains a password or token.

import { ErrorCode } from '@moldau/protocol';
import {
  newSaslAuthenticateRequest,
  saslAuthenticateRequest,
  saslAuthenticateResponse,
} from '@moldau/protocol/messages/sasl-authenticate';
import {
  newSaslHandshakeRequest,
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '@moldau/protocol/messages/sasl-handshake';
import type { Clock, Random } from '@moldau/runtime';
import { brokerError, clientError, type KafkaError } from '../../errors/kafka-error.ts';
import { type KafkaConnection, sendControlRequest } from '../kafka-connection.ts';
import type { OauthToken, SaslCustomOptions, SaslExchange, SaslOptions } from './sasl-options.ts';
import { SaltedPasswordCache, scram } from './scram.ts';

const SEPARATOR = '\u0001';

/**
 * The maximum number of messages that the client sends in one SASL exchange. No known mechanism needs more.
 */
const MAX_MESSAGES = 5;
/** A cached OAUTHBEARER token is not reused if it expires within this many ms. */
const TOKEN_REFRESH_MARGIN_MS = 60_000;
const MECHANISMS: readonly string[] = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'];

export class Authenticator {
  readonly #options: SaslOptions;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #tokenTimeout: number;
  readonly #passwords = new SaltedPasswordCache();
  #token: OauthToken | undefined;
  #tokenRequest: Promise<OauthToken> | undefined;

  /**
   * @param tokenTimeout timeout of the token callback, in ms
   * @throws KafkaError INVALID_ARGUMENT if the SASL options are invalid
   */
  // oxlint-disable-next-line eslint/max-params -- constructed in one place
  constructor(options: SaslOptions, clock: Clock, random: Random, tokenTimeout: number) {
    checkOptions(options);
    this.#tokenTimeout = tokenTimeout;
    this.#options = options;
    this.#clock = clock;
    this.#random = random;
  }

  /**
   * The error to report if connecting times out while the token callback is pending. Undefined if no callback
   * is pending.
   */
  get tokenTimeoutError(): KafkaError | undefined {
    return this.#tokenRequest === undefined ? undefined : tokenTimeoutError(this.#tokenTimeout);
  }

  /** The SASL options, with a token callback that shares the cached token. */
  get options(): SaslOptions {
    const options = this.#options;
    if (!('token' in options)) return options;
    return { mechanism: options.mechanism, token: () => this.#getToken(() => options.token()) };
  }

  /**
   * Authenticates the connection.
   *
   * @returns the session lifetime in ms, or 0 if the session does not expire
   * @throws KafkaError SASL_AUTHENTICATION_FAILED, UNSUPPORTED_SASL_MECHANISM, ILLEGAL_SASL_STATE,
   *   PROTOCOL_ERROR, CONNECTION_FAILED
   */
  async authenticate(connection: KafkaConnection): Promise<number> {
    const { host, port } = connection.options;
    const startedAt = this.#clock.now();
    const sasl = await this.#createExchange(`${host}:${port}`);
    const expiresAt = this.#token?.expiresAt ?? Infinity;
    await this.#handshake(connection);
    const versions = connection.versions!;
    const { apiKey, lowestVersion: min, highestVersion: max } = saslAuthenticateRequest;
    const version = versions.highest(apiKey, min, max);
    if (version === undefined) throw versions.unsupportedError({ apiKey, min, max }, connection.name);
    let message: Uint8Array | undefined = sasl.first();
    let lifetime = 0;
    for (let count = 0; message !== undefined; count++) {
      if (count === MAX_MESSAGES) {
        throw clientError(
          'PROTOCOL_ERROR',
          `the SASL exchange did not finish within ${MAX_MESSAGES} messages`,
          { broker: connection.name },
        );
      }
      const response: {
        errorCode: number;
        errorMessage: string | null;
        authBytes: Uint8Array;
        sessionLifetimeMs: number;
      } = await sendControlRequest(
        connection,
        saslAuthenticateRequest,
        saslAuthenticateResponse,
        newSaslAuthenticateRequest({ authBytes: message }),
        version,
      );
      // A process can be suspended for longer than a token lasts. The next attempt gets a new token.
      if (response.errorCode !== 0 && startedAt < expiresAt && expiresAt <= this.#clock.now())
        throw clientError('CONNECTION_FAILED', 'the OAUTHBEARER token expired during the authentication', {
          broker: connection.name,
          retriable: true,
        });
      if (response.errorCode !== 0)
        throw this.#authenticationError(connection, response.errorCode, response.errorMessage);
      lifetime = response.sessionLifetimeMs;
      message = await sasl.next(response.authBytes);
    }
    return lifetime;
  }

  async #createExchange(broker: string): Promise<SaslExchange> {
    const options = this.#options;
    if ('exchange' in options) return wrapCustomExchange(options, broker);
    switch (options.mechanism) {
      case 'PLAIN':
        return plain(options.username, options.password);
      case 'SCRAM-SHA-256':
        return scram('sha256', options, this.#random, this.#passwords);
      case 'SCRAM-SHA-512':
        return scram('sha512', options, this.#random, this.#passwords);
      default:
        return oauthBearer(await this.#getToken(() => options.token()));
    }
  }

  async #getToken(callback: () => Promise<OauthToken> | OauthToken): Promise<OauthToken> {
    const expiresAt = this.#token?.expiresAt;
    if (
      this.#token !== undefined &&
      expiresAt !== undefined &&
      expiresAt - TOKEN_REFRESH_MARGIN_MS > this.#clock.now()
    ) {
      return this.#token;
    }
    // Concurrent connections share one token request.
    this.#tokenRequest ??= this.#withTimeout(this.#requestToken(callback)).finally(
      () => (this.#tokenRequest = undefined),
    );
    return this.#tokenRequest;
  }

  /** Times out the token callback. Otherwise one hung call would block all later connections. */
  #withTimeout(tokenRequest: Promise<OauthToken>): Promise<OauthToken> {
    return new Promise((resolve, reject) => {
      const timer = this.#clock.setTimer(this.#tokenTimeout, () =>
        reject(tokenTimeoutError(this.#tokenTimeout)),
      );
      tokenRequest.then(resolve, reject).finally(() => timer.cancel());
    });
  }

  async #requestToken(callback: () => Promise<OauthToken> | OauthToken): Promise<OauthToken> {
    try {
      // A token that arrives after the timeout is still cached for later connections.
      this.#token = await callback();
      return this.#token;
    } catch (cause) {
      // Retriable, because the identity provider might recover.
      throw clientError(
        'CONNECTION_FAILED',
        `the OAUTHBEARER token callback failed: ${(cause as Error)?.message ?? String(cause)}`,
        {
          retriable: true,
          cause,
          hint: 'The error was thrown by the `sasl.token` function.',
        },
      );
    }
  }

  async #handshake(connection: KafkaConnection): Promise<void> {
    const { mechanism } = this.#options;
    const { errorCode, mechanisms } = await sendControlRequest(
      connection,
      saslHandshakeRequest,
      saslHandshakeResponse,
      newSaslHandshakeRequest({ mechanism }),
      saslHandshakeRequest.highestVersion,
    );
    if (errorCode === 0) return;
    const broker = connection.name;
    if (errorCode === ErrorCode.UNSUPPORTED_SASL_MECHANISM) {
      const offered = mechanisms.join(', ') || 'none';
      const error = brokerError(errorCode, {
        message: `the broker does not offer ${mechanism}; it offers ${offered}`,
        broker,
        retriable: false,
        hint: mechanisms.some((entry) => MECHANISMS.includes(entry))
          ? 'Set `sasl.mechanism` to one of these.'
          : 'This client has no built-in support for any of these.',
      });
      // The console offers these at its login.
      throw Object.assign(error, { offeredMechanisms: mechanisms });
    }
    if (errorCode === ErrorCode.ILLEGAL_SASL_STATE) {
      throw brokerError(errorCode, {
        message: 'the broker does not use SASL on this port',
        broker,
        retriable: false,
        hint: 'Remove the `sasl` option, or use the port of the SASL listener.',
      });
    }
    throw brokerError(errorCode, { broker, retriable: false });
  }

  #authenticationError(connection: KafkaConnection, errorCode: number, message: string | null): KafkaError {
    const options = this.#options;
    const subject =
      'username' in options
        ? `user ${options.username}`
        : 'token' in options
          ? 'the token'
          : 'the credentials';
    // Do not reuse a rejected token.
    this.#token = undefined;
    const detail = message === null || message === '' ? '' : `: ${message}`;
    return brokerError(errorCode, {
      message: `the broker rejected ${subject} (${options.mechanism})${detail}`,
      broker: connection.name,
      retriable: false,
      hint:
        'token' in options
          ? "Check the token's issuer, audience and expiry against the broker's configuration."
          : 'Check the user name, password and mechanism. Each mechanism has its own credentials.',
    });
  }
}

function tokenTimeoutError(timeout: number): KafkaError {
  return clientError(
    'CONNECTION_FAILED',
    `the OAUTHBEARER token callback did not settle within ${timeout} ms`,
    {
      retriable: true,
      hint:
        'The `sasl.token` function must resolve or reject within `connectTimeout`. Add a timeout to ' +
        'the requests that it makes.',
    },
  );
}

/** Wraps a custom mechanism so that its exceptions become non-retriable authentication failures. */
async function wrapCustomExchange(options: SaslCustomOptions, broker: string): Promise<SaslExchange> {
  const guard = async <T>(call: () => Promise<T> | T): Promise<T> => {
    try {
      return await call();
    } catch (cause) {
      throw brokerError(ErrorCode.SASL_AUTHENTICATION_FAILED, {
        message: `authentication (${options.mechanism}) failed: ${(cause as Error)?.message ?? String(cause)}`,
        broker,
        retriable: false,
        cause,
        hint: 'The error was thrown by the `sasl.exchange` function.',
      });
    }
  };
  const custom = await guard(() => options.exchange(broker));
  const first = await guard(() => custom.first());
  return { first: () => first, next: (challenge) => guard(() => custom.next(challenge)) };
}

function checkOptions(options: SaslOptions): void {
  if (typeof options !== 'object' || options === null)
    throw clientError('INVALID_ARGUMENT', '`sasl` must be an object, or undefined for no authentication');
  if ('exchange' in options) {
    if (typeof options.exchange === 'function' && typeof options.mechanism === 'string') return;
    throw clientError(
      'INVALID_ARGUMENT',
      'a custom mechanism requires both `sasl.mechanism` and `sasl.exchange`',
      {
        hint: 'Pass `exchange: (broker) => ({ first: () => bytes, next: async (challenge) => bytes or undefined })`.',
      },
    );
  }
  const { mechanism } = options as { readonly mechanism: string };
  if (!MECHANISMS.includes(mechanism)) {
    throw clientError('INVALID_ARGUMENT', `unsupported \`sasl.mechanism\` ${mechanism}`, {
      hint: `Use one of ${MECHANISMS.join(', ')}, in upper case.`,
    });
  }
  if (options.mechanism === 'OAUTHBEARER') {
    if (typeof options.token !== 'function') {
      throw clientError('INVALID_ARGUMENT', '`sasl.token` must be a function', {
        hint: 'Pass `token: async () => ({ value, expiresAt })`.',
      });
    }
  } else if (
    typeof options.username !== 'string' ||
    typeof options.password !== 'string' ||
    options.username === ''
  ) {
    throw clientError(
      'INVALID_ARGUMENT',
      '`sasl.username` must be a non-empty string, and `sasl.password` must be a string',
    );
  }
}

/**
 * SASL/OAUTHBEARER (RFC 7628, KIP-255), with Kafka's extensions (KIP-342). ^A stands for SEPARATOR.
 *
 *   client: n,,^Aauth=Bearer TOKEN^Akey=value^A^A
 *   broker: an empty message on success, or JSON with a `status` on failure
 *   client: (only after a failure) ^A
 *   broker: (only after a failure) an error response
 *
 * @throws KafkaError INVALID_ARGUMENT if the token or an extension contains invalid characters
 */
function oauthBearer({ value, extensions = {} }: OauthToken): SaslExchange {
  if (typeof value !== 'string' || !/^[-._~+/A-Za-z0-9]+=*$/.test(value)) {
    throw clientError('INVALID_ARGUMENT', 'the OAUTHBEARER token callback returned an invalid token', {
      hint: '`token()` must return `{ value }` with only the token, without the `Bearer` prefix.',
    });
  }
  let message = `n,,${SEPARATOR}auth=Bearer ${value}${SEPARATOR}`;
  for (const [key, text] of Object.entries(extensions)) {
    if (!/^[A-Za-z]+$/.test(key) || key === 'auth' || !/^[\x20-\x7e\t\r\n]*$/.test(text)) {
      throw clientError('INVALID_ARGUMENT', `invalid OAUTHBEARER extension \`${key}\``, {
        hint: 'Keys must consist of letters and must not be `auth`. Values must be printable ASCII.',
      });
    }
    message += `${key}=${text}${SEPARATOR}`;
  }
  const first = Buffer.from(message + SEPARATOR);
  return {
    first: () => first,
    next: (challenge) => Promise.resolve(challenge.length === 0 ? undefined : Buffer.from(SEPARATOR)),
  };
}

/**
 * SASL/PLAIN (RFC 4616). It sends the password in clear text, so use it only over TLS or a trusted network.
 */
function plain(username: string, password: string): SaslExchange {
  return {
    first: () => Buffer.from(`\0${username}\0${password}`),
    next: () => Promise.resolve(undefined),
  };
}
