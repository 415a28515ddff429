// SASL/PLAIN (RFC 4616). The client sends a single message:
//
//   [authorization ID, may be empty] NUL [user] NUL [password]
import type { StoredCredential } from '../revocation.ts';
import { rejected, type SaslExchange } from './exchange.ts';

/** Returns false for a wrong password. Otherwise returns the stored credential, or true if there is none. */
export type CheckPassword = (user: string, password: string) => boolean | Promise<StoredCredential | false>;

const EMPTY_MESSAGE = Buffer.alloc(0);
/** One more than a valid message has, to detect extra fields. */
const SPLIT_LIMIT = 4;

export function plainExchange(check: CheckPassword): SaslExchange {
  return {
    async next(message) {
      const parts = Buffer.from(message).toString('utf8').split('\0', SPLIT_LIMIT);
      const [authorizationId, user, password] = parts;
      if (parts.length !== 3 || authorizationId === undefined || user === undefined || password === undefined)
        return rejected(`Invalid SASL/PLAIN response: expected 3 tokens, got ${parts.length}`);
      if (user === '') return rejected('Authentication failed: username not specified');
      if (password === '') return rejected('Authentication failed: password not specified');
      const verified = await check(user, password);
      if (verified === false) return rejected('Authentication failed: Invalid username or password');
      if (authorizationId !== '' && authorizationId !== user)
        return rejected(
          'Authentication failed: Client requested an authorization id that is different from username',
        );
      return {
        kind: 'accepted',
        response: EMPTY_MESSAGE,
        user,
        credential: verified === true ? undefined : verified,
      };
    },
  };
}
