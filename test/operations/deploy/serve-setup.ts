// Works out what `moldau serve` would do with the command line, the variables and the files that a deployment
// file gives it. It uses the product's own parsers, and starts nothing.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type BrokerConfig, parseBrokerConfig } from '@moldau/broker/config';
import type { ServerOptions } from '@moldau/server';
import { flagName, listFlags } from '@moldau/server/serve-flags';
import { Command } from 'commander';
import { toAssignments } from '../../../packages/apps/cli/src/container/environment-config.ts';
import { addServeFlags, toServerOptions } from '../../../packages/apps/cli/src/serve/serve-options.ts';
import { read } from '../../../packages/apps/cli/test-support/container-environment.ts';
import { checkServerOptions } from '../../../packages/apps/server/src/check-server-options.ts';
import { type ConnectPlan, planConnect } from '../../../packages/apps/server/src/connect/connect-plan.ts';
import { root } from '../../harness/install-cache.ts';
import type { Strings } from './resources.ts';

/** How long a graceful shutdown may take. */
export const SHUTDOWN_SECONDS = 20;
/** A valid password, and a valid backup key. */
export const SECRET: string = createHash('sha256').update('secret').digest('hex');

/** What a process starts with. */
export interface Launch {
  readonly args: readonly string[];
  readonly environment: Strings;
  /** The content of each file, by its path. */
  readonly files: Strings;
}

interface ServeSetup {
  readonly options: ServerOptions;
  readonly config: BrokerConfig;
  readonly data: string;
  readonly connect: ConnectPlan;
  /** Each address that the flags and the configs make the process listen on. */
  readonly addresses: Readonly<Record<string, { readonly host: string; readonly port: number }>>;
}

/** @throws Error if the product rejects or ignores a flag, a variable or a config, or if a file is missing */
export function serveSetup(launch: Launch): ServeSetup {
  const { environment, files } = launch;
  const flags = parseFlags(launch);
  const options = toServerOptions(flags);
  checkServerOptions(options);
  const file = flags.configFile === undefined ? undefined : readFile(files, flags.configFile);
  let assignments = flags.config ?? [];
  if (flags.configFromEnv) {
    const commandLine = { file, overrides: assignments, isCluster: flags.cluster !== undefined };
    const { configs, errors, warnings } = read(environment, commandLine, files);
    assert.deepEqual([...errors, ...warnings], []);
    assignments = toAssignments(configs);
  }
  const { config, errors, warnings } = parseBrokerConfig(file ?? '', assignments, environment);
  assert.deepEqual([...errors, ...warnings], []);
  for (const { tls } of config.listeners)
    for (const path of [tls?.keys.location, tls?.keys.keyLocation])
      if (path !== undefined) readFile(files, path);

  const data = flags.data ?? config.logDir!;
  const connect = planConnect(options, config, data);
  const addresses = Object.entries({
    ...Object.fromEntries(config.listeners.map(({ name, address }) => [name, address])),
    http: flags.http,
    registry: flags.schemaRegistry,
    collector: connect.mode !== 'off' && connect.collector,
  }).flatMap(([name, address]) => (typeof address === 'object' ? [[name, address] as const] : []));
  return { options, config, data, connect, addresses: Object.fromEntries(addresses) };
}

function parseFlags({ args, environment, files }: Launch) {
  assert.equal(args[0], 'serve');
  const command = new Command().exitOverride().configureOutput({ writeErr() {} });
  const readFlags = addServeFlags(command);
  for (const [, flag] of listFlags())
    if (flag.kind === 'passwordFile' || flag.kind === 'keyFile')
      command.options.find(({ long }) => long === flagName(flag))!.argParser((path) => readFile(files, path));
  const variables = listFlags().map(([, { env }]) => env);
  for (const name of Object.keys(environment))
    assert.ok(!name.startsWith('MOLDAU_') || variables.includes(name), `${name} has no effect`);
  const original = process.env;
  process.env = { ...environment };
  try {
    command.parse(args.slice(1), { from: 'user' });
    return readFlags();
  } finally {
    process.env = original;
  }
}

export function readFile(files: Strings, path: string): string {
  return files[path] ?? assert.fail(`nothing is mounted at ${path}`);
}

export function readDeployFile(path: string): string {
  return readFileSync(join(root, 'deploy', path), 'utf8');
}

/** Returns the argument of the Dockerfile's last instruction of that name. */
export function imageInstruction(name: string): string {
  const lines = readDeployFile('docker/Dockerfile')
    .replaceAll(/\s*\\\n\s*/g, ' ')
    .split('\n');
  const line = lines.findLast((each) => each.startsWith(`${name} `));
  return line?.slice(name.length + 1) ?? assert.fail(`the Dockerfile has no ${name}`);
}

export function imageEnvironment(): Strings {
  const assignments = imageInstruction('ENV').split(' ');
  return Object.fromEntries(assignments.map((text) => text.split('=') as [string, string]));
}

export function isWithin(path: string, directory: string): boolean {
  return `${path}/`.startsWith(`${directory}/`);
}
