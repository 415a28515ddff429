// Protects the secrets in connector configs. It masks them for display, including those of converters, and
// detects a change that would send a stored secret to a new destination.

import type { ConnectorDefinition } from './connector.ts';
import { CONVERTERS } from './converters/known-converters.ts';
import { findRegisteredConnector } from './known-connectors.ts';
import { getConfigDef } from './planned-connectors.ts';
import { type RawConfig, maskSecrets } from './settings/check-settings.ts';
import type { ConfigDef } from './settings/setting.ts';

const CONVERTER_CONFIG_DEF: ConfigDef = Object.fromEntries(
  CONVERTERS.flatMap(({ configDef }) =>
    Object.entries(configDef).flatMap(([name, definition]) =>
      ['key', 'value'].map((part) => [`${part}.converter.${name}`, definition] as const),
    ),
  ),
);

export function maskConnectorConfig(
  config: RawConfig,
  plugins: readonly ConnectorDefinition[],
): Record<string, string> {
  const found = findRegisteredConnector(config['connector.class'], plugins);
  const configDef = typeof found === 'string' ? {} : getConfigDef(found);
  return maskSecrets({ ...CONVERTER_CONFIG_DEF, ...configDef }, config);
}
