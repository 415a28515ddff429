// What a mechanism of SASL is to the broker: messages of the client go in, and after each it says how it goes on.
import type { StoredCredential } from '../revocation.ts';

export type Step =
  /** More is to come. */
  | { readonly kind: 'challenge'; readonly answer: Uint8Array }
  | {
      readonly kind: 'accepted';
      readonly answer: Uint8Array;
      readonly user: string;
      /** What proves it is good until then, in ms since 1970. */
      readonly untilMs?: number | undefined;
      /** By a delegation token, with which one gets no others. */
      readonly byToken?: boolean;
      /** The credential that was verified, if it is stored in the metadata and can therefore be revoked. */
      readonly credential?: StoredCredential | undefined;
    }
  /** With what the client is told; undefined: no more than that its credentials are not valid. */
  | { readonly kind: 'refused'; readonly reason?: string };

/** One login. */
export interface Exchange {
  next(message: Uint8Array): Step | Promise<Step>;
}

export const refused = (reason?: string): Step =>
  reason === undefined ? { kind: 'refused' } : { kind: 'refused', reason };
