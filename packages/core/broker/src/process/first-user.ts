// Creates the first administrator of a secured broker. No client can do this, because no user exists yet to
// authenticate as.
//
// Invariants:
// - A user that was removed is created again only on request, and with a warning.
// - A reset revokes the user's connections and tokens in the commit that stores the password. A client with
//   the old password therefore cannot undo it.
import { randomBytes } from 'node:crypto';
import type { Logger } from '../instrumentation/logger.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import { type ScramCredential, ScramMechanism } from '../metadata-image/credentials.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import {
  allHavePassword,
  findCredentials,
  saltedPassword,
  toScramCredential,
} from '../security/scram-credentials.ts';
import { removeTokensOfUsers } from '../security/tokens/delegation-tokens.ts';
import type { Broker } from './broker.ts';

const ITERATIONS = 8192;
const SALT_BYTES = 24;

/** With `exists` and `removed`, the password was not stored. */
export type StartupUserOutcome = 'created' | 'reset' | 'exists' | 'removed';

/**
 * Creates a user with credentials for both SCRAM mechanisms, unless the user exists or was removed after an
 * earlier call on any broker of the cluster.
 *
 * @param replace if true, a user that was removed or has another password gets this password. With
 *   `unless-overridden`, that excludes a user whose configured password an operator has overridden.
 */
export async function ensureUser(
  { context: { metadata, logger } }: Broker,
  name: string,
  password: string,
  replace: boolean | 'unless-overridden' = false,
): Promise<StartupUserOutcome> {
  const hash = async (mechanism: number): Promise<ScramCredential> => {
    const salting = { mechanism, iterations: ITERATIONS, salt: randomBytes(SALT_BYTES) };
    const salted = await saltedPassword(password, salting, true);
    return toScramCredential({ name, ...salting, saltedPassword: salted });
  };
  const replaces = ({ staticOverrides }: MetadataImage): boolean =>
    replace === 'unless-overridden' ? !staticOverrides.has(name) : replace;
  const existing = findCredentials(metadata.image, name);
  const isKnown = metadata.image.startupUsers.has(name);
  const shouldStore = replaces(metadata.image)
    ? existing.length === 0 || !(await allHavePassword(existing, password))
    : existing.length === 0 && !isKnown;
  const hashed = shouldStore ? await Promise.all(Object.values(ScramMechanism).map(hash)) : [];
  const decide = (image: MetadataImage): { changes: MetadataChange[]; response: StartupUserOutcome } => {
    // Another process of the cluster may have created the user in the meantime.
    const [exists, wasCreated] = [findCredentials(image, name).length > 0, image.startupUsers.has(name)];
    const stores = shouldStore && (replaces(image) || (!exists && !wasCreated));
    const added = stores
      ? hashed.map((credential) => ({ ...credential, createdVersion: image.version }))
      : [];
    const change = { kind: 'scram-credentials-changed', added, removed: [], startupUsers: [name] } as const;
    if (stores && !exists && !wasCreated) return { changes: [change], response: 'created' };
    if (stores)
      return { changes: [change, ...removeTokensOfUsers(image, new Set([name]))], response: 'reset' };
    return { changes: wasCreated ? [] : [change], response: exists ? 'exists' : 'removed' };
  };
  const outcome = isKnown && !shouldStore ? decide(metadata.image).response : await metadata.propose(decide);
  if (outcome === 'exists' && replace === 'unless-overridden')
    warnIfOverridden([name], metadata.image, logger);
  if (outcome === 'removed')
    logger.warn({ event: 'auth.removed_user_skipped', user: name }, 'removed user was not created again');
  if (outcome === 'reset')
    logger.warn({ event: 'auth.user_reset', user: name }, 'user was reset to its configured password');
  return outcome;
}

/** Logs which of these users have a configured password that the broker ignores, because it is overridden. */
export function warnIfOverridden(configured: readonly string[], image: MetadataImage, logger: Logger): void {
  const users = [...new Set(configured)].filter((user) => image.staticOverrides.has(user));
  if (users.length === 0) return;
  logger.warn(
    { event: 'auth.static_password_ignored', users },
    'configured password is ignored, because the user was changed or removed',
  );
}
