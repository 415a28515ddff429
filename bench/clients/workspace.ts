// Prepares the directory in which the workers run. Each library is installed there as its users would install
// it.
//
//   .cache/bench-clients/worker.mjs, driver.mjs, driver-*.mjs    the scripts, with types stripped
//                        node_modules/@moldau/*                  Moldau's packages as published
//                        node_modules/kafkajs, @platformatic     links to bench/clients/node_modules
//
// Invariants: no library is charged for overhead that its users do not have. Running TypeScript directly
// would add about 40 MB of memory to each process.
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { basename, join } from 'node:path';
import { installNpmPackages } from '../../test/harness/install-cache.ts';
import { buildPackages } from '../../tools/build-packages.ts';
import { log } from '../report.ts';

const SCRIPTS = [
  '../measurement',
  'worker',
  'driver',
  'driver-moldau',
  'driver-kafkajs',
  'driver-platformatic',
  'driver-confluent',
];
const THIRD_PARTY_PACKAGES = ['kafkajs', '@platformatic'];

/** Recreates the directory and returns the path of the worker script in it. */
export async function prepareWorkspace(root: string): Promise<string> {
  const installed = join(import.meta.dirname, 'node_modules');
  await installNpmPackages('bench-clients', import.meta.dirname);
  log("building Moldau's client");
  const directory = join(root, '.cache', 'bench-clients');
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  for (const name of SCRIPTS) {
    const source = readFileSync(join(import.meta.dirname, `${name}.ts`), 'utf8');
    const plain = stripTypeScriptTypes(source).replaceAll(/\.ts(['`])/g, '.mjs$1');
    writeFileSync(join(directory, `${basename(name)}.mjs`), plain.replaceAll("from '../", "from './"));
  }
  const modules = join(directory, 'node_modules');
  await buildPackages(join(modules, '@moldau'), ['client']);
  for (const name of THIRD_PARTY_PACKAGES)
    symlinkSync(join(installed, name), join(modules, name), 'junction');
  return join(directory, 'worker.mjs');
}
