// Builds command lines for `moldau serve`.
import { join } from 'node:path';

/** The flags with which `npm start` and a release archive start Node.js. */
const NODE_FLAGS = ['--v8-pool-size=0'];

/** A flag of Node.js that saves a third of the start of a program that imports Moldau's sources. */
export const OWN_IMPORTS = `--import=${import.meta.resolve('../../tools/own-imports.ts')}`;

/** Returns the command that `npm start` runs in the checkout at `root`. */
export function serveCommand(root: string, nodeFlags: readonly string[] = []): string[] {
  return [
    process.execPath,
    ...NODE_FLAGS,
    ...nodeFlags,
    join(root, 'tools', 'run.mjs'),
    'packages/apps/cli/src/main.ts',
    'serve',
  ];
}

/** @param configs broker configs as `key=value` */
export function configFlags(configs: readonly string[]): string[] {
  return configs.flatMap((config) => ['--set', config]);
}
