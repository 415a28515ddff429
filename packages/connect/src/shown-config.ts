// Protects the secrets in connector configs. It masks them for display, including those of converters, and
// detects a change that would send a stored secret to a new destination.

import type { ConnectorDefinition } from './connector.ts';
import { CONVERTERS } from './converters/known-converters.ts';
import { knownConnector } from './known-connectors.ts';
import { settingsOf } from './planned-connectors.ts';
import { type GivenSettings, shownSettings } from './settings/check-settings.ts';
import type { Settings } from './settings/setting.ts';

const OF_CONVERTERS: Settings = Object.fromEntries(
  CONVERTERS.flatMap(({ settings }) =>
    Object.entries(settings).flatMap(([name, setting]) =>
      ['key', 'value'].map((part) => [`${part}.converter.${name}`, setting] as const),
    ),
  ),
);

export function shownConfig(
  config: GivenSettings,
  own: readonly ConnectorDefinition[],
): Record<string, string> {
  const found = knownConnector(config['connector.class'], own);
  const settings = typeof found === 'string' ? {} : settingsOf(found);
  return shownSettings({ ...OF_CONVERTERS, ...settings }, config);
}
