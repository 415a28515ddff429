// Stored SCRAM credentials (KIP-554): altering them, describing them and deriving them from passwords. Error
// codes and messages follow Kafka.
//
// Invariants:
// - Deleting a user's last credential removes the user's delegation tokens in the same commit.
// - Only a change that asks for it overrides a password in `sasl.jaas.config`. Kafka's tools never ask.
// - A password can be changed even when the cluster has reached `MAX_CREDENTIALS`.
import { createHash, createHmac, pbkdf2, pbkdf2Sync } from 'node:crypto';
import { promisify } from 'node:util';
import { ErrorCode } from '@moldau/protocol';
import { errorOutcome, type Outcome, SUCCESS } from '../config/outcome.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import {
  type ScramCredential,
  scramKey,
  ScramMechanism,
  type StaticOverride,
} from '../metadata-image/credentials.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { removeTokensOfUsers } from './tokens/delegation-tokens.ts';

export interface CredentialDeletion {
  readonly name: string;
  readonly mechanism: number;
  /** If true, the change also applies to the user's password in `sasl.jaas.config`, on every broker. */
  readonly overridesStatic?: boolean;
}

export interface CredentialUpsertion extends CredentialDeletion {
  readonly iterations: number;
  readonly salt: Uint8Array;
  readonly saltedPassword: Uint8Array;
}

export interface AlteredCredential extends Outcome {
  readonly user: string;
}

/**
 * Kafka's limits on the iteration count. Fewer iterations are too weak, and more would make authentication
 * too expensive for the broker.
 */
const MIN_ITERATIONS = 4096;
const MAX_ITERATIONS = 16_384;
/**
 * The maximum number of credentials per cluster. Every credential is held in memory and in metadata
 * snapshots.
 */
export const MAX_CREDENTIALS = 100_000;
/** The maximum number of overridden names per cluster. A name stays after its user is removed. */
export const MAX_STATIC_OVERRIDES = 100_000;
/**
 * Limits on the length of a user name and of a salt. Without them, a single credential could make the
 * metadata very large. For comparison, Kafka's clients send a 26-byte salt.
 */
const MAX_NAME_LENGTH = 1024;
const MAX_SALT_BYTES = 1024;

const HASHES: Readonly<Record<number, 'sha256' | 'sha512'>> = {
  [ScramMechanism.SCRAM_SHA_256]: 'sha256',
  [ScramMechanism.SCRAM_SHA_512]: 'sha512',
};

/** The maximum number of deletions and upsertions per request, as in Kafka. */
export const MAX_ALTERATIONS = 10_000;

/**
 * Computes the metadata changes for AlterUserScramCredentials, to be passed to `MetadataStore.propose`. The
 * response has one result per user.
 *
 * @param deriveCredential converts an upsertion to a stored credential. For large requests, callers can pass
 *   a function that returns precomputed credentials.
 * @param isStaticUser returns true if this broker's `sasl.jaas.config` lists the user
 */
export function alterCredentials(
  image: MetadataImage,
  deletions: readonly CredentialDeletion[],
  upsertions: readonly CredentialUpsertion[],
  deriveCredential: (upsertion: CredentialUpsertion) => ScramCredential = toScramCredential,
  isStaticUser: (user: string) => boolean = () => false,
): { readonly changes: readonly MetadataChange[]; readonly response: readonly AlteredCredential[] } {
  const seen = new Set<string>();
  const duplicates = new Set<string>();
  for (const { name } of [...deletions, ...upsertions]) (seen.has(name) ? duplicates : seen).add(name);
  const outcomes = new Map<string, Outcome>();
  const removed: string[] = [];
  const deletedUsers = new Set<string>();
  const added: ScramCredential[] = [];
  const staticOverrides: [string, StaticOverride][] = [];
  // The config bounds the number of its own users, so they can always be overridden.
  const checkOverride = (name: string): Outcome | undefined =>
    image.staticOverrides.size + staticOverrides.length < MAX_STATIC_OVERRIDES ||
    image.staticOverrides.has(name) ||
    isStaticUser(name)
      ? undefined
      : TOO_MANY_OVERRIDES;
  for (const name of duplicates)
    outcomes.set(
      name,
      errorOutcome(
        ErrorCode.DUPLICATE_RESOURCE,
        'A user credential cannot be altered twice in the same request',
      ),
    );
  for (const { name, mechanism, overridesStatic = false } of deletions) {
    if (duplicates.has(name)) continue;
    const key = scramKey(name, mechanism);
    const [exists, isOverridden] = [image.scramCredentials.has(key), image.staticOverrides.has(name)];
    const keepsCredential =
      (exists || overridesStatic) &&
      findCredentials(image, name).some((other) => other.mechanism !== mechanism);
    const removesStatic = overridesStatic && !keepsCredential && !isOverridden && isStaticUser(name);
    const error =
      validateUser(name, mechanism) ??
      (exists || removesStatic ? undefined : CREDENTIAL_NOT_FOUND) ??
      (overridesStatic ? checkOverride(name) : undefined);
    outcomes.set(name, error ?? SUCCESS);
    if (error !== undefined) continue;
    if (exists) removed.push(key);
    if (keepsCredential) continue;
    deletedUsers.add(name);
    if (overridesStatic || isOverridden) staticOverrides.push([name, 'removed']);
  }
  let count = image.scramCredentials.size - removed.length;
  for (const upsertion of upsertions) {
    if (duplicates.has(upsertion.name)) continue;
    const previous = image.scramCredentials.get(scramKey(upsertion.name, upsertion.mechanism));
    const error =
      validateUpsertion(upsertion) ??
      (previous === undefined ? checkCapacity(count) : undefined) ??
      (upsertion.overridesStatic === true ? checkOverride(upsertion.name) : undefined);
    outcomes.set(upsertion.name, error ?? SUCCESS);
    if (error !== undefined) continue;
    if (previous === undefined) count += 1;
    if (upsertion.overridesStatic === true && !image.staticOverrides.has(upsertion.name))
      staticOverrides.push([upsertion.name, 'changed']);
    added.push({ ...deriveCredential(upsertion), createdVersion: previous?.createdVersion ?? image.version });
  }
  const changes: MetadataChange[] = [];
  if (added.length + removed.length > 0) changes.push({ kind: 'scram-credentials-changed', added, removed });
  if (staticOverrides.length > 0)
    changes.push({ kind: 'static-passwords-overridden', overrides: staticOverrides });
  return {
    changes: [...changes, ...removeTokensOfUsers(image, deletedUsers)],
    response: [...outcomes].map(([user, outcome]) => ({ user, ...outcome })),
  };
}

const CREDENTIAL_NOT_FOUND = errorOutcome(
  ErrorCode.RESOURCE_NOT_FOUND,
  'Attempt to delete a user credential that does not exist',
);

const TOO_MANY_OVERRIDES = errorOutcome(
  ErrorCode.POLICY_VIOLATION,
  `The cluster has reached its limit of ${MAX_STATIC_OVERRIDES} names whose password in sasl.jaas.config is ` +
    'overridden. If no broker has such a password for this user, pass --keep-static-password.',
);

function validateUser(user: string, mechanism: number): Outcome | undefined {
  if (user === '') return errorOutcome(ErrorCode.UNACCEPTABLE_CREDENTIAL, 'Username must not be empty');
  if (HASHES[mechanism] === undefined)
    return errorOutcome(ErrorCode.UNSUPPORTED_SASL_MECHANISM, 'Unknown SCRAM mechanism');
  return undefined;
}

function validateUpsertion({
  name,
  mechanism,
  iterations,
  salt,
}: Omit<CredentialUpsertion, 'saltedPassword'>): Outcome | undefined {
  const error = validateUser(name, mechanism);
  if (error !== undefined) return error;
  if (iterations < MIN_ITERATIONS)
    return errorOutcome(ErrorCode.UNACCEPTABLE_CREDENTIAL, 'Too few iterations');
  if (iterations > MAX_ITERATIONS)
    return errorOutcome(ErrorCode.UNACCEPTABLE_CREDENTIAL, 'Too many iterations');
  if (name.length > MAX_NAME_LENGTH || salt.length > MAX_SALT_BYTES)
    return errorOutcome(
      ErrorCode.UNACCEPTABLE_CREDENTIAL,
      `The user name has ${name.length} characters (limit: ${MAX_NAME_LENGTH}), and the salt has ` +
        `${salt.length} bytes (limit: ${MAX_SALT_BYTES}).`,
    );
  return undefined;
}

function checkCapacity(credentialCount: number): Outcome | undefined {
  return credentialCount < MAX_CREDENTIALS
    ? undefined
    : errorOutcome(
        ErrorCode.POLICY_VIOLATION,
        `Cannot create the credential: the cluster has reached its limit of ${MAX_CREDENTIALS} credentials.`,
      );
}

/** Derives StoredKey and ServerKey from the salted password (RFC 5802, section 3). */
export function toScramCredential(upsertion: CredentialUpsertion): ScramCredential {
  const { name, mechanism, iterations, salt, saltedPassword } = upsertion;
  const hash = HASHES[mechanism] ?? 'sha256';
  const hmac = (text: string): Buffer => createHmac(hash, saltedPassword).update(text).digest();
  return {
    user: name,
    mechanism,
    iterations,
    salt: Buffer.from(salt).toString('base64'),
    storedKey: createHash(hash).update(hmac('Client Key')).digest('base64'),
    serverKey: hmac('Server Key').toString('base64'),
  };
}

export interface DescribedUser extends Outcome {
  readonly user: string;
  readonly credentials: readonly { readonly mechanism: number; readonly iterations: number }[];
}

/**
 * Describes the credentials of the given users in request order, or of all users if none are given. The
 * returned credential objects also hold the salt and keys, so the caller must send only their mechanism and
 * iteration count to the client.
 */
export function describeCredentials(
  image: MetadataImage,
  users: readonly string[] | null,
): readonly DescribedUser[] {
  const requested =
    users === null || users.length === 0
      ? new Set(image.scramCredentials.values().map(({ user }) => user))
      : new Set(users);
  const seen = new Set<string>();
  const duplicates = new Set<string>();
  for (const user of users ?? []) (seen.has(user) ? duplicates : seen).add(user);
  return [...requested].map((user) => {
    if (duplicates.has(user))
      return {
        user,
        credentials: [],
        ...errorOutcome(
          ErrorCode.DUPLICATE_RESOURCE,
          `Cannot describe SCRAM credentials for the same user twice in a single request: ${user}`,
        ),
      };
    const credentials = findCredentials(image, user);
    if (credentials.length > 0) return { user, credentials, ...SUCCESS };
    return {
      user,
      credentials: [],
      ...errorOutcome(
        ErrorCode.RESOURCE_NOT_FOUND,
        `Attempt to describe a user credential that does not exist: ${user}`,
      ),
    };
  });
}

/** The parameters for deriving a salted password. */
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

/** Returns a user's credentials, of which there is at most one per mechanism. */
export const findCredentials = ({ scramCredentials }: MetadataImage, user: string): ScramCredential[] =>
  Object.values(ScramMechanism).flatMap((mechanism) => scramCredentials.get(scramKey(user, mechanism)) ?? []);

/** Resolves to true if every credential has this password. Its duration is not constant. */
export async function allHavePassword(
  credentials: readonly ScramCredential[],
  password: string,
): Promise<boolean> {
  for (const credential of credentials) {
    const salting = toSalting(credential);
    const salted = await saltedPassword(password, salting, true);
    const { storedKey } = toScramCredential({ name: credential.user, ...salting, saltedPassword: salted });
    if (storedKey !== credential.storedKey) return false;
  }
  return true;
}

/**
 * Computes SCRAM's SaltedPassword (`Hi` in RFC 5802), which is deliberately expensive.
 *
 * @param useThreads if false, runs synchronously on the event loop
 */
export async function saltedPassword(
  password: string,
  salting: Salting,
  useThreads: boolean,
): Promise<Buffer> {
  const { mechanism, iterations, salt } = salting;
  const [hash, size] = mechanism === ScramMechanism.SCRAM_SHA_256 ? ['sha256', 32] : ['sha512', 64];
  const args = [password, salt, iterations, size, hash] as Parameters<typeof pbkdf2Sync>;
  return useThreads ? await promisify(pbkdf2)(...args) : pbkdf2Sync(...args);
}

/**
 * Returns the changes that store credentials from a mirror's source, or the reason why they are invalid.
 * They are checked, because the source is not trusted.
 */
export function importCredentials(
  image: MetadataImage,
  added: readonly ScramCredential[],
  removed: readonly ScramCredential[],
): MetadataChange[] | string {
  const keyOf = ({ user, mechanism }: ScramCredential): string => scramKey(user, mechanism);
  const credentials: ScramCredential[] = [];
  const seen = new Set<string>();
  for (const { user, mechanism, iterations, salt, storedKey, serverKey } of added) {
    const error = validateUpsertion({ name: user, mechanism, iterations, salt: Buffer.from(salt, 'base64') });
    const keyBytes = mechanism === ScramMechanism.SCRAM_SHA_256 ? 32 : 64;
    if (
      error !== undefined ||
      [storedKey, serverKey].some((text) => Buffer.from(text, 'base64').length !== keyBytes)
    )
      return `The source's credential of the user ${user} is invalid: ${error?.errorMessage ?? 'wrong key size'}.`;
    // The text is stored, and decoding it ignores any number of other characters.
    const isBase64 = [salt, storedKey, serverKey].every(
      (text) => Buffer.from(text, 'base64').toString('base64') === text,
    );
    const key = scramKey(user, mechanism);
    if (!isBase64) return `The source's credential of the user ${user} is invalid: it is not base64.`;
    if (seen.has(key)) return `The source's credential of the user ${user} is invalid: it is repeated.`;
    seen.add(key);
    const existing = image.scramCredentials.get(key);
    const createdVersion = existing === undefined ? image.version : existing.createdVersion;
    credentials.push({ user, mechanism, iterations, salt, storedKey, serverKey, createdVersion });
  }
  const newCount = credentials.filter((each) => !image.scramCredentials.has(keyOf(each))).length;
  if (image.scramCredentials.size + newCount - removed.length > MAX_CREDENTIALS)
    return `The cluster can have at most ${MAX_CREDENTIALS} SCRAM credentials.`;
  const removedKeys = new Set(removed.map(keyOf));
  const deletedUsers = new Set(
    removed
      .map(({ user }) => user)
      .filter((user) => findCredentials(image, user).every((each) => removedKeys.has(keyOf(each)))),
  ).difference(new Set(added.map(({ user }) => user)));
  return [
    { kind: 'scram-credentials-changed', added: credentials, removed: [...removedKeys] },
    ...removeTokensOfUsers(image, deletedUsers),
  ];
}

/** Like `importCredentials`, for the users whose password in `sasl.jaas.config` the source has overridden. */
export function importOverrides(
  image: MetadataImage,
  users: readonly { readonly user: string; readonly isRemoved: boolean }[],
): MetadataChange[] | string {
  const newCount = users.filter(({ user }) => !image.staticOverrides.has(user)).length;
  if (image.staticOverrides.size + newCount > MAX_STATIC_OVERRIDES)
    return `The cluster can have at most ${MAX_STATIC_OVERRIDES} names with an overridden password.`;
  if (users.some(({ user }) => user.length > MAX_NAME_LENGTH))
    return `The source has a user name with more than ${MAX_NAME_LENGTH} characters.`;
  const overrides = users.map(({ user, isRemoved }) => [user, isRemoved ? 'removed' : 'changed'] as const);
  const deletedUsers = users.flatMap(({ user, isRemoved }) =>
    isRemoved && findCredentials(image, user).length === 0 ? user : [],
  );
  return [
    { kind: 'static-passwords-overridden', overrides },
    ...removeTokensOfUsers(image, new Set(deletedUsers)),
  ];
}
