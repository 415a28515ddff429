// `npm run coverage [-- PACKAGE...]`: runs the unit tests of the given packages (default: all) with the
// built-in coverage of Node.js. Prints a table of their source files and writes .cache/coverage/lcov.info.
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { findPackage } from './packages.ts';

const root = dirname(import.meta.dirname);
const names = process.argv.slice(2);
const packages = names.length === 0 ? ['packages/*/*'] : names.map(findPackage);

mkdirSync(join(root, '.cache', 'coverage'), { recursive: true });
const args = [
  '--import=./tools/own-imports.ts',
  '--test',
  '--experimental-test-coverage',
  ...packages.map((directory) => `--test-coverage-include=${directory}/src/**`),
  '--test-coverage-exclude=**/*.test.ts',
  '--test-coverage-exclude=**/generated/**',
  '--test-reporter=spec',
  '--test-reporter-destination=stdout',
  '--test-reporter=lcov',
  '--test-reporter-destination=.cache/coverage/lcov.info',
  ...packages.map((directory) => `${directory}/{src,test-support}/**/*.test.ts`),
];
// V8 reports less precise coverage for functions from the compile cache.
const env = { ...process.env, NODE_DISABLE_COMPILE_CACHE: '1' };
process.exitCode = spawnSync(process.execPath, args, { cwd: root, env, stdio: 'inherit' }).status ?? 1;
