// The OAUTHBEARER configs of a listener: the source of the signing keys, and the claims that a JWT must have.
import type { ConfigValues } from './setting-values.ts';

export interface OauthConfig {
  /** The JWKS endpoint, as an https, http or file URL. */
  readonly keysUrl: string;
  readonly refreshMs: number;
  readonly retryMs: number;
  readonly expectedIssuer: string | undefined;
  /** A JWT must have one of these audiences. An empty list accepts any. */
  readonly expectedAudience: readonly string[];
  readonly clockSkewSeconds: number;
  /** The claim that holds the principal name. */
  readonly userClaim: string;
}

const JWKS_URL = /^(?:https?|file):\/\//;

export function parseOauthConfig(listener: string, brokerValues: ConfigValues): OauthConfig {
  const values = brokerValues.forMechanism(listener, 'OAUTHBEARER');
  const keysUrl = values.text('sasl.oauthbearer.jwks.endpoint.url') ?? '';
  values.require(
    JWKS_URL.test(keysUrl),
    `sasl.oauthbearer.jwks.endpoint.url of the listener ${listener}: OAUTHBEARER requires the URL ` + 'of the JWKS, as https://... or file://...',
  );
  const expectedIssuer = values.text('sasl.oauthbearer.expected.issuer') || undefined;
  const expectedAudience = values.list('sasl.oauthbearer.expected.audience');
  // Without these checks, a JWT that the same provider issued for another service would authenticate here.
  const verified = { issuer: expectedIssuer !== undefined, audience: expectedAudience.length > 0 };
  for (const [claim, isVerified] of Object.entries(verified))
    values.require(
      isVerified || values.boolean(`sasl.oauthbearer.allow.unverified.${claim}`),
      `Listener ${listener} would accept a JWT with any ${claim}. Set sasl.oauthbearer.expected.${claim}, or opt out with sasl.oauthbearer.allow.unverified.${claim}=true.`,
    );
  return {
    keysUrl,
    refreshMs: values.number('sasl.oauthbearer.jwks.endpoint.refresh.ms'),
    retryMs: values.number('sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms'),
    expectedIssuer,
    expectedAudience,
    clockSkewSeconds: values.number('sasl.oauthbearer.clock.skew.seconds'),
    userClaim: values.text('sasl.oauthbearer.sub.claim.name') as string,
  };
}
