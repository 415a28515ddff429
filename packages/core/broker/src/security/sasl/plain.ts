// SASL/PLAIN (RFC 4616). The client sends a single message:
//
//   [authorization ID, may be empty] NUL [user] NUL [password]
//
// The password is verified against the users in `sasl.jaas.config`. If that config defines no users, or if
// an operator has overridden the password of a user that it lists, the stored SCRAM credentials are used.
//
// Checking a SCRAM credential is deliberately expensive. The check runs on the thread pool, which disk I/O
// also needs, so only one password is checked at a time. Waiting checks are served round-robin by client
// address, so an attacker delays only itself.
//
// A verified password is cached as an HMAC under a random per-process key. Later attempts with the same
// password, including those already waiting, skip the expensive check.
//
// Invariants:
// - The password of an unknown user is hashed with the algorithm and iteration count of a real user, so the
//   response time does not reveal whether a user exists.
// - A password change takes effect immediately.
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import type { Random } from '@moldau/runtime';
import { type ScramCredential, scramKey, ScramMechanism } from '../../metadata-image/credentials.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { FairSemaphore } from '../../resources/fair-semaphore.ts';
import type { StoredCredential } from '../revocation.ts';
import { type Salting, toSalting, toScramCredential } from '../scram-credentials.ts';
import { rejected, type SaslExchange } from './exchange.ts';

/** Resolves to the credential that has this password, or to false. */
type CheckPassword = (user: string, password: string) => Promise<StoredCredential | false>;

const EMPTY_MESSAGE = Buffer.alloc(0);
/** One more than the number of fields in a valid message, so that extra fields are detected. */
const SPLIT_LIMIT = 4;

export function plainExchange(check: CheckPassword): SaslExchange {
  return {
    async next(message) {
      const parts = Buffer.from(message).toString('utf8').split('\0', SPLIT_LIMIT);
      const [authorizationId, user, password] = parts;
      if (parts.length !== 3 || authorizationId === undefined || user === undefined || password === undefined)
        return rejected(`Invalid SASL/PLAIN response: expected 3 tokens, got ${parts.length}`);
      if (user === '') return rejected('Authentication failed: username not specified');
      if (password === '') return rejected('Authentication failed: password not specified');
      const verified = await check(user, password);
      if (verified === false) return rejected('Authentication failed: Invalid username or password');
      if (authorizationId !== '' && authorizationId !== user)
        return rejected(
          'Authentication failed: Client requested an authorization id that is different from username',
        );
      return { kind: 'accepted', response: EMPTY_MESSAGE, user, credential: verified };
    },
  };
}

/** The maximum number of waiting password checks per client address. Further attempts fail immediately. */
const MAX_WAITING = 1000;
/** An unknown user's password is hashed like that of one of the first `SAMPLED_USERS` real users. */
const SAMPLED_USERS = 32;
const SCRAM_MECHANISMS = [ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512];
/** Used if there are no real users. */
const UNKNOWN_USER_SALTING: Salting = {
  mechanism: ScramMechanism.SCRAM_SHA_256,
  iterations: 4096,
  salt: Buffer.alloc(0),
};

/** Returns true if the config lists the user, but the user's stored credentials apply instead. */
export function isOverridden(
  users: ReadonlyMap<string, string> | undefined,
  image: MetadataImage,
  user: string,
): boolean {
  return users?.has(user) === true && image.staticOverrides.has(user);
}

/** The check knows only the config. See `isOverridden`. */
export function createStaticPasswordCheck(
  users: ReadonlyMap<string, string>,
): (user: string, password: string) => boolean {
  const digests = new Map([...users].map(([user, password]) => [user, digest(password)]));
  const unknownUserDigest = digest('');
  return (user, password) =>
    timingSafeEqual(digest(password), digests.get(user) ?? unknownUserDigest) && digests.has(user);
}

const digest = (text: string): Buffer => createHash('sha256').update(text).digest();

/** Computes SCRAM's SaltedPassword. See `saltedPassword`. */
export type SaltPassword = (password: string, salting: Salting) => Promise<Buffer>;

export class StoredPasswordVerifier {
  readonly #image: () => MetadataImage;
  readonly #saltPassword: SaltPassword;
  /**
   * HMACs of verified passwords, keyed by credential object. A password change replaces that object, so the
   * old password is no longer found here.
   */
  readonly #verified = new WeakMap<ScramCredential, Buffer>();
  readonly #key: Uint8Array;
  readonly #mechanisms: readonly number[];
  readonly #hashSemaphore = new FairSemaphore(1);

  /** @param mechanisms the SCRAM mechanisms whose credentials are used, in order of preference */
  constructor(
    image: () => MetadataImage,
    saltPassword: SaltPassword,
    random: Random,
    mechanisms: readonly number[] = SCRAM_MECHANISMS,
  ) {
    this.#mechanisms = mechanisms;
    this.#image = image;
    this.#key = random.bytes(32);
    this.#saltPassword = saltPassword;
  }

  /** @param address the client's IP address */
  async check(user: string, password: string, address: string): Promise<boolean> {
    const mac = createHmac('sha256', this.#key).update(password).digest();
    if (this.#isCached(this.find(user), mac)) return true;
    if (this.#hashSemaphore.waitingCount(address) >= MAX_WAITING) return false;
    const permit = this.#hashSemaphore.acquire(address);
    if (permit !== undefined) await permit;
    try {
      const credential = this.find(user);
      return this.#isCached(credential, mac) || (await this.#verify(user, password, credential, mac));
    } finally {
      this.#hashSemaphore.release();
    }
  }

  /** The credential that the user's password is checked against. */
  find(user: string): ScramCredential | undefined {
    const { scramCredentials } = this.#image();
    return this.#mechanisms
      .map((mechanism) => scramCredentials.get(scramKey(user, mechanism)))
      .find((credential) => credential !== undefined);
  }

  #isCached(credential: ScramCredential | undefined, mac: Buffer): boolean {
    const verified = credential && this.#verified.get(credential);
    return verified !== undefined && timingSafeEqual(mac, verified);
  }

  async #verify(
    user: string,
    password: string,
    credential: ScramCredential | undefined,
    mac: Buffer,
  ): Promise<boolean> {
    const storedKey = await this.#deriveStoredKey(password, credential ?? this.#findDecoy(user));
    const matches =
      credential !== undefined &&
      timingSafeEqual(Buffer.from(storedKey, 'base64'), Buffer.from(credential.storedKey, 'base64'));
    if (matches) this.#verified.set(credential, mac);
    return matches;
  }

  /** Returns the credential of a real user. The same unknown name always selects the same one. */
  #findDecoy(user: string): ScramCredential | undefined {
    const samples = this.#image().scramCredentials.values().take(SAMPLED_USERS).toArray();
    const usable = samples.flatMap((sample) => this.find(sample.user) ?? []);
    return usable[createHmac('sha256', this.#key).update(user).digest().readUInt32BE() % usable.length];
  }

  /** Derives the SCRAM stored key from a password. */
  async #deriveStoredKey(password: string, credential: ScramCredential | undefined): Promise<string> {
    const salting = credential === undefined ? UNKNOWN_USER_SALTING : toSalting(credential);
    const saltedPassword = await this.#saltPassword(password, salting);
    return toScramCredential({ name: '', ...salting, saltedPassword }).storedKey;
  }
}
