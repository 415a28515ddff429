// `moldau configs get`: shows the overridden configs, or all configs, of a topic, broker, group or client
// metrics subscription.

import type { Command } from 'commander';
import type { ConfigEntry } from '@moldau/client/admin/configs/describe-configs.ts';
import { clientCommand, runs } from '../command/client-command.ts';
import type { TableView } from '../output/output.ts';
import { visible } from '../output/table.ts';
import { DEFAULT_WIDTH, type Terminal } from '../output/terminal.ts';
import { wrapped } from '../output/wrapped.ts';
import { addResourceArguments, resourceOf, resourceText } from './resource-argument.ts';

export function addConfigsGet(parent: Command): void {
  addResourceArguments(clientCommand(parent, 'get'))
    .argument('[configs...]', 'show only these configs (default: those that are overridden)')
    .option('-a, --all', 'include defaults')
    .option('--documentation', 'include the broker\'s documentation of each config')
    .action(
      runs<{ all?: boolean; documentation?: boolean }>(
        async (context, options, type: string, name: string | undefined, settings: string[]) => {
          const resource = await resourceOf(context, type, name);
          const admin = await context.admin();
          const all = await admin.configs.describe(resource, {
            ...context.call,
            ...(settings.length === 0 ? {} : { names: settings }),
            documentation: options.documentation === true,
          });
          const shown = [...all.values()]
            .filter((entry) => options.all === true || settings.length > 0 || !entry.isDefault)
            .sort((a, b) => (a.name < b.name ? -1 : 1));
          const what = resourceText(resource);
          const empty = `${what[0]!.toUpperCase()}${what.slice(1)} has no config overrides. Use --all to show the defaults.`;
          const tables =
            options.documentation === true && shown.length > 0
              ? shown.map((entry) => withMeaning(entry, context.terminal))
              : [settingsTable(shown, empty)];
          await context.output.show({ data: shown, tables });
        },
      ),
    );
}

function settingsTable(entries: readonly ConfigEntry[], empty: string): TableView {
  return {
    columns: ['config', { head: 'value', shrinkTo: 20, align: 'left' }, 'source'],
    rows: entries.map((entry) => [entry.name, valueText(entry), sourceText(entry)]),
    empty,
  };
}

/** Formats a config with its documentation as a paragraph, which would not fit in a table column. */
function withMeaning(entry: ConfigEntry, terminal: Terminal): string {
  const head = `${terminal.style('bold', entry.name)} = ${visible(valueText(entry) ?? '')}  (${sourceText(entry)})`;
  const meaning = visible((entry.documentation ?? '').replaceAll(/<[^>]+>/g, ' ').replaceAll(/\s+/g, ' '));
  return `${head}\n${wrapped(meaning, terminal.width ?? DEFAULT_WIDTH, '    ')}`;
}

function valueText({ sensitive, value }: ConfigEntry): string | null {
  return sensitive ? '(hidden)' : value;
}

function sourceText({ source, readOnly }: ConfigEntry): string {
  return readOnly ? `${source}, read-only` : source;
}
