// Computes PBKDF2 and verifies Ed25519 signatures on the event loop. The thread pool would finish them at an
// arbitrary simulated time, so a simulation with SCRAM or OAUTHBEARER would not be deterministic.
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';

type Pbkdf2 = Parameters<typeof crypto.pbkdf2>;

/** Replaces the asynchronous functions for the whole process, until the result is disposed. */
export function useSynchronousCrypto(): Disposable {
  const { pbkdf2 } = crypto;
  crypto.pbkdf2 = (...[password, salt, iterations, size, hash, done]: Pbkdf2) =>
    done(null, crypto.pbkdf2Sync(password, salt, iterations, size, hash));
  crypto.subtle.verify = async (_algorithm, key, signature, data) =>
    crypto.verify(null, data, crypto.KeyObject.from(key), signature);
  syncBuiltinESMExports();
  return {
    [Symbol.dispose]: () => {
      crypto.pbkdf2 = pbkdf2;
      // The original is on the prototype.
      Reflect.deleteProperty(crypto.subtle, 'verify');
      syncBuiltinESMExports();
    },
  };
}
