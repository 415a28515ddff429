// A delegation token's HMAC, which serves as its password:
//
//   id (16 bytes) | the first 48 bytes of HMAC-SHA-512(delegation.token.secret.key, id)
//
// The HMAC contains the token ID, so the broker can verify an HMAC and identify its token without any stored
// state. Clients use the HMAC in base64 as the SCRAM password.
import { createHmac, timingSafeEqual } from 'node:crypto';

const ID_BYTES = 16;
const MAC_BYTES = 48;

export function computeTokenHmac(id: string, key: string): Buffer {
  const bytes = Buffer.from(id, 'base64url');
  return Buffer.concat([bytes, createHmac('sha512', key).update(bytes).digest().subarray(0, MAC_BYTES)]);
}

/** Returns the token ID if the HMAC is valid for the key, else undefined. */
export function verifyTokenHmac(hmac: Uint8Array, key: string): string | undefined {
  if (hmac.length !== ID_BYTES + MAC_BYTES) return undefined;
  const id = extractTokenId(hmac);
  return timingSafeEqual(hmac, computeTokenHmac(id, key)) ? id : undefined;
}

/** Extracts the token ID from an HMAC without verifying the HMAC. */
export const extractTokenId = (hmac: Uint8Array): string =>
  Buffer.from(hmac.subarray(0, ID_BYTES)).toString('base64url');
