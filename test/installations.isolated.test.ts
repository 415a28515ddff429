// Tier: ci, because it needs bash, flock and git.
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterEach, test } from 'node:test';
import { cacheDirectory, installOnce, root } from './harness/install-cache.ts';
import { debianCommand, isSkippable } from './harness/missing-tool.ts';
import { runCommand } from './harness/run-command.ts';
import { INSTALLATIONS } from './installations.ts';

const INSTALLERS =
  'installOnce|installJava|JavaPrograms\\.install|installPythonEnvironment|installNpmPackages|buildGoProgram|' +
  'installCondaPackages|installDebianPackages|installDebianCommands|debianCommand|assertMayInstall|buildOnce';

const notInstalled = (name: string): RegExp =>
  new RegExp(`"${name}" is not installed.* Add it to the step's \`installs\` in test/suites\\.ts`);

const scratch = () => mkdtempDisposableSync(join(tmpdir(), 'moldau install '));

function runInstall(names: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const args = [join(import.meta.dirname, 'install.ts'), ...names];
  return spawnSync(process.execPath, args, { encoding: 'utf8', env: { ...process.env, ...env } });
}

delete process.env['MOLDAU_INSTALLED'];
afterEach(() => delete process.env['MOLDAU_INSTALLED']);

test('the table has a row for each name that is passed to an installer, and for each service', () => {
  const call = new RegExp(`\\b(?:${INSTALLERS})\\(\\s*'([^']+)'`, 'g');
  const names = execFileSync('git', ['ls-files', '-z', 'test/*.ts', 'bench/*.ts'], {
    cwd: root,
    encoding: 'utf8',
  })
    .split('\0')
    .map((file) => join(root, file))
    .filter((file) => file.endsWith('.ts') && file !== import.meta.filename && existsSync(file))
    .flatMap((file) => Array.from(readFileSync(file, 'utf8').matchAll(call), ([, name]) => basename(name!)));
  assert.ok(names.includes('conformance') && names.includes('kcat'));
  const services = globSync('*.sh', { cwd: join(root, 'test/services'), exclude: ['lib.sh'] }).map((script) =>
    script === 'kafka.sh' ? 'kafka-service' : basename(script, '.sh'),
  );
  assert.deepEqual(
    [...names, ...services].filter((name) => !Object.hasOwn(INSTALLATIONS, name)),
    [],
  );
});

test('with MOLDAU_INSTALLED, installOnce accepts only an installation that is up to date', async (t) => {
  using directory = scratch();
  const name = `test-${process.pid}`;
  t.after(() => rmSync(join(cacheDirectory, `${name}.installed`), { force: true }));
  const install = t.mock.fn(async () => {});
  const installVersion = (version: string) =>
    installOnce(name, directory.path, [Buffer.from(version)], install);

  process.env['MOLDAU_INSTALLED'] = 'true';
  await assert.rejects(installVersion('1'), notInstalled(name));
  assert.equal(install.mock.callCount(), 0);

  delete process.env['MOLDAU_INSTALLED'];
  await Promise.all([installVersion('1'), installVersion('1')]);
  process.env['MOLDAU_INSTALLED'] = 'true';
  await installVersion('1');
  await assert.rejects(installVersion('2'), notInstalled(name));
  assert.equal(install.mock.callCount(), 1);
});

test('with MOLDAU_INSTALLED, a missing Debian package fails a test, and never skips it', async (t) => {
  const { CI } = process.env;
  t.after(() => Object.assign(process.env, CI === undefined ? {} : { CI }));
  delete process.env['CI'];
  process.env['MOLDAU_INSTALLED'] = 'true';
  await assert.rejects(
    debianCommand('moldau-absent'),
    (error: Error) => notInstalled('moldau-absent').test(error.message) && !isSkippable(error),
  );
  assert.equal(await debianCommand('bash'), 'bash');
});

test('with MOLDAU_INSTALLED, the scripts fail instead of installing', async () => {
  using checkout = scratch();
  const scripts = join(checkout.path, 'test/services');
  cpSync(join(root, 'test/services'), scripts, { recursive: true });
  const env = {
    MOLDAU_INSTALLED: 'true',
    SERVICES_DIR: join(checkout.path, 'data'),
    KAFKA_DIST: join(checkout.path, 'kafka'),
    LIBRDKAFKA_TESTS: join(checkout.path, 'librdkafka'),
  };
  // postgres.sh is absent, because its package belongs to the machine.
  for (const name of ['azurite', 'elasticsearch', 'gcs', 'hdfs', 'kafka', 'opensearch', 'prometheus', 's3'])
    for (const command of ['install', 'start'])
      await assert.rejects(
        runCommand(join(scripts, `${name}.sh`), [command], { env }),
        notInstalled(name === 'kafka' ? 'kafka-service' : name),
      );
  const librdkafka = join(root, 'test/compatibility/conformance/librdkafka/run');
  await assert.rejects(runCommand(librdkafka, ['--build'], { env }), notInstalled('librdkafka'));
});

test('a service is installed once for all values of SERVICES_DIR, and again after a failure', async () => {
  using checkout = scratch();
  const scripts = join(checkout.path, 'test/services');
  mkdirSync(scripts, { recursive: true });
  cpSync(join(root, 'test/services/lib.sh'), join(scripts, 'lib.sh'));
  const script = join(scripts, 'example.sh');
  writeFileSync(
    script,
    `source "$(dirname "$0")/lib.sh"
    download() { echo "$VERSION" >>"$here/downloads" && echo "no such version" && [ "$VERSION" != absent ]; }
    cmd_install() { install_once "$VERSION" download; }
    main "$@"`,
  );
  const install = (VERSION: string, data: string, MOLDAU_INSTALLED?: string) =>
    runCommand('bash', [script, 'install'], {
      env: { VERSION, MOLDAU_INSTALLED, SERVICES_DIR: join(checkout.path, data) },
    });
  await Promise.all([install('1', 'a'), install('1', 'b')]);
  await install('1', 'c', 'true');
  await assert.rejects(install('2', 'a', 'true'), notInstalled('example'));
  await assert.rejects(install('absent', 'a'), /no such version\nexample: could not install/);
  await install('1', 'a');
  assert.equal(readFileSync(join(scripts, 'downloads'), 'utf8'), '1\nabsent\n1\n');
});

test('install.ts reports each installation, and continues after a failure', () => {
  using directory = scratch();
  writeFileSync(join(directory.path, 'ok'), '');
  // No directory can be created below a file.
  const env = { KAFKA_DIST: directory.path, LIBRDKAFKA_TESTS: join(directory.path, 'ok', 'build') };
  const { status, stdout } = runInstall(['librdkafka', 'kafka-service'], env);
  assert.match(stdout, /^FAILED librdkafka \([\d.]+ s\): .*Not a directory/m);
  assert.match(stdout, /^ok {5}kafka-service \([\d.]+ s\)$/m);
  assert.equal(status, 1);
  assert.equal(runInstall(['kafka-service'], env).status, 0);
});

test('install.ts installs nothing if a name is unknown', () => {
  const { status, stdout, stderr } = runInstall(['jq', 'constructor']);
  assert.deepEqual([status, stdout], [2, '']);
  assert.match(stderr, /Unknown installation "constructor"\. The installations are: release, /);
});
