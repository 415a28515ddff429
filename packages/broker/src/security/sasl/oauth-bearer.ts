// SASL/OAUTHBEARER (RFC 7628): the client presents a bearer token from an identity provider.
//
//   client: n,,^Aauth=Bearer TOKEN^A^A     broker: success, or {"status":"invalid_token"}
//   client: ^A                             broker: failure
import { refused, type Exchange } from './exchange.ts';

/**
 * Resolves to the token's user and its expiry in ms since the Unix epoch, or to undefined if the token is
 * invalid.
 */
export type CheckToken = (
  token: string,
) => Promise<{ readonly user: string; readonly untilMs: number } | undefined>;

const SEPARATOR = '\u0001';
const HEADER = /^n,(?:a=([^,]*))?,$/;
const TOKEN = /^auth=Bearer +([\w.~+/=-]+)$/i;
const INVALID = '{"status":"invalid_token"}';

export function oauthBearerExchange(check: CheckToken): Exchange {
  let invalid = false;
  return {
    async next(message) {
      if (invalid) return refused(INVALID);
      const [header = '', ...pairs] = Buffer.from(message).toString('utf8').split(SEPARATOR);
      const begun = HEADER.exec(header);
      const token = pairs.map((pair) => TOKEN.exec(pair)?.[1]).find((found) => found !== undefined);
      if (begun === null || token === undefined) return refused();
      const [, forWhom] = begun;
      const known = await check(token);
      if (known === undefined) {
        invalid = true;
        return { kind: 'challenge', answer: Buffer.from(INVALID) };
      }
      const { user, untilMs } = known;
      if (forWhom !== undefined && forWhom !== '' && forWhom !== user)
        return refused(
          `Authentication failed: Client requested an authorization id (${forWhom}) that is different from the token's principal name (${user})`,
        );
      return { kind: 'accepted', answer: Buffer.alloc(0), user, untilMs };
    },
  };
}
