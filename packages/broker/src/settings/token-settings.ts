// The configs of delegation tokens (KIP-48).
import type { ConfigValues } from './setting-values.ts';

export interface DelegationTokenConfig {
  /** `delegation.token.secret.key`. Undefined disables delegation tokens. */
  readonly secretKey: string | undefined;
  /** The maximum lifetime of a token, regardless of renewals. */
  readonly maxLifetimeMs: number;
  /** The time after which a token expires unless it is renewed. */
  readonly expiryMs: number;
}

export const delegationTokenConfig = (values: ConfigValues): DelegationTokenConfig => ({
  secretKey: values.text('delegation.token.secret.key') ?? undefined,
  maxLifetimeMs: values.number('delegation.token.max.lifetime.ms'),
  expiryMs: values.number('delegation.token.expiry.time.ms'),
});
