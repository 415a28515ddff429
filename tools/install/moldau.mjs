#!/usr/bin/env node
// The `moldau` command of the root package.
//
//   in a clone                     runs the sources, like `npm run moldau`
//   installed, with built/         runs the built CLI, which checks the version of Node.js
//   installed, but without built/  builds first, because npm has skipped the `prepare` script
//
// As in a clone, the first `moldau sql` installs DuckDB.
import { accessSync, constants, existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildFromCopy, BUILT, ROOT, runNpmInstall } from './build.mjs';

const DUCKDB = '@duckdb/node-api';
const dist = join(BUILT, 'dist');

// Bun installs the whole repository, with its lock file.
if (existsSync(join(ROOT, 'package-lock.json')) && !ROOT.split(sep).includes('node_modules')) {
  process.argv.splice(2, 0, 'packages/apps/cli/src/main.ts');
  await import('../run.mjs');
} else {
  if (!existsSync(BUILT)) buildOrExit();
  const args = process.argv.slice(2);
  if (args[0] === 'sql' && !args.includes('--help') && !args.includes('-h')) ensureDuckDb();
  await import(pathToFileURL(join(dist, 'main.js')).href);
}

function buildOrExit() {
  try {
    accessSync(ROOT, constants.W_OK);
    process.stderr.write('moldau: this copy is not built yet. Building it once, in a few minutes ...\n');
    buildFromCopy();
  } catch (error) {
    process.stderr.write(
      `moldau: cannot build ${ROOT}: ${error.message}\n` +
        'Run "moldau --version" once as a user who can write there, with access to the npm registry.\n',
    );
    process.exit(1);
  }
}

function ensureDuckDb() {
  const readJson = (file) => JSON.parse(readFileSync(file, 'utf8'));
  const version = readJson(join(ROOT, 'package.json')).devDependencies[DUCKDB];
  const nearest = createRequire(join(dist, 'main.js'))
    .resolve.paths(DUCKDB)
    .map((directory) => join(directory, DUCKDB, 'package.json'))
    .find((file) => existsSync(file));
  if (nearest !== undefined && readJson(nearest).version === version) return;
  try {
    accessSync(dist, constants.W_OK);
    process.stderr.write('moldau: installing DuckDB, the engine of SQL (about 100 MB) ...\n');
    runNpmInstall(dist, ['--no-save', '--prefix', dist, `${DUCKDB}@${version}`]);
  } catch {
    // The query then fails, and its error has the command that installs DuckDB.
  }
}
