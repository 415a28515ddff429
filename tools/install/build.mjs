// Builds the root package for a user who installs it from a git URL or a tarball. See
// docs/decisions/git-installation.md. This file is plain JavaScript, because Node.js strips no types inside
// node_modules, and may be as old as version 20.
//
// Invariants:
// - built/ appears atomically, because a build can be interrupted, and several commands can start at once.
// - No dependency's install script runs.
import { spawnSync } from 'node:child_process';
import { copyFileSync, cpSync, existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
export const BUILT = join(ROOT, 'built');

/**
 * npm passes its flags to scripts as variables. These describe the user's command, such as `npm pack --json`,
 * and would change what our own calls of npm do. Those for the registry and the cache must stay.
 */
const COMMAND_FLAG =
  /^npm_config_(?:global|location|prefix|dry_run|json|pack_destination|package_lock|package_lock_only|omit|install_strategy)$/i;

/**
 * Writes built/.
 * @param sources a copy of the repository, with a lock file, outside any node_modules
 */
export function build(sources) {
  const unfinished = `${BUILT}.${process.pid}`;
  try {
    run(sources, process.execPath, ['tools/run.mjs', 'tools/install/main.ts', unfinished]);
    // The first line of a project's moldau.yaml refers to this path.
    copyFileSync(join(unfinished, 'moldau.schema.json'), join(ROOT, 'moldau.schema.json'));
    renameSync(unfinished, BUILT);
  } catch (error) {
    // Another process may have finished first.
    if (!existsSync(BUILT)) throw error;
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}

/** Writes built/ from the sources in the installed package. npm packs no lock file, so this creates one. */
export function buildFromCopy() {
  const copy = mkdtempSync(join(tmpdir(), 'moldau-build-'));
  // Ctrl-C then ends only the child, so that the copy is removed.
  const ignore = () => {};
  process.on('SIGINT', ignore);
  try {
    const modules = join(ROOT, 'node_modules');
    cpSync(ROOT, copy, { recursive: true, filter: (path) => path !== modules });
    runNpmInstall(copy, ['--include=dev', '--package-lock']);
    build(copy);
  } finally {
    rmSync(copy, { recursive: true, force: true });
    process.off('SIGINT', ignore);
  }
}

/** @throws Error if npm fails */
export function runNpmInstall(cwd, args) {
  // On Windows, npm is a batch file.
  const [npm, ...prefix] = process.platform === 'win32' ? ['cmd.exe', '/d', '/c', 'npm'] : ['npm'];
  const flags = ['--include=optional', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
  run(cwd, npm, [...prefix, 'install', ...args, ...flags]);
}

function run(cwd, command, args) {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !COMMAND_FLAG.test(name)));
  // The standard input and output belong to the user's command.
  const { status, signal, error } = spawnSync(command, args, { cwd, env, stdio: ['ignore', 2, 2] });
  if (status !== 0)
    throw new Error(`"${[command, ...args].join(' ')}" failed (${error?.code ?? signal ?? status})`);
}
