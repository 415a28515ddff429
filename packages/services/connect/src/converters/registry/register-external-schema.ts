// Registers a schema that an external system has already changed, such as that of a migrated table. A
// rejection cannot undo the change, so the registry's default compatibility would only stop the source.
//
// Invariants:
// - A subject's config changes only after the subject has rejected a schema.
// - A level that a user has set stays: that of the subject, or an inherited one other than the default.

import { type RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';

/** The API does not show whether a user has set the registry's level to this value. */
const DEFAULT_LEVEL = 'BACKWARD';

/**
 * @param register sends the schema to the registry
 * @throws RegistryError
 */
export async function registerExternalSchema<T>(
  registry: RegistryClient,
  subject: string,
  register: () => Promise<T>,
): Promise<T> {
  try {
    return await register();
  } catch (error) {
    if (!(error instanceof RegistryError && error.code === 'INCOMPATIBLE')) throw error;
    if (!(await turnOffDefaultLevel(registry, subject)))
      throw new RegistryError(
        'INCOMPATIBLE',
        `To accept the new schema, set the compatibility of the subject ${subject} to NONE. ${error.message}`,
      );
    return await register();
  }
}

/** Returns false if a user has set the level, or if the registry does not let this client change it. */
async function turnOffDefaultLevel(registry: RegistryClient, subject: string): Promise<boolean> {
  try {
    const isOwn = await hasOwnConfig(registry, subject);
    const { compatibilityLevel } = await registry.getConfig(subject, { defaultToGlobal: true });
    // Another writer, or a request that timed out, can have changed the level since the rejection.
    if (compatibilityLevel === 'NONE') return true;
    if (isOwn || compatibilityLevel !== DEFAULT_LEVEL) return false;
    await registry.setConfig(subject, { compatibilityLevel: 'NONE' });
    return true;
  } catch (error) {
    if (error instanceof RegistryError && error.code !== 'UNAVAILABLE') return false;
    throw error;
  }
}

async function hasOwnConfig(registry: RegistryClient, subject: string): Promise<boolean> {
  try {
    await registry.getConfig(subject);
    return true;
  } catch (error) {
    if (error instanceof RegistryError && error.code === 'NOT_FOUND') return false;
    throw error;
  }
}
