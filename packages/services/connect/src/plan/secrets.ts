// Protects the secrets in connector and converter configs. This module masks secrets for display, and detects
// a config change that would send a stored secret to a new destination.
//
// The REST API never shows a secret, but a request can reuse a stored one in three ways: a PUT sends
// `********`, a PATCH omits the config, or the connector inherits the worker's converter configs. If the same
// request could change the URL, the connector would deliver the secret to a server that the caller controls.
//
// The patterns that identify a destination config are deliberately broad, because they must cover plugins
// too. A false match only forces the caller to send the secret again.

import type { ConfigDef } from '../config/config-def.ts';
import { maskSecrets, type RawConfig, toConfigString } from '../config/parse-config.ts';
import { getConfigDef } from './connector-plan.ts';
import { findRegisteredConnector } from './connector-registry.ts';
import type { ConnectorDefinition } from '../api/connector.ts';
import { CONVERTERS } from '../converters/built-in-converters.ts';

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

/** Names of configs that choose where a connector connects, or how it authenticates the server. */
const DESTINATION =
  /(?:^|[._-])(?:ur[li]s?|hosts?|hostname|port|endpoint|address|servers?|proxy|region|bucket|ssl\w*|tls\w*|protocol)(?:$|[._-])/i;
const CONVERTER = /^(?:key|value)\.converter(?=$|\.)/;

/**
 * Returns the name of a config that differs between `before` and `after` and that determines where a secret
 * is sent. Returns undefined if there is none. For a converter's secret, only that converter's configs are
 * compared.
 *
 * @param secretName the name of the config that holds the secret
 */
export function changedDestination(
  secretName: string,
  before: RawConfig,
  after: RawConfig,
): string | undefined {
  const scope = CONVERTER.exec(secretName)?.[0];
  return [...Object.keys(before), ...Object.keys(after)].find((name) => {
    if (CONVERTER.exec(name)?.[0] !== scope || /^(?:transforms|predicates)\./.test(name)) return false;
    const values = [toConfigString(before[name]), toConfigString(after[name])];
    if (values[0] === values[1]) return false;
    const choosesClass = name === (scope ?? 'connector.class');
    return choosesClass || DESTINATION.test(name) || values.some((value) => value?.includes('://'));
  });
}
