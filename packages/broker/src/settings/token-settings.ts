// The configs of delegation tokens (KIP-48).
import type { SettingValues } from './setting-values.ts';

export interface TokenSettings {
  /** `delegation.token.secret.key`. Undefined disables delegation tokens. */
  readonly secretKey: string | undefined;
  /** The maximum lifetime of a token, regardless of renewals. */
  readonly maxLifetimeMs: number;
  /** The time after which a token expires unless it is renewed. */
  readonly expiryMs: number;
}

export const tokenSettings = (values: SettingValues): TokenSettings => ({
  secretKey: values.text('delegation.token.secret.key') ?? undefined,
  maxLifetimeMs: values.number('delegation.token.max.lifetime.ms'),
  expiryMs: values.number('delegation.token.expiry.time.ms'),
});
