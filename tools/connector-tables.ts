// The connector config tables and the REST API differences for the Connect documentation.
import { CONVERTERS } from '@moldau/connect/converters/known-converters.ts';
import { REGISTRY_SETTINGS } from '@moldau/connect/converters/registry/registry-converters.ts';
import { CONNECTORS } from '@moldau/connect/known-connectors.ts';
import type { Setting, Settings } from '@moldau/connect/settings/setting.ts';
import { SINK_SETTINGS } from '@moldau/connect/sink/sink-settings.ts';
import { SOURCE_SETTINGS } from '@moldau/connect/source/source-settings.ts';
import { TRANSFORMS } from '@moldau/connect/transforms/known-transforms.ts';
import { OF_ALL_TRANSFORMS } from '@moldau/connect/transforms/plan-transforms.ts';
import { PREDICATES } from '@moldau/connect/transforms/predicates.ts';
import { MEANT } from '../test/connect/rest/meant-differences.ts';
import { markdownTable } from './replace-section.ts';

function table(settings: Settings): string {
  return markdownTable(['Config', 'Description', 'Default'], rowsOf(settings));
}

function rowsOf(settings: Settings): readonly (readonly string[])[] {
  return Object.entries(settings).map(([name, setting]) => [
    `\`${name}\``,
    capital(setting.doc),
    defaultOf(setting),
  ]);
}

function defaultOf(setting: Setting): string {
  const { default: value } = setting;
  if (value === undefined) return setting.optional ? '' : '**required**';
  const text = Array.isArray(value) ? value.join(',') : `${value as string | number | boolean}`;
  if (text === '') return '';
  // The actual default is a path on this machine.
  return text.endsWith('/moldau-connect')
    ? 'a temporary directory'
    : `\`${text.replaceAll('\n', String.raw`\n`)}\``;
}

const capital = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

/** Renders several components with few configs in one table. */
function tableOf(
  all: readonly { readonly name: string; readonly doc: string; readonly settings: Settings }[],
): string {
  const rows = all.flatMap(({ name, doc, settings }) => [
    [`**${name}**`, capital(doc), ''],
    ...rowsOf(settings),
  ]);
  return markdownTable(['Name and configs', 'Description', 'Default'], rows);
}

export const CONNECTOR_SECTIONS: Readonly<Record<string, () => string>> = {
  'all-sinks': () => table(SINK_SETTINGS),
  'all-sources': () => table(SOURCE_SETTINGS),
  converters: () => {
    const names = markdownTable(
      ['Name', 'Kafka Connect class', 'Data format'],
      CONVERTERS.map(({ name, classes, doc }) => [`\`${name}\``, `\`${classes.join()}\``, capital(doc)]),
    );
    const own = CONVERTERS.map((converter) => ({
      ...converter,
      settings: Object.fromEntries(
        Object.entries(converter.settings).filter(([name]) => !(name in REGISTRY_SETTINGS)),
      ),
    })).filter(({ settings }) => Object.keys(settings).length > 0);
    return `${names}\n\n${tableOf(own)}\n\nAll converters that use a schema registry also have these configs:\n\n${table(REGISTRY_SETTINGS)}`;
  },
  transforms: () => `${tableOf(TRANSFORMS)}\n\nEvery transform also has these configs:\n\n${table(OF_ALL_TRANSFORMS)}`,
  predicates: () => tableOf(PREDICATES),
  connectors: () =>
    CONNECTORS.map(
      ({ name, kind, doc, settings }) =>
        `## ${capital(name)}\n\nA ${kind}, \`connector.class: ${name}\`: ${doc}.\n\n${table(settings)}`,
    ).join('\n\n'),
};

export const REST_SECTIONS: Readonly<Record<string, () => string>> = {
  'rest-differences': () =>
    markdownTable(
      ['Call', 'Difference'],
      MEANT.map(({ calls, reason }) => [capital(calls.join('; ')), reason]),
    ),
};
