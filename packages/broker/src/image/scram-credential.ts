// Credentials stored in the metadata: SCRAM credentials and delegation tokens.
//
// A stored SCRAM credential (RFC 5802) is sufficient to verify a client's proof, but not to create one.
//
// Invariant: neither the password nor the salted password is stored.

/** Kafka's SCRAM mechanism codes. */
export const ScramMechanism = { SCRAM_SHA_256: 1, SCRAM_SHA_512: 2 } as const;

export interface ScramCredential {
  readonly user: string;
  readonly mechanism: number;
  readonly iterations: number;
  /** Base64, like `storedKey` and `serverKey`. */
  readonly salt: string;
  readonly storedKey: string;
  readonly serverKey: string;
  /**
   * The metadata version at which the credential was created. A password change keeps it, so it distinguishes
   * a recreated user from the deleted one. Absent in credentials created by earlier releases.
   */
  readonly createdVersion?: number | undefined;
}

/** A user has at most one credential per mechanism. */
export const scramKey = (user: string, mechanism: number): string => `${mechanism} ${user}`;
