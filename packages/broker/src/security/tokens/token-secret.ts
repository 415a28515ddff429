// A delegation token's HMAC, which serves as its password:
//
//   id (16 bytes) | the first 48 bytes of HMAC-SHA-512(delegation.token.secret.key, id)
//
// Because it contains the token ID, an HMAC can be verified and resolved without any stored state. Clients
// send it in base64 as the SCRAM password.
import { createHmac, timingSafeEqual } from 'node:crypto';

const ID_BYTES = 16;
const PROOF_BYTES = 48;

export function secretOf(id: string, key: string): Buffer {
  const bytes = Buffer.from(id, 'base64url');
  return Buffer.concat([bytes, createHmac('sha512', key).update(bytes).digest().subarray(0, PROOF_BYTES)]);
}

/** Returns the token ID if the HMAC is valid for the key, else undefined. */
export function tokenOf(secret: Uint8Array, key: string): string | undefined {
  if (secret.length !== ID_BYTES + PROOF_BYTES) return undefined;
  const id = idIn(secret);
  return timingSafeEqual(secret, secretOf(id, key)) ? id : undefined;
}

/** Extracts the token ID from an HMAC without verifying it. */
export const idIn = (secret: Uint8Array): string =>
  Buffer.from(secret.subarray(0, ID_BYTES)).toString('base64url');
