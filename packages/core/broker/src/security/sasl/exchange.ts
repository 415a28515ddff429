// The interface that SASL mechanisms implement. A mechanism consumes one client message at a time and returns
// the next step.
import type { StoredCredential } from '../revocation.ts';

export type SaslStep =
  /** The client must send another message. */
  | { readonly kind: 'challenge'; readonly response: Uint8Array }
  | {
      readonly kind: 'accepted';
      readonly response: Uint8Array;
      readonly user: string;
      /** When the credential expires, in ms since the Unix epoch. */
      readonly expiresAtMs?: number | undefined;
      /** True if the client used a delegation token. Such a client cannot create further tokens. */
      readonly usesDelegationToken?: boolean;
      /** The credential that was verified, if the broker can revoke it. */
      readonly credential?: StoredCredential | undefined;
    }
  /** `reason` is sent to the client. Without it, the client gets a generic "invalid credentials" message. */
  | {
      readonly kind: 'rejected';
      readonly reason?: string;
      /** True if an outage prevented the check, so the credentials may be correct. */
      readonly isUnverified?: boolean;
    };

/** The server side of one authentication attempt. */
export interface SaslExchange {
  next(message: Uint8Array): SaslStep | Promise<SaslStep>;
}

export const rejected = (reason?: string): SaslStep =>
  reason === undefined ? { kind: 'rejected' } : { kind: 'rejected', reason };
