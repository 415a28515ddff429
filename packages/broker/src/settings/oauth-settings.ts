// Which tokens OAUTHBEARER takes: whose keys have signed them, and what they have to say. Also for one listener alone.
import type { SettingValues } from './setting-values.ts';

export interface OauthSettings {
  /** Where the keys are published (JWKS): https, http or file. */
  readonly keysUrl: string;
  readonly refreshMs: number;
  readonly retryMs: number;
  readonly expectedIssuer: string | undefined;
  /** One of them has to be named; empty: whatever is. */
  readonly expectedAudience: readonly string[];
  readonly clockSkewSeconds: number;
  /** The claim that names the user. */
  readonly userClaim: string;
}

const PLACE = /^(?:https?|file):\/\//;

export function oauthSettings(listener: string, general: SettingValues): OauthSettings {
  const values = general.ofMechanism(listener, 'OAUTHBEARER');
  const keysUrl = values.text('sasl.oauthbearer.jwks.endpoint.url') ?? '';
  values.require(
    PLACE.test(keysUrl),
    `sasl.oauthbearer.jwks.endpoint.url of the listener ${listener}: OAUTHBEARER needs the address of the keys that sign tokens, as https://... or file://...`,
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
