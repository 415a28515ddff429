// Reads the configs of a container that exists only as variables and file contents, or starts its broker.
import assert from 'node:assert/strict';
import { basename, dirname } from 'node:path';
import type { TestContext } from 'node:test';
import { parseBrokerConfig } from '@moldau/broker/config';
import { ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { CLI } from './cli-file.ts';
import {
  type CommandLine,
  readEnvironmentConfig,
  toAssignments,
} from '../src/container/environment-config.ts';

export type Strings = Readonly<Record<string, string>>;

export function read(environment: Strings, commandLine: Partial<CommandLine> = {}, files: Strings = {}) {
  return readEnvironmentConfig(
    {
      environment,
      hostname: 'box',
      // The image links /opt/bitnami/kafka to /opt/kafka.
      readFile: (path) => files[path] ?? files[path.replace(/^\/opt\/kafka\//, '/opt/bitnami/kafka/')],
      listDirectory: (directory) =>
        Object.keys(files)
          .filter((path) => dirname(path) === directory)
          .map((path) => basename(path)),
    },
    { file: undefined, overrides: [], definesListener: false, isCluster: false, brokers: 1, ...commandLine },
  );
}

/** Returns the broker config for a valid environment, and its listeners as `NAME bound advertised`. */
export function parse(...args: Parameters<typeof read>) {
  const result = read(...args);
  const { config, errors } = parseBrokerConfig('', toAssignments(result.configs));
  assert.deepEqual([...result.errors, ...errors], []);
  const listeners = config.listeners.map(
    ({ name, address, advertised }) =>
      `${name} ${address?.host}:${address?.port} ${advertised?.host}:${advertised?.port}`,
  );
  return { ...result, config, listeners };
}

export function serveFromEnvironment(t: TestContext, environment: Strings): ProgramProcess {
  const broker = new ProgramProcess({
    name: 'moldau serve',
    command: [process.execPath, CLI, 'serve'],
    env: { ...process.env, MOLDAU_CONFIG_FROM_ENV: 'true', MOLDAU_HTTP: 'off', ...environment },
    readyPattern: READY_LINE,
  });
  t.after(() => broker.terminate());
  return broker;
}
