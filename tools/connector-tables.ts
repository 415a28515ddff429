// The connector config tables and the REST API differences for the Connect documentation.
import { CONVERTERS } from '@moldau/connect/converters/known-converters.ts';
import { REGISTRY_CONFIG_DEF } from '@moldau/connect/converters/registry/registry-converters.ts';
import { CONNECTORS } from '@moldau/connect/known-connectors.ts';
import type { ConfigKey, ConfigDef } from '@moldau/connect/settings/setting.ts';
import { SINK_CONFIG_DEF } from '@moldau/connect/sink/sink-settings.ts';
import { SOURCE_CONFIG_DEF } from '@moldau/connect/source/source-settings.ts';
import { TRANSFORMS } from '@moldau/connect/transforms/known-transforms.ts';
import { COMMON_TRANSFORM_CONFIG_DEF } from '@moldau/connect/transforms/plan-transforms.ts';
import { PREDICATES } from '@moldau/connect/transforms/predicates.ts';
import { INTENDED_DIFFERENCES } from '../test/connect/rest/meant-differences.ts';
import { markdownTable } from './replace-section.ts';

function configTable(config: ConfigDef): string {
  return markdownTable(['Config', 'Description', 'Default'], configRows(config));
}

function configRows(config: ConfigDef): readonly (readonly string[])[] {
  return Object.entries(config).map(([name, definition]) => [
    `\`${name}\``,
    capitalize(definition.doc),
    formatDefault(definition),
  ]);
}

function formatDefault(definition: ConfigKey): string {
  const { default: value } = definition;
  if (value === undefined) return definition.optional ? '' : '**required**';
  const text = Array.isArray(value) ? value.join(',') : `${value as string | number | boolean}`;
  if (text === '') return '';
  // The actual default is a path on this machine.
  return text.endsWith('/moldau-connect')
    ? 'a temporary directory'
    : `\`${text.replaceAll('\n', String.raw`\n`)}\``;
}

const capitalize = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

/** Renders several components with few configs in one table. */
function combinedTable(
  all: readonly { readonly name: string; readonly doc: string; readonly configDef: ConfigDef }[],
): string {
  const rows = all.flatMap(({ name, doc, configDef }) => [
    [`**${name}**`, capitalize(doc), ''],
    ...configRows(configDef),
  ]);
  return markdownTable(['Name and configs', 'Description', 'Default'], rows);
}

export const CONNECTOR_SECTIONS: Readonly<Record<string, () => string>> = {
  'all-sinks': () => configTable(SINK_CONFIG_DEF),
  'all-sources': () => configTable(SOURCE_CONFIG_DEF),
  converters: () => {
    const names = markdownTable(
      ['Name', 'Kafka Connect class', 'Data format'],
      CONVERTERS.map(({ name, classes, doc }) => [`\`${name}\``, `\`${classes.join()}\``, capitalize(doc)]),
    );
    const withSpecificConfigs = CONVERTERS.map((converter) => ({
      ...converter,
      configDef: Object.fromEntries(
        Object.entries(converter.configDef).filter(([name]) => !(name in REGISTRY_CONFIG_DEF)),
      ),
    })).filter(({ configDef }) => Object.keys(configDef).length > 0);
    return `${names}\n\n${combinedTable(withSpecificConfigs)}\n\nAll converters that use a schema registry also have these configs:\n\n${configTable(REGISTRY_CONFIG_DEF)}`;
  },
  transforms: () => `${combinedTable(TRANSFORMS)}\n\nEvery transform also has these configs:\n\n${configTable(COMMON_TRANSFORM_CONFIG_DEF)}`,
  predicates: () => combinedTable(PREDICATES),
  connectors: () =>
    CONNECTORS.map(
      ({ name, kind, doc, config }) =>
        `## ${capitalize(name)}\n\nA ${kind}, \`connector.class: ${name}\`: ${doc}.\n\n${configTable(config)}`,
    ).join('\n\n'),
};

export const REST_SECTIONS: Readonly<Record<string, () => string>> = {
  'rest-differences': () =>
    markdownTable(
      ['Call', 'Difference'],
      INTENDED_DIFFERENCES.map(({ calls, reason }) => [capitalize(calls.join('; ')), reason]),
    ),
};
