// A delegation token (KIP-48). A client that has the token's secret can authenticate as its owner until it
// expires.
//
// Invariant: the secret is not stored. It is derived from the id and a key that exists only in the broker
// config (`security/tokens/token-secret.ts`).

export interface DelegationToken {
  /** 16 random bytes as base64url. The id is not secret. */
  readonly id: string;
  /** User name of the owner. `requester` created the token, and `renewers` may also renew it. */
  readonly owner: string;
  readonly requester: string;
  readonly renewers: readonly string[];
  /** Unix timestamp in ms, like `expiresMs` and `maxMs`. */
  readonly issuedMs: number;
  readonly expiresMs: number;
  /** Renewals cannot extend the token beyond this time. */
  readonly maxMs: number;
}
