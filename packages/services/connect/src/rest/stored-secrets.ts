// Lets a request keep a connector's stored secret by sending `********` in its place.
//
// Invariant: a stored secret is never combined with a changed destination, and never loses its mask.

import { MASKED_CONFIGS, maskedConfigNames, SECRET_MASK } from '@moldau/primitives/config';
import type { RawConfig } from '../config/parse-config.ts';
import { changedDestination } from '../plan/secrets.ts';
import type { ConnectorConfig } from '../worker/config-store.ts';
import { RestError } from './rest-error.ts';

/**
 * Replaces each `********` with the stored value.
 *
 * @throws RestError if the secret would be sent to a new destination
 */
export function withStoredSecrets(raw: RawConfig, stored: ConnectorConfig = {}): RawConfig {
  const maskedKeys = Object.keys(stored).filter((name) => raw[name] === SECRET_MASK);
  const config = { ...raw, ...Object.fromEntries(maskedKeys.map((name) => [name, stored[name]])) };
  const unmasked = new Set(maskedConfigNames(stored)).difference(new Set(maskedConfigNames(config)));
  for (const secret of maskedKeys) {
    const changed = unmasked.has(secret) ? MASKED_CONFIGS : changedDestination(secret, stored, config);
    if (changed !== undefined)
      throw new RestError(
        400,
        `The request changes "${changed}", so the stored value of "${secret}" cannot be kept. Send "${secret}" again, or remove it.`,
      );
  }
  return config;
}
