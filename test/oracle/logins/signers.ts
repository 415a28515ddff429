// Two JWT issuers for the authentication scenario: one that the server trusts and one that it does not.
import { issuer } from '../../client/connection/token-issuer.ts';

export function signers(): {
  readonly keys: string;
  readonly jwt: (lifetimeMs: number, stranger?: boolean) => string;
} {
  const [known, strange] = [issuer(), issuer()];
  return {
    keys: known.keys,
    jwt: (lifetimeMs, stranger = false) => (stranger ? strange : known).token(lifetimeMs).value,
  };
}
