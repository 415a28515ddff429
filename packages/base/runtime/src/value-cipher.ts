// Encrypts stored secrets with AES-256-GCM. An encrypted value is text:
//
//   moldau-encrypted:v1:<base64 of: nonce (12 bytes) | authentication tag (16 bytes) | ciphertext>
//
// Invariant: a value decrypts only under the name with which it was encrypted.
import { createCipheriv, createDecipheriv } from 'node:crypto';
import type { Random } from './random.ts';

export const ENCRYPTED_PREFIX = 'moldau-encrypted:v1:';
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** Transforms one value. */
export type ValueMapper = (name: string, value: string) => string;

export interface ValueCipher {
  readonly encrypt: ValueMapper;
  /** Returns the value unchanged if it is not encrypted, or cannot be decrypted. */
  readonly decrypt: ValueMapper;
}

/** @param key 32 bytes */
export function aesGcmCipher(key: Uint8Array, random: Random): ValueCipher {
  return {
    encrypt(name, value) {
      const nonce = random.bytes(NONCE_BYTES);
      const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(Buffer.from(name));
      const encrypted = Buffer.concat([cipher.update(value), cipher.final()]);
      return ENCRYPTED_PREFIX + Buffer.concat([nonce, cipher.getAuthTag(), encrypted]).toString('base64');
    },
    decrypt(name, value) {
      if (!value.startsWith(ENCRYPTED_PREFIX)) return value;
      const bytes = Buffer.from(value.slice(ENCRYPTED_PREFIX.length), 'base64');
      try {
        const nonce = bytes.subarray(0, NONCE_BYTES);
        const decipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: TAG_BYTES });
        decipher.setAAD(Buffer.from(name)).setAuthTag(bytes.subarray(NONCE_BYTES, NONCE_BYTES + TAG_BYTES));
        const plain = [decipher.update(bytes.subarray(NONCE_BYTES + TAG_BYTES)), decipher.final()];
        return Buffer.concat(plain).toString();
      } catch {
        return value;
      }
    },
  };
}
