// The interface that SASL mechanisms implement. A mechanism consumes one client message at a time and returns
// the next step.
import type { StoredCredential } from '../revocation.ts';

export type Step =
  /** The client must send another message. */
  | { readonly kind: 'challenge'; readonly answer: Uint8Array }
  | {
      readonly kind: 'accepted';
      readonly answer: Uint8Array;
      readonly user: string;
      /** When the credential expires, in ms since the Unix epoch. */
      readonly untilMs?: number | undefined;
      /** True if the client used a delegation token. It then cannot create further tokens. */
      readonly byToken?: boolean;
      /** The credential that was verified, if it is stored in the metadata and can therefore be revoked. */
      readonly credential?: StoredCredential | undefined;
    }
  /** `reason` is sent to the client. Without it, the client gets a generic "invalid credentials" message. */
  | { readonly kind: 'refused'; readonly reason?: string };

/** The server side of one authentication attempt. */
export interface Exchange {
  next(message: Uint8Array): Step | Promise<Step>;
}

export const refused = (reason?: string): Step =>
  reason === undefined ? { kind: 'refused' } : { kind: 'refused', reason };
