// Reads the template of `moldau init` from a checkout. The build stores the result in the CLI's package.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Starter {
  /** The text of each file of examples/starter, by its name. */
  readonly files: Readonly<Record<string, string>>;
  /** The version of @types/node. */
  readonly nodeTypes: string;
  /** The version of @duckdb/node-api. */
  readonly duckDb: string;
}

/** The name of the JSON file that has the `Starter`, next to the CLI's bundle. */
export const STARTER_FILE = 'starter.json';

/** The directories in `packages` of the packages that `moldau init` provides. */
export const STARTER_PACKAGES = ['client', 'kafkajs', 'registry', 'streams', 'testing', 'cli'] as const;

const FILES = [
  'moldau.yaml',
  'click.schema.json',
  'index.html',
  'app.ts',
  'app.test.ts',
  'main.ts',
  'moldau-types/schemas/clicks-value.ts',
];

export function readStarter(checkout: string): Starter {
  const read = (...path: string[]): string => readFileSync(join(checkout, ...path), 'utf8');
  const root = JSON.parse(read('package.json')) as {
    devDependencies: Record<'@types/node' | '@duckdb/node-api', string>;
  };
  return {
    files: Object.fromEntries(
      FILES.map((name) => [name, read('examples/starter', name).replace(/^\/\/ Tier: .*\r?\n/, '')]),
    ),
    nodeTypes: root.devDependencies['@types/node'],
    duckDb: root.devDependencies['@duckdb/node-api'],
  };
}
