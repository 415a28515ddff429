// Two JWT issuers for the authentication scenario: one that the server trusts and one that it does not.
import { createTokenIssuer } from '../../client/connection/token-issuer.ts';

export function createIssuers(): {
  readonly keys: string;
  readonly jwt: (lifetimeMs: number, untrusted?: boolean) => string;
} {
  const [trustedIssuer, untrustedIssuer] = [createTokenIssuer(), createTokenIssuer()];
  return {
    keys: trustedIssuer.keys,
    jwt: (lifetimeMs, untrusted = false) => (untrusted ? untrustedIssuer : trustedIssuer).token(lifetimeMs).value,
  };
}
