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
 */
export async function ensureUser(
  { context: { metadata } }: Broker,
  name: string,
  password: string,
): Promise<boolean> {
  const userExists = ({ scramCredentials }: MetadataImage): boolean =>
    MECHANISMS.some((mechanism) => scramCredentials.has(scramKey(name, mechanism)));
  if (userExists(metadata.image)) return false;
  const added: ScramCredential[] = [];
  for (const mechanism of MECHANISMS) {
    const scramParameters = { mechanism, iterations: ITERATIONS, salt: randomBytes(SALT_BYTES) };
    const salted = await saltedPassword(password, scramParameters, true);
    added.push(toScramCredential({ name, ...scramParameters, saltedPassword: salted }));
  }
  // Another process of the cluster may have created the user in the meantime.
  return await metadata.propose((image) =>
    userExists(image)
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
