// The config tables in docs/reference/configuration.md, generated from the broker's own config definitions.
import { BROKER_CONFIG_DEFS, GROUP_CONFIG_DEFS, TOPIC_CONFIG_DEFS } from '@moldau/broker/settings/all-settings.ts';
import type { ConfigDefinition, ConfigDefinitions } from '@moldau/broker/settings/setting.ts';
import { markdownTable } from './replace-section.ts';

const MOLDAU_PREFIX = 'moldau.';
const CONFIG_TABLE_HEADERS = ['config', 'type', 'default', 'valid', 'dynamic', 'description'];

const listSupported = (definitions: ConfigDefinitions): ConfigDefinition[] =>
  [...definitions.values()].filter((definition) => definition.supported && definition.internal !== true);

const formatIgnoredNames = (definitions: ConfigDefinitions): string =>
  [...definitions.values()]
    .filter((definition) => !definition.supported)
    .map(({ name }) => `\`${name}\``)
    .join(', ');

function formatConfigValue(text: string | null): string {
  if (text === null) return 'none';
  return text === '' ? 'empty' : `\`${text}\``;
}

function definitionTable(definitions: readonly ConfigDefinition[]): string {
  return markdownTable(
    CONFIG_TABLE_HEADERS,
    definitions.map(({ name, type, default: text, valid, dynamic, documentation }) => [
      `\`${name}\``,
      type.toLowerCase(),
      formatConfigValue(text),
      valid === undefined ? '' : `\`${valid}\``,
      dynamic === 'read-only' ? 'no' : dynamic,
      documentation,
    ]),
  );
}

/** Keyed by section name. */
export const CONFIG_SECTIONS: Readonly<Record<string, () => string>> = {
  'broker settings': () => definitionTable(listSupported(BROKER_CONFIG_DEFS).filter(({ name }) => !name.startsWith(MOLDAU_PREFIX))),
  'own settings': () => definitionTable(listSupported(BROKER_CONFIG_DEFS).filter(({ name }) => name.startsWith(MOLDAU_PREFIX))),
  'topic settings': () => definitionTable(listSupported(TOPIC_CONFIG_DEFS)),
  'settings without effect': () =>
    [
      `Broker configs: ${formatIgnoredNames(BROKER_CONFIG_DEFS)}.`,
      `Topic configs: ${formatIgnoredNames(TOPIC_CONFIG_DEFS)}.`,
      `Group configs: ${formatIgnoredNames(GROUP_CONFIG_DEFS)}.`,
    ].join('\n\n'),
};
