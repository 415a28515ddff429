// What may be shown of a connector's settings: all but secrets, those of its converters too.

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
