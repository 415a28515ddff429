// The credentials of the applications, and the operator's work to keep them valid.
//
// Invariant: a process keeps the password or delegation token that it started with.
import crypto from 'node:crypto';
import type { Kafka, SaslOptions } from '@moldau/client';
import type { Clock } from '@moldau/runtime';
import type { BrokersOptions } from '../brokers.ts';
import { HOUR, SECOND } from '../world.ts';
import type { Plan } from './plan.ts';

const USER = 'application';
const ISSUER = 'https://issuer.example';
const TOKEN_LIFETIME_MS = HOUR;
const OPERATOR = { mechanism: 'PLAIN', username: 'operator', password: 'secret' } as const;

const { privateKey, publicKey } = crypto.generateKeyPairSync('ed25519');

export class Credentials {
  /** The options of the operator's client, whose password never changes. */
  readonly operator: { readonly sasl?: SaslOptions };
  /** The options of a process that starts now. */
  current: { readonly sasl?: SaslOptions } = {};
  #passwords = 0;
  readonly #security: Plan['security'];
  readonly #clock: Clock;
  #token: { readonly hmac: Uint8Array; readonly maxAt: number; expiresAt: number } | undefined;

  constructor({ security }: Pick<Plan, 'security'>, clock: Clock) {
    this.#security = security;
    this.#clock = clock;
    this.operator = security === 'none' ? {} : { sasl: OPERATOR };
    if (security === 'oauth')
      this.current = { sasl: { mechanism: 'OAUTHBEARER', token: () => this.#issueJwt() } };
  }

  /** Returns whether a process that has started with `options` can still authenticate. */
  isValid(options: Credentials['current']): boolean {
    return options === this.current && (this.#token?.expiresAt ?? Infinity) > this.#clock.now();
  }

  /** Replaces the password or the delegation token. The old one stops working. */
  async rotate({ admin }: Kafka): Promise<void> {
    if (this.#security === 'password') {
      const password = `password-${++this.#passwords}`;
      this.current = { sasl: { mechanism: 'SCRAM-SHA-256', username: USER, password } };
      await admin.users.set({ user: USER, password, mechanism: 'SCRAM-SHA-256' });
    } else if (this.#security === 'delegation-token') {
      const old = this.#token;
      const token = await admin.tokens.create();
      const password = Buffer.from(token.hmac).toString('base64');
      this.#token = { ...token };
      this.current = {
        sasl: { mechanism: 'SCRAM-SHA-256', username: token.tokenId, password, delegationToken: true },
      };
      if (old !== undefined && old.expiresAt > this.#clock.now() + HOUR) await admin.tokens.expire(old.hmac);
    }
  }

  /** Renews the delegation token, or replaces it if it has expired or is about to. */
  async renew(operator: Kafka): Promise<void> {
    const token = this.#token;
    if (token === undefined) return;
    if (token.expiresAt < this.#clock.now() + HOUR) await this.rotate(operator);
    else token.expiresAt = await operator.admin.tokens.renew(token.hmac);
  }

  #issueJwt(): { value: string; expiresAt: number } {
    const exp = Math.floor((this.#clock.now() + TOKEN_LIFETIME_MS) / SECOND);
    const signed = [{ alg: 'EdDSA' }, { sub: USER, iss: ISSUER, aud: 'kafka', exp }]
      .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
      .join('.');
    const signature = crypto.sign(null, Buffer.from(signed), privateKey).toString('base64url');
    return { value: `${signed}.${signature}`, expiresAt: exp * SECOND };
  }
}

/** Returns the broker options for a SASL listener. Without a session lifetime, no credential would expire. */
export function securityOptions({
  security,
}: Pick<Plan, 'security'>): Pick<BrokersOptions, 'config' | 'readUrl'> {
  if (security === 'none') return {};
  const keys = [{ ...publicKey.export({ format: 'jwk' }), alg: 'EdDSA' }];
  return {
    readUrl: async () => JSON.stringify({ keys }),
    config: [
      'listeners=SASL_PLAINTEXT://:9092',
      `sasl.enabled.mechanisms=PLAIN,${security === 'oauth' ? 'OAUTHBEARER' : 'SCRAM-SHA-256'}`,
      'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.' +
        `PlainLoginModule required user_${OPERATOR.username}="${OPERATOR.password}";`,
      `connections.max.reauth.ms=${6 * HOUR}`,
      'delegation.token.secret.key=secret',
      `sasl.oauthbearer.jwks.endpoint.url=${ISSUER}/keys`,
      `sasl.oauthbearer.expected.issuer=${ISSUER}`,
      'sasl.oauthbearer.expected.audience=kafka',
    ],
  };
}
