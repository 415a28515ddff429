// SASL/PLAIN (RFC 4616). The client sends a single message:
//
//   [authorization ID, may be empty] NUL [user] NUL [password]
import type { StoredCredential } from '../revocation.ts';
import { refused, type Exchange } from './exchange.ts';

/** Returns false for a wrong password. Otherwise returns the stored credential, or true if there is none. */
export type CheckPassword = (user: string, password: string) => boolean | Promise<StoredCredential | false>;

const NOTHING = Buffer.alloc(0);
/** One more than a valid message has, to detect extra fields. */
const MOST_PARTS = 4;

export function plainExchange(check: CheckPassword): Exchange {
  return {
    async next(message) {
      const parts = Buffer.from(message).toString('utf8').split('\0', MOST_PARTS);
      const [forWhom, user, password] = parts;
      if (parts.length !== 3 || forWhom === undefined || user === undefined || password === undefined)
        return refused(`Invalid SASL/PLAIN response: expected 3 tokens, got ${parts.length}`);
      if (user === '') return refused('Authentication failed: username not specified');
      if (password === '') return refused('Authentication failed: password not specified');
      const verified = await check(user, password);
      if (verified === false) return refused('Authentication failed: Invalid username or password');
      if (forWhom !== '' && forWhom !== user)
        return refused(
          'Authentication failed: Client requested an authorization id that is different from username',
        );
      return {
        kind: 'accepted',
        answer: NOTHING,
        user,
        credential: verified === true ? undefined : verified,
      };
    },
  };
}
