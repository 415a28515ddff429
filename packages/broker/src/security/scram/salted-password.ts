import { pbkdf2, pbkdf2Sync } from 'node:crypto';
import { promisify } from 'node:util';
import { ScramMechanism, type ScramCredential } from '../../image/scram-credential.ts';

export interface Salting {
  readonly mechanism: number;
  readonly iterations: number;
  readonly salt: Uint8Array;
}

/** Returns the salting parameters of a credential. */
export const toSalting = ({ mechanism, iterations, salt }: ScramCredential): Salting => ({
  mechanism,
  iterations,
  salt: Buffer.from(salt, 'base64'),
});

/**
 * Computes SCRAM's SaltedPassword (`Hi` in RFC 5802), which is deliberately expensive.
 *
 * @param useThreads if false, runs synchronously on the event loop
 */
export async function saltedPassword(password: string, salting: Salting, useThreads: boolean): Promise<Buffer> {
  const { mechanism, iterations, salt } = salting;
  const [hash, size] = mechanism === ScramMechanism.SCRAM_SHA_256 ? ['sha256', 32] : ['sha512', 64];
  const args = [password, salt, iterations, size, hash] as Parameters<typeof pbkdf2Sync>;
  return useThreads ? await promisify(pbkdf2)(...args) : pbkdf2Sync(...args);
}
