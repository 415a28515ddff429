// Whether a user has this password, for PLAIN: by the users of `sasl.jaas.config`, or else by what is kept of users for SCRAM.
//
// What is kept for SCRAM is made costly to guess on purpose. That work is done by other threads, of which the disk needs some, too: one password at a time, and the
// addresses that log-ins come from take turns. Who guesses a thousand waits for himself.
//
// Who has shown his password once is known by a digest of it from then on, under a key that nobody else has and that ends with the process: he logs in at once, however many
// others guess, and all that came with the same password while it was looked at are in with him.
//
// Must stay true: an unknown user takes as long as a known one with a wrong password; a changed password counts at once.
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import type { Random } from '@moldau/runtime';
import { FairQueue } from '../../fairness/fair-queue.ts';
import type { MetadataImage } from '../../image/image.ts';
import { ScramMechanism, scramKey, type ScramCredential } from '../../image/scram-credential.ts';
import { credentialOf } from '../scram/alter-credentials.ts';
import { saltingOf, type Salting } from '../scram/salted-password.ts';
import type { CheckPassword } from './plain.ts';

/** Logins from one address that may wait for their turn; more are refused. */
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

/** See saltedPassword. */
export type SaltPassword = (password: string, salting: Salting) => Promise<Buffer>;

export class KeptPasswords {
  readonly #image: () => MetadataImage;
  readonly #salt: SaltPassword;
  /** Of passwords that were right, by what is kept of them: that is replaced when the password is. */
  readonly #shown = new WeakMap<ScramCredential, Buffer>();
  readonly #key: Uint8Array;
  readonly #waiting = new FairQueue<() => void>();
  #working = false;

  constructor(image: () => MetadataImage, salt: SaltPassword, random: Random) {
    this.#image = image;
    this.#key = random.bytes(32);
    this.#salt = salt;
  }

  /** @param address that the log-in comes from */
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

  /** The stored key that the password would have. */
  async #make(password: string, kept: ScramCredential | undefined): Promise<string> {
    const salting = kept === undefined ? NOBODYS : saltingOf(kept);
    const saltedPassword = await this.#salt(password, salting);
    return credentialOf({ name: '', ...salting, saltedPassword }).storedKey;
  }
}
