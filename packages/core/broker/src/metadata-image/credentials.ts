// Credentials stored in the metadata: SCRAM credentials and delegation tokens.
//
// A stored SCRAM credential (RFC 5802) is sufficient to verify a client's proof, but not to create one.
//
// Invariants:
// - Neither the password nor the salted password is stored.
// - A token's secret is not stored. It is derived from the token's ID and a key that exists only in the
//   broker config (`security/tokens/token-hmac.ts`).
import type { RevocationList } from '@moldau/primitives';

/** Kafka's SCRAM mechanism codes. */
export const ScramMechanism = { SCRAM_SHA_256: 1, SCRAM_SHA_512: 2 } as const;

export interface ScramCredential {
  readonly user: string;
  readonly mechanism: number;
  readonly iterations: number;
  /** The salt in base64. `storedKey` and `serverKey` are base64 too. */
  readonly salt: string;
  readonly storedKey: string;
  readonly serverKey: string;
  /**
   * The metadata image version at which the credential was created. A password change does not alter this
   * value, so a different value means that the credential was deleted and created again. Undefined until
   * the credential is stored.
   */
  readonly createdVersion?: number | undefined;
}

/** Returns the key of a credential. A user has at most one credential per mechanism. */
export const scramKey = (user: string, mechanism: number): string => `${mechanism} ${user}`;

/**
 * Records that the stored credentials of a user have taken the place of its password in `sasl.jaas.config`.
 * `removed` stays if the user is created again, because it closes the connections that used that password.
 */
export type StaticOverride = 'changed' | 'removed';

/**
 * A delegation token (KIP-48). A client that has the token's secret can authenticate as the token's owner
 * until the token expires.
 */
export interface DelegationToken {
  /** 16 random bytes as base64url. The id is not secret. */
  readonly id: string;
  /** The user name of the token's owner. */
  readonly owner: string;
  /** The user name of the principal that created the token. */
  readonly requester: string;
  /** The user names of additional principals that are allowed to renew the token. */
  readonly renewers: readonly string[];
  /** When the token was issued, in milliseconds since the Unix epoch. */
  readonly issuedMs: number;
  /** When the token expires unless it is renewed, in milliseconds since the Unix epoch. */
  readonly expiresMs: number;
  /** The latest time to which renewals can extend the token, in milliseconds since the Unix epoch. */
  readonly maxMs: number;
}

/** The console sessions from which a user has logged out. A copy of their cookies must not work. */
export interface Logouts extends RevocationList {
  readonly user: string;
}
