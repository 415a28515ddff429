// Resolves `${provider:path:key}` placeholders in broker configs (KIP-421).
//
// Static configs are resolved once, at startup. Dynamic configs are stored in the metadata with their
// placeholders unresolved, and each broker resolves them from its own environment and files.
//
// Invariants:
// - A placeholder that cannot be resolved is never used as a literal value.
// - Only the static config declares providers, so a client cannot bypass their allowlists.
// - No error message contains a resolved value.
import {
  ConfigProviderError,
  hasPlaceholder,
  providersFromConfig,
  resolvePlaceholders,
  type ConfigProviders,
  type Environment,
} from '@moldau/primitives/config';
import type { ConfigOverrides } from '../metadata-image/image.ts';
import { parseConfigValue } from './config-value.ts';
import { findBrokerDefinition } from './config-lookup.ts';

export interface ResolvedConfigs {
  /** The configs with their placeholders resolved. Configs that could not be resolved are omitted. */
  readonly configs: ConfigOverrides;
  readonly errors: readonly string[];
}

/** Whether the config declares a provider or sets one of its parameters. */
export const isProviderConfig = (name: string): boolean => /^config\.providers(?:\.|$)/.test(name);

export class ConfigPlaceholders {
  /** Errors in the declaration of the providers. */
  readonly errors: readonly string[] = [];
  readonly #providers: ConfigProviders = new Map();
  /**
   * Caches the results of `resolve`, so that files are not read on every request. The key is the map of one
   * resource's configs, so an entry lasts until any config of that resource changes.
   */
  readonly #resolved = new WeakMap<ConfigOverrides, ResolvedConfigs>();

  constructor(staticConfigs: ConfigOverrides, environment: Environment) {
    try {
      this.#providers = providersFromConfig(staticConfigs, environment);
    } catch (error) {
      if (!(error instanceof ConfigProviderError)) throw error;
      this.errors = [error.message];
    }
  }

  /** Resolves all placeholders. The result is cached, so `configs` must not be modified afterwards. */
  resolve(configs: ConfigOverrides): ResolvedConfigs {
    let resolved = this.#resolved.get(configs);
    if (resolved === undefined) this.#resolved.set(configs, (resolved = this.#resolveAll(configs)));
    return resolved;
  }

  #resolveAll(raw: ConfigOverrides): ResolvedConfigs {
    const configs = new Map(raw);
    const errors: string[] = [];
    for (const [name, text] of raw) {
      if (!hasPlaceholder(text)) continue;
      try {
        configs.set(name, this.#resolveOne(name, text));
      } catch (error) {
        if (!(error instanceof ConfigProviderError)) throw error;
        configs.delete(name);
        errors.push(`Invalid value for configuration ${name}: ${error.message}`);
      }
    }
    return { configs, errors };
  }

  #resolveOne(name: string, text: string): string {
    if (isProviderConfig(name))
      throw new ConfigProviderError('Provider configs cannot contain placeholders.');
    const value = resolvePlaceholders(text, this.#providers);
    const definition = findBrokerDefinition(name);
    if (definition === undefined || !('error' in parseConfigValue(definition, value))) return value;
    const expected = [definition.type, definition.valid ?? ''].join(' ').trim();
    throw new ConfigProviderError(`The value that the placeholder resolves to is not a valid ${expected}.`);
  }
}
