// Gives a connector the worker's default converters, unless it configures its own.

import { SECRET_MASK } from '@moldau/primitives/config';
import type { ConnectorDefinition } from '../api/connector.ts';
import type { RawConfig } from '../config/parse-config.ts';
import { getConfigDef } from '../plan/connector-plan.ts';
import { findRegisteredConnector } from '../plan/connector-registry.ts';
import { changedDestination, maskConnectorConfig } from '../plan/secrets.ts';

export function inheritConverters(
  config: RawConfig,
  converters: RawConfig,
  plugins: readonly ConnectorDefinition[],
): RawConfig {
  const found = findRegisteredConnector(config['connector.class'], plugins);
  const configDef = typeof found === 'string' ? {} : getConfigDef(found);
  const inherited = Object.entries(converters).filter(([key]) => {
    const converter = /^(?:key|value)\.converter/.exec(key)?.[0] ?? key;
    return converter in configDef && !(converter in config);
  });
  const defaults = Object.fromEntries(inherited);
  const masked = maskConnectorConfig(defaults, plugins);
  // If the connector points a converter at another schema registry, it does not inherit the worker's
  // secrets for that converter.
  return {
    ...Object.fromEntries(
      inherited.filter(
        ([key]) =>
          masked[key] !== SECRET_MASK ||
          changedDestination(key, defaults, { ...defaults, ...config }) === undefined,
      ),
    ),
    ...config,
  };
}
