// SASL/OAUTHBEARER (RFC 7628): the client presents a bearer token from an identity provider.
//
//   client: n,,^Aauth=Bearer TOKEN^A^A     broker: success, or {"status":"invalid_token"}
//   client: ^A                             broker: failure
import { rejected, type SaslExchange } from './exchange.ts';

/**
 * Resolves to the token's user and its expiry in ms since the Unix epoch, or to undefined if the token is
 * invalid.
 */
export type TokenValidator = (
  token: string,
) => Promise<{ readonly user: string; readonly expiresAtMs: number } | undefined>;

const SEPARATOR = '\u0001';
const HEADER = /^n,(?:a=([^,]*))?,$/;
const TOKEN = /^auth=Bearer +([\w.~+/=-]+)$/i;
const INVALID_TOKEN_RESPONSE = '{"status":"invalid_token"}';

export function oauthBearerExchange(validateToken: TokenValidator): SaslExchange {
  let wasTokenRejected = false;
  return {
    async next(message) {
      if (wasTokenRejected) return rejected(INVALID_TOKEN_RESPONSE);
      const [header = '', ...pairs] = Buffer.from(message).toString('utf8').split(SEPARATOR);
      const headerMatch = HEADER.exec(header);
      const token = pairs.map((pair) => TOKEN.exec(pair)?.[1]).find((found) => found !== undefined);
      if (headerMatch === null || token === undefined) return rejected();
      const [, authorizationId] = headerMatch;
      const validated = await validateToken(token);
      if (validated === undefined) {
        wasTokenRejected = true;
        return { kind: 'challenge', response: Buffer.from(INVALID_TOKEN_RESPONSE) };
      }
      const { user, expiresAtMs } = validated;
      if (authorizationId !== undefined && authorizationId !== '' && authorizationId !== user)
        return rejected(
          `Authentication failed: Client requested an authorization id (${authorizationId}) that is different from the token's principal name (${user})`,
        );
      return { kind: 'accepted', response: Buffer.alloc(0), user, expiresAtMs };
    },
  };
}
