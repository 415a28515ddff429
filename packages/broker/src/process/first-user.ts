// Creates the first administrator of a secured broker. No client can do this, because no user exists yet to
// authenticate as.
import { randomBytes } from 'node:crypto';
import { type ScramCredential, scramKey, ScramMechanism } from '../metadata/image/credentials.ts';
import type { MetadataImage } from '../metadata/image/image.ts';
import { saltedPassword, toScramCredential } from '../security/scram-credentials.ts';
import type { Broker } from './broker.ts';

const ITERATIONS = 8192;
const SALT_BYTES = 24;
const MECHANISMS = Object.values(ScramMechanism);

/**
 * Creates a user with credentials for both SCRAM mechanisms. If the user already exists, returns false and
 * leaves the existing password unchanged.
 *
 * @param replace if true, an existing user that has another password gets this one
 */
export async function ensureUser(
  { context: { metadata } }: Broker,
  name: string,
  password: string,
  replace = false,
): Promise<boolean> {
  const findCredentials = ({ scramCredentials }: MetadataImage): ScramCredential[] =>
    MECHANISMS.flatMap((mechanism) => scramCredentials.get(scramKey(name, mechanism)) ?? []);
  const hash = async (mechanism: number, iterations: number, salt: Buffer): Promise<ScramCredential> => {
    const salting = { mechanism, iterations, salt };
    return toScramCredential({
      name,
      ...salting,
      saltedPassword: await saltedPassword(password, salting, true),
    });
  };
  const hasPassword = async ({ mechanism, iterations, salt, storedKey }: ScramCredential): Promise<boolean> =>
    (await hash(mechanism, iterations, Buffer.from(salt, 'base64'))).storedKey === storedKey;
  const existing = findCredentials(metadata.image);
  if (existing.length > 0 && (!replace || (await Promise.all(existing.map(hasPassword))).every(Boolean)))
    return false;
  const added = await Promise.all(
    MECHANISMS.map((mechanism) => hash(mechanism, ITERATIONS, randomBytes(SALT_BYTES))),
  );
  // Another process of the cluster may have created the user in the meantime.
  return await metadata.propose((image) =>
    !replace && findCredentials(image).length > 0
      ? { changes: [], response: false }
      : {
          changes: [
            {
              kind: 'scram-credentials-changed',
              added: added.map((credential) => ({ ...credential, createdVersion: image.version })),
              removed: [],
            },
          ],
          response: true,
        },
  );
}
