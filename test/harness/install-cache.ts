// Installs test dependencies (jars, Python environments) into <root>/.cache/interop. The cache is ignored by
// git and safe to delete.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { waitUntil } from '@moldau/runtime/test-support';
import { assertMayInstall, MissingToolError, requireCommand } from './missing-tool.ts';
import { runCommand } from './run-command.ts';

export const root: string = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
export const interopDirectory: string = join(root, 'test/compatibility/interop');
export const cacheDirectory: string = join(root, '.cache', 'interop');

/** Only ends a command that hangs. */
export const INSTALL_TIMEOUT_MS = 3_600_000;
/**
 * The options of a test's Java programs, which end before the optimizing compiler, the parallel GC and
 * bytecode verification pay off. Unlike `-Xverify:none`, these options print no warning.
 */
export const SHORT_LIVED_JVM: readonly string[] = [
  '-XX:TieredStopAtLevel=1',
  '-XX:+UseSerialGC',
  '-XX:+UnlockDiagnosticVMOptions',
  '-XX:-BytecodeVerificationRemote',
];
const JAVA_ENV = {
  JAVA_TOOL_OPTIONS: `${SHORT_LIVED_JVM.join(' ')} ${process.env['JAVA_TOOL_OPTIONS'] ?? ''}`,
};
/** An edit during a run outdates these, which must not fail its remaining steps. */
const OWN_BUILDS = ['release', 'packed-release'];
/** Otherwise, two Maven processes that download the same file write to one temporary file. */
const MAVEN_FLAGS = ['-q', '-B', '-Daether.connector.resumeDownloads=false'];

/**
 * Runs `install` to populate `directory`, unless it has already run for the same `inputs`: the paths of
 * a pom, a lock file or sources, and buffers with other text, such as a version.
 *
 * The inputs' hash is stored in a stamp file named after `name`. A failed install writes no stamp, so the
 * next run retries. If several processes call this concurrently, one installs and the others wait.
 *
 * @param name a name in test/installations.ts
 */
export async function installOnce(
  name: string,
  directory: string,
  inputs: readonly (string | Buffer)[],
  install: () => Promise<unknown>,
): Promise<void> {
  const hash = createHash('sha256');
  for (const input of inputs) hash.update(typeof input === 'string' ? readFileSync(input) : input);
  const stamp = join(cacheDirectory, `${name}.installed`);
  const inputsHash = hash.digest('hex');
  const installed = (): boolean =>
    existsSync(directory) && existsSync(stamp) && readFileSync(stamp, 'utf8') === inputsHash;
  if (installed()) return;
  if (!OWN_BUILDS.includes(name)) assertMayInstall(name);
  mkdirSync(cacheDirectory, { recursive: true });
  const lock = join(cacheDirectory, `${name}.installing`);
  await waitUntil(() => tryLock(lock), { intervalMs: 100 });
  try {
    if (installed()) return;
    // An interrupted installation must not pass for the previous one.
    rmSync(stamp, { force: true });
    await install();
    writeFileSync(stamp, inputsHash);
  } finally {
    rmSync(lock);
  }
}

/** Tries to acquire the lock file. Removes the file if its holder has exited. */
function tryLock(lock: string): boolean {
  try {
    writeFileSync(lock, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
  try {
    const holder = Number(readFileSync(lock, 'utf8'));
    // 0 means that the file is still being written.
    if (holder !== 0) process.kill(holder, 0);
  } catch (error) {
    // The holder has exited, or the file was just removed. The next attempt can acquire the lock.
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') rmSync(lock, { force: true });
  }
  return false;
}

/**
 * Creates the virtual environment `name` if necessary, and returns the path of its interpreter.
 * @throws MissingToolError if Python is not installed
 */
export async function installPythonEnvironment(name: string, requirements: string): Promise<string> {
  const python = requireCommand(['python3', 'python'], `run ${name}`);
  const environment = join(cacheDirectory, name);
  const bin = process.platform === 'win32' ? 'Scripts' : 'bin';
  const interpreter = join(environment, bin, 'python');
  await installOnce(name, environment, [requirements], async () => {
    try {
      await runCommand(python, ['-m', 'venv', '--clear', environment], { deadlineMs: INSTALL_TIMEOUT_MS });
    } catch (cause) {
      throw new MissingToolError(
        `${python} cannot create a virtual environment; on Debian, install python3-venv`,
        {
          cause,
        },
      );
    }
    // Use only prebuilt wheels, so that no compiler is needed.
    const install = [
      '-m',
      'pip',
      'install',
      '--quiet',
      '--no-compile',
      '--only-binary',
      ':all:',
      '-r',
      requirements,
    ];
    await runCommand(interpreter, install, { deadlineMs: INSTALL_TIMEOUT_MS });
  });
  return interpreter;
}

/**
 * Installs the packages of the lock file in `directory`, unless they are already installed.
 * @throws MissingToolError if npm is not installed
 */
export async function installNpmPackages(name: string, directory: string): Promise<void> {
  const modules = join(directory, 'node_modules');
  const npm = requireCommand(['npm'], 'install the JavaScript clients');
  await installOnce(name, modules, [join(directory, 'package-lock.json')], async () => {
    await runCommand(npm, ['ci', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'], {
      cwd: directory,
      deadlineMs: INSTALL_TIMEOUT_MS,
    });
    if (!existsSync(modules)) throw new Error(`npm ci did not create ${modules}`);
  });
}

/**
 * Downloads the jars of a pom and compiles the sources against them, unless that is already done.
 * @param mavenFlags further arguments of `mvn dependency:copy-dependencies`
 * @throws MissingToolError if a JDK or Maven is not installed
 */
export async function installJava(
  name: string,
  pom: string,
  sources: readonly string[],
  mavenFlags: readonly string[] = ['-DincludeScope=runtime'],
): Promise<{ readonly java: string; readonly classPath: string }> {
  const java = requireCommand(['java'], `run ${name}`);
  const javac = sources.length > 0 ? requireCommand(['javac'], `compile ${name}`) : undefined;
  const maven = requireCommand(['mvn'], `fetch the jars of ${name}`);
  const target = join(cacheDirectory, name);
  const jars = join(target, '*');
  await installOnce(name, target, [pom, ...sources, Buffer.from(mavenFlags.join(' '))], async () => {
    // Maven keeps the jars of an earlier version, and a class path with two versions fails in obscure ways.
    rmSync(target, { recursive: true, force: true });
    const goal = ['dependency:copy-dependencies', `-DoutputDirectory=${target}`];
    await runCommand(maven, [...MAVEN_FLAGS, '-f', pom, ...mavenFlags, ...goal], {
      env: JAVA_ENV,
      deadlineMs: INSTALL_TIMEOUT_MS,
    });
    // Java 17 reads sources in the locale's encoding, which is ASCII on a minimal machine.
    const compile = ['-encoding', 'UTF-8', '-cp', jars, '-d', target, ...sources];
    if (javac !== undefined)
      await runCommand(javac, compile, { env: JAVA_ENV, deadlineMs: INSTALL_TIMEOUT_MS });
  });
  return { java, classPath: [target, jars].join(delimiter) };
}

/**
 * Installs the packages that a file lists from conda-forge, unless they are already installed. Their programs
 * are then in `bin` of `prefix`.
 * @throws MissingToolError if micromamba is not installed
 */
export function installCondaPackages(name: string, prefix: string, list: string): Promise<void> {
  return installOnce(name, prefix, [list], () => {
    rmSync(prefix, { recursive: true, force: true });
    return createCondaEnvironment(name, prefix, ['--file', list]);
  });
}

/** @throws MissingToolError if micromamba is not installed */
export async function createCondaEnvironment(
  name: string,
  prefix: string,
  packages: readonly string[],
): Promise<void> {
  const args = ['create', '--quiet', '--yes', '-p', prefix, '-c', 'conda-forge', ...packages];
  await runCommand(requireCommand(['micromamba'], `install ${name}`), args, {
    deadlineMs: INSTALL_TIMEOUT_MS,
  });
}

/**
 * Builds the Go module in `sources` if necessary, and returns the path of the program.
 * @throws MissingToolError if Go is not installed
 */
export async function buildGoProgram(name: string, sources: string): Promise<string> {
  const go = requireCommand(['go'], `build the ${name} agent`);
  const program = join(cacheDirectory, name);
  const inputs = readdirSync(sources)
    .sort()
    .map((file) => join(sources, file));
  await installOnce(name, program, inputs, () =>
    runCommand(go, ['build', '-o', program, '.'], { cwd: sources, deadlineMs: INSTALL_TIMEOUT_MS }),
  );
  return program;
}
