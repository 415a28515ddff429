// A test issuer of JWTs for OAUTHBEARER.
import { generateKeyPairSync, sign } from 'node:crypto';
import type { OauthToken } from '@moldau/client';

export interface TokenIssuer {
  /** The public keys as a JWKS document. */
  readonly keys: string;
  /** Issues a token for alice. */
  readonly token: (lifetimeMs: number) => OauthToken;
}

export function createTokenIssuer(): TokenIssuer {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const part = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');
  return {
    keys: JSON.stringify({ keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'k', alg: 'ES256' }] }),
    token: (lifetimeMs) => {
      const now = Date.now();
      const claims = { sub: 'alice', iat: now / 1000, exp: (now + lifetimeMs) / 1000 };
      const signed = `${part({ alg: 'ES256', kid: 'k' })}.${part(claims)}`;
      const signature = sign('sha256', Buffer.from(signed), { key: privateKey, dsaEncoding: 'ieee-p1363' });
      return { value: `${signed}.${signature.toString('base64url')}`, expiresAt: now + lifetimeMs };
    },
  };
}
