// Verifies PLAIN passwords against the users in `sasl.jaas.config`, or else against the stored SCRAM
// credentials.
//
// Checking a SCRAM credential is deliberately expensive. It runs on the thread pool, which disk I/O also
// needs, so only one password is checked at a time. Waiting checks are served round-robin by address, so an
// attacker delays only itself.
//
// A verified password is cached as an HMAC under a random per-process key. Later attempts with it, including
// those already waiting, skip the expensive check.
//
// Invariants:
// - An unknown user takes as long as a known user with a wrong password.
// - A password change takes effect immediately.
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import type { Random } from '@moldau/runtime';
import { FairQueue } from '../../fairness/fair-queue.ts';
import type { MetadataImage } from '../../image/image.ts';
import { ScramMechanism, scramKey, type ScramCredential } from '../../image/scram-credential.ts';
import { credentialOf } from '../scram/alter-credentials.ts';
import { saltingOf, type Salting } from '../scram/salted-password.ts';
import type { CheckPassword } from './plain.ts';

/** Per address. Further attempts fail immediately. */
const MAX_WAITING = 1000;
const NOBODYS: Salting = {
  mechanism: ScramMechanism.SCRAM_SHA_256,
  iterations: 4096,
  salt: Buffer.alloc(0),
};

export function passwordsOfSettings(users: ReadonlyMap<string, string>): CheckPassword {
  const digests = new Map([...users].map(([user, password]) => [user, digest(password)]));
  const nobodys = digest('');
  return (user, password) =>
    timingSafeEqual(digest(password), digests.get(user) ?? nobodys) && digests.has(user);
}

const digest = (text: string): Buffer => createHash('sha256').update(text).digest();

/** See `saltedPassword`. */
export type SaltPassword = (password: string, salting: Salting) => Promise<Buffer>;

export class KeptPasswords {
  readonly #image: () => MetadataImage;
  readonly #salt: SaltPassword;
  /** HMACs of verified passwords, keyed by credential. A password change replaces the credential object. */
  readonly #shown = new WeakMap<ScramCredential, Buffer>();
  readonly #key: Uint8Array;
  readonly #waiting = new FairQueue<() => void>();
  #working = false;

  constructor(image: () => MetadataImage, salt: SaltPassword, random: Random) {
    this.#image = image;
    this.#key = random.bytes(32);
    this.#salt = salt;
  }

  /** @param address the client's IP address */
  async check(user: string, password: string, address: string): Promise<boolean> {
    const proof = createHmac('sha256', this.#key).update(password).digest();
    if (this.#isShown(this.find(user), proof)) return true;
    if (this.#waiting.of(address) >= MAX_WAITING) return false;
    if (this.#working) await new Promise<void>((resolve) => this.#waiting.add(address, resolve));
    this.#working = true;
    try {
      const kept = this.find(user);
      return this.#isShown(kept, proof) || (await this.#isRight(password, kept, proof));
    } finally {
      const next = this.#waiting.next();
      if (next === undefined) this.#working = false;
      else next();
    }
  }

  /** The credential that the user's password is checked against. */
  find(user: string): ScramCredential | undefined {
    const { scramCredentials } = this.#image();
    return [ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512]
      .map((mechanism) => scramCredentials.get(scramKey(user, mechanism)))
      .find((credential) => credential !== undefined);
  }

  #isShown(kept: ScramCredential | undefined, proof: Buffer): boolean {
    const shown = kept && this.#shown.get(kept);
    return shown !== undefined && timingSafeEqual(proof, shown);
  }

  async #isRight(password: string, kept: ScramCredential | undefined, proof: Buffer): Promise<boolean> {
    const storedKey = await this.#make(password, kept);
    const isRight =
      kept !== undefined &&
      timingSafeEqual(Buffer.from(storedKey, 'base64'), Buffer.from(kept.storedKey, 'base64'));
    if (isRight) this.#shown.set(kept, proof);
    return isRight;
  }

  /** Derives the SCRAM stored key from a password. */
  async #make(password: string, kept: ScramCredential | undefined): Promise<string> {
    const salting = kept === undefined ? NOBODYS : saltingOf(kept);
    const saltedPassword = await this.#salt(password, salting);
    return credentialOf({ name: '', ...salting, saltedPassword }).storedKey;
  }
}
