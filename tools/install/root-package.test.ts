// Tier: slow, because it bundles the console's page.
// npm reads the root's package.json before anything is built, so that file repeats what the build computes.
// The release suite installs the package.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, posix } from 'node:path';
import { test, type TestContext } from 'node:test';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import manifest from '../../package.json' with { type: 'json' };
import { buildWeb } from '../../packages/apps/console/gen/build-web.ts';
import { CLIENT_OF_CLI, findServerDependencies } from '../build-packages.ts';
import { findDuckDbPackages } from '../third-party.ts';

const root = join(import.meta.dirname, '..', '..');
const DUCKDB = '@duckdb/node-api';

function createDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'moldau 설치-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

test('the root depends on what the built CLI imports, and names its version of DuckDB', async (t) => {
  const { dependencies, optional } = findServerDependencies('cli', await buildWeb(createDirectory(t)));
  assert.deepEqual(manifest.dependencies, dependencies);
  assert.deepEqual(manifest.optionalDependencies, optional);
  assert.equal(manifest.devDependencies[DUCKDB], findDuckDbPackages(root)[DUCKDB]);
});

test('the root exports the client of the built CLI', () => {
  const built = (path: string): string => `./${posix.join('built', path)}`;
  assert.deepEqual(
    [manifest.main, manifest.module, manifest.types],
    [CLIENT_OF_CLI.default, CLIENT_OF_CLI.module, CLIENT_OF_CLI.types].map(built),
  );
  // With that field, `moldau/test-support` in a test would refer to the root instead of the CLI's workspace.
  assert.ok(!('exports' in manifest));
});

test('the package has its command, its build, and all that the build reads', () => {
  const needed = [
    posix.normalize(manifest.bin.moldau),
    'built/dist/main.js',
    'moldau.schema.json',
    'examples/starter/app.test.ts',
    'tsconfig.json',
    ...manifest.workspaces.map((pattern) => `${pattern.replaceAll('*', 'a')}/package.json`),
    'packages/apps/cli/src/main.ts',
  ];
  const isPacked = (path: string): boolean =>
    manifest.files
      .findLast((entry) => posix.matchesGlob(path, `${entry.replace(/^!/, '')}{,/**}`))
      ?.startsWith('!') === false;
  assert.deepEqual(
    needed.filter((path) => !isPacked(path)),
    [],
  );
});

/** Writes a CLI that prints its arguments. It fails halfway if the variable FAIL is set. */
const FAKE_RUN = `import { mkdirSync, writeFileSync } from 'node:fs';
const [program, target] = process.argv.slice(2);
if (program !== 'tools/install/main.ts') {
  console.log('sources', ...process.argv.slice(2));
  process.exit();
}
console.log('building, global:', process.env.npm_config_global, 'registry:', process.env.npm_config_registry);
mkdirSync(target + '/dist', { recursive: true });
writeFileSync(target + '/dist/main.js', 'console.log("built", ...process.argv.slice(2))');
writeFileSync(target + '/moldau.schema.json', '{}');
if (process.env.FAIL) process.exit(1);
`;

/** Creates the package at `path`, with a fake build and a fake npm. */
function createPackage(t: TestContext, path: string, { hasLockFile }: { hasLockFile: boolean }) {
  const directory = createDirectory(t);
  const home = join(directory, path);
  const write = (file: string, text: string): void => {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text, { mode: 0o755 });
  };
  cpSync(import.meta.dirname, join(home, 'tools/install'), { recursive: true });
  write(join(home, 'tools/run.mjs'), FAKE_RUN);
  write(join(home, 'package.json'), JSON.stringify(manifest));
  write(join(home, 'packages/source.ts'), '');
  if (hasLockFile) write(join(home, 'package-lock.json'), '{}');
  write(join(directory, 'bin/npm'), '#!/bin/sh\necho "npm $* in $PWD"\n');
  const run = (program: string, env: object = {}, args = ['a b']) =>
    spawnSync(process.execPath, [program, ...args], {
      cwd: home,
      env: { PATH: join(directory, 'bin'), ...env },
      encoding: 'utf8',
    });
  return {
    home,
    write,
    moldau: (env?: object, args?: string[]) => run(manifest.bin.moldau, env, args),
    prepare: (env?: object) => run(manifest.scripts.prepare.replace('node ', ''), env),
  };
}

test("prepare builds in npm's clone of a git URL, without the flags of the user's command", (t) => {
  const { home, prepare } = createPackage(t, '_cacache/tmp/git-cloneAb1', { hasLockFile: true });
  const { status, stderr } = prepare({ npm_config_global: 'true', npm_config_registry: 'mirror' });
  assert.deepEqual([status, stderr], [0, 'building, global: undefined registry: mirror\n']);
  assert.ok(existsSync(join(home, 'built/dist/main.js')) && existsSync(join(home, 'moldau.schema.json')));
  assert.equal(readFileSync(join(home, 'packages/.npmignore'), 'utf8'), '*\n');
});

test("in a user's clone, prepare builds nothing, and the command runs the sources", (t) => {
  const { home, moldau, prepare } = createPackage(t, 'git-clone-of-moldau', { hasLockFile: true });
  assert.equal(prepare().status, 0);
  assert.equal(moldau().stdout, 'sources packages/apps/cli/src/main.ts a b\n');
  assert.ok(!existsSync(join(home, 'built')));
});

test('an installed package that is not built builds once, outside node_modules', POSIX_ONLY, (t) => {
  const { moldau } = createPackage(t, 'node_modules/moldau', { hasLockFile: false });
  const first = moldau();
  assert.equal(first.stdout, 'built a b\n');
  const [, copy] = /^npm install .*--ignore-scripts.* in (.*)$/m.exec(first.stderr)!;
  assert.ok(!copy!.includes('node_modules') && !existsSync(copy!), first.stderr);
  const { stdout, stderr } = moldau();
  assert.deepEqual([stdout, stderr], ['built a b\n', '']);
});

test('a build that fails says what to do, and the next command builds again', POSIX_ONLY, (t) => {
  const { moldau } = createPackage(t, 'node_modules/moldau', { hasLockFile: true });
  const { status, stdout, stderr } = moldau({ FAIL: '1' });
  assert.deepEqual([status, stdout], [1, '']);
  assert.match(stderr, /cannot build .*\nRun "moldau --version" once/);
  assert.match(moldau().stderr, /building/);
});

test('a query installs DuckDB, unless the project has that version', POSIX_ONLY, (t) => {
  const { home, write, moldau } = createPackage(t, 'node_modules/moldau', { hasLockFile: false });
  write(join(home, 'built/dist/main.js'), '');
  const query = (version: string, ...args: string[]): string => {
    write(join(home, '..', DUCKDB, 'package.json'), JSON.stringify({ version }));
    return moldau({}, ['sql', ...args]).stderr;
  };
  const version = manifest.devDependencies[DUCKDB];
  assert.ok(query('1.0.0').includes(`built/dist ${DUCKDB}@${version} `));
  assert.equal(query('1.0.0', '--help') + query(version), '');
});
