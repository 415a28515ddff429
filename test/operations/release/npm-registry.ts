// Runs a local npm registry, and gives a user a machine that knows only that registry.
//
// Invariant: the registry never asks the public one for a package of Moldau.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { eventually, freePort, ProgramProcess } from '@moldau/runtime/test-support';
import { runCommand } from '../../harness/run-command.ts';
import { npmToolsDirectory, TIMEOUT_MS, toolsDirectory } from './release-files.ts';

export interface NpmRegistry {
  readonly url: string;
  stop(): Promise<unknown>;
}

const tool = (path: string): string => join(npmToolsDirectory, 'node_modules', path);

/** Starts Verdaccio, with its files in `directory`. */
export async function startNpmRegistry(directory: string): Promise<NpmRegistry> {
  const own = { access: '$all', publish: '$all' };
  const config = {
    storage: join(directory, 'storage'),
    uplinks: {
      public: { url: (await runCommand('npm', ['config', 'get', 'registry'])).trim(), timeout: '5m' },
    },
    packages: { moldau: own, '@moldau/*': own, '**': { access: '$all', proxy: 'public' } },
    web: { enable: false },
    log: { type: 'stdout', level: 'error' },
  };
  // JSON is YAML.
  const file = join(directory, 'verdaccio.yaml');
  writeFileSync(file, JSON.stringify(config));
  const url = `http://127.0.0.1:${await freePort()}/`;
  const command = [process.execPath, tool('verdaccio/bin/verdaccio'), '--config', file, '--listen', url];
  const program = new ProgramProcess({ name: 'Verdaccio', command });
  await eventually(() => fetch(`${url}-/ping`), {
    timeoutMs: TIMEOUT_MS,
    intervalMs: 250,
    awaitsReadiness: true,
  });
  return { url, stop: () => program.kill() };
}

/** A new home directory with empty caches, and a PATH with one Node.js and the package managers. */
export class UserMachine {
  readonly home: string;
  readonly #env: Readonly<Record<string, string>>;

  /** @param options `yarn` is the package that has Yarn. Without `hasNewestNpm`, npm is this machine's. */
  constructor(
    parent: string,
    registry: NpmRegistry,
    node: string,
    {
      yarn = '@yarnpkg/cli-dist',
      hasNewestNpm = false,
    }: { yarn?: string | undefined; hasNewestNpm?: boolean } = {},
  ) {
    this.home = mkdtempSync(join(parent, 'home-'));
    const bin = join(this.home, 'bin');
    const npm = hasNewestNpm
      ? tool('npm/bin/npm-cli.js')
      : realpathSync(execFileSync('sh', ['-c', 'command -v npm'], { encoding: 'utf8' }).trim());
    const programs = {
      node,
      npm,
      npx: join(dirname(npm), 'npx-cli.js'),
      pnpm: tool('@pnpm/exe.linux-x64/pnpm'),
      yarn: tool(`${yarn}/bin/yarn.js`),
      bun: join(toolsDirectory, 'node_modules/@oven/bun-linux-x64/bin/bun'),
    };
    mkdirSync(bin);
    for (const [name, path] of Object.entries(programs)) symlinkSync(path, join(bin, name));
    const token = `${registry.url.replace('http:', '')}:_authToken=anonymous`;
    writeFileSync(join(this.home, '.npmrc'), `registry=${registry.url}\n${token}\nupdate-notifier=false\n`);
    writeFileSync(join(this.home, '.yarnrc'), `registry "${registry.url}"\ndisable-self-update-check true\n`);
    this.#env = {
      HOME: this.home,
      PATH: [bin, '/usr/bin', '/bin'].join(delimiter),
      // pnpm and Yarn then refuse to change a lock file by default.
      CI: 'true',
      YARN_NPM_REGISTRY_SERVER: registry.url,
      // By default, Yarn rejects a version that was published just now.
      YARN_NPM_MINIMAL_AGE_GATE: '0',
      YARN_UNSAFE_HTTP_WHITELIST: '127.0.0.1',
    };
  }

  /** Runs a shell script in the home directory, and resolves to its stdout. */
  run(script: string): Promise<string> {
    const [command, ...args] = this.#toCommand(script);
    return runCommand(command!, args, { cwd: this.home, deadlineMs: TIMEOUT_MS });
  }

  /** Starts a shell script in a terminal of its own. */
  start(script: string, readyPattern: RegExp): ProgramProcess {
    const command = this.#toCommand(script);
    return new ProgramProcess({ name: script, command, cwd: this.home, group: true, readyPattern });
  }

  #toCommand(script: string): string[] {
    const variables = Object.entries(this.#env).map(([name, value]) => `${name}=${value}`);
    return ['env', '-i', ...variables, '/bin/sh', '-ec', script];
  }
}
