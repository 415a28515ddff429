// Runs `moldau serve` and `moldau apply` for `moldau dev`. They are the commands that production runs.
//
// Invariants:
// - Neither command sees the user's profiles or MOLDAU_* variables, which can name a production cluster.
// - The broker exits with this process, because its IPC channel closes.

import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { formatForTerminal } from '@moldau/broker/logger';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { MAIN_PROGRAM } from '../main-program.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { createProcessSource } from '../command/connection-options.ts';
import { EXIT } from '../command/exit-code.ts';
import { resolveRegistryConfig } from '../command/registry-options.ts';
import { WorkerClient } from '../connect/worker-client.ts';
import { resolveWorker } from '../connect/worker-options.ts';
import { type Profile, readProfiles, writeProfiles } from '../profile/profile-store.ts';
import { splitLines } from '../record-lines/text-line.ts';
import { DEV_PATHS } from './dev-directory.ts';

export interface DevOptions {
  readonly secure?: boolean;
  readonly resetSecurity?: boolean;
  readonly yes?: boolean;
  readonly listen?: string;
  readonly http?: string;
  readonly collector?: string;
  readonly connectDir: string;
  readonly set?: readonly string[];
}

export type LogEntry = Readonly<Record<string, string | undefined>>;

export class DevBroker implements AsyncDisposable {
  /** Resolves with the address of each service, by its label. Rejects if the broker does not start. */
  readonly ready: Promise<LogEntry>;
  readonly exited: Promise<unknown>;
  readonly #child: ChildProcess;
  readonly #confirmsRisks: boolean;
  readonly #source = { ...createProcessSource(() => readProfiles(DEV_PATHS.profiles)), environment: {} };
  readonly #environment = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('MOLDAU_'))),
    MOLDAU_CONFIG: resolve(DEV_PATHS.profiles),
  };

  constructor(options: DevOptions, onLog: (entry: LogEntry) => void) {
    this.#confirmsRisks = options.yes === true;
    this.#child = spawn(process.execPath, [MAIN_PROGRAM, 'serve', ...toServeArguments(options)], {
      env: this.#environment,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    const started = Promise.withResolvers<LogEntry>();
    // After a successful start, this is only advice for creating users by hand.
    let startupText: string[] | undefined = [];
    let isCopy = false;
    const onLine = (line: string): void => {
      const entry = parseLogLine(line);
      if (entry === undefined) {
        if (startupText === undefined) process.stderr.write(`${line}\n`);
        else startupText.push(line);
        return;
      }
      onLog(entry);
      if (entry.event === 'owner.drill' && entry.kind === 'moved') isCopy = true;
      else if (entry.level !== 'info') process.stderr.write(formatForTerminal(line));
      if (entry.event !== 'broker.ready') return;
      startupText = undefined;
      started.resolve(entry);
    };
    const readLog = async (): Promise<void> => {
      // node:readline would also end a line at U+2028, which a JSON string can contain.
      for await (const lines of splitLines(this.#child.stderr!))
        for (const line of lines) onLine(String(line));
    };
    this.exited = Promise.all([once(this.#child, 'exit'), readLog()]);
    this.exited.then(() => {
      const reason = startupText?.join('\n').replaceAll(/^moldau: /gm, '');
      started.reject(new CommandFailure(EXIT.failed, reason || 'The broker did not start.'));
    }, started.reject);
    this.ready = started.promise.then(async (entry) => {
      writeProfiles({ use: 'dev', profiles: { dev: toProfile(entry, options) } }, DEV_PATHS.profiles);
      // A project that was moved or copied has no production to protect.
      if (isCopy)
        await promisify(execFile)(process.execPath, [MAIN_PROGRAM, 'takeover', '--yes'], {
          env: this.#environment,
        });
      return { Brokers: entry.bootstrapServers, Console: entry.console };
    });
  }

  /** Returns the exit status. The command prints its plan, questions and errors. */
  apply(signal: AbortSignal): Promise<number> {
    return this.#runApply(this.#confirmsRisks ? ['--yes'] : [], 'inherit', signal);
  }

  /** Whether the project file is valid, and all of its changes have been applied. */
  async matchesFile(signal: AbortSignal): Promise<boolean> {
    return (await this.#runApply(['--dry-run'], 'ignore', signal)) === EXIT.ok;
  }

  registry(signal: AbortSignal): RegistryClient {
    return new RegistryClient({
      ...(resolveRegistryConfig({}, this.#source) ?? failWithoutRegistry()),
      signal,
    });
  }

  worker(signal: AbortSignal): WorkerClient {
    return new WorkerClient(resolveWorker({}, this.#source) ?? failWithoutRegistry(), signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill();
    await this.exited;
  }

  async #runApply(flags: string[], stdio: 'inherit' | 'ignore', signal: AbortSignal): Promise<number> {
    const args = [MAIN_PROGRAM, 'apply', '--env-dir', DEV_PATHS.services, ...flags];
    const child = spawn(process.execPath, args, { env: this.#environment, stdio, signal });
    return (await once(child, 'exit'))[0] as number;
  }
}

function failWithoutRegistry(): never {
  throw new CommandFailure(EXIT.usage, '"moldau dev" needs the HTTP listener and the schema registry.');
}

function toServeArguments(options: DevOptions): string[] {
  const { secure, resetSecurity, listen, http, collector, connectDir, set = [] } = options;
  const flags = Object.entries({ data: DEV_PATHS.data, 'connect-dir': connectDir, listen, http, collector });
  return [
    ...flags.flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, value])),
    // A service has one instance here, so its group need not wait for others.
    ...['group.initial.rebalance.delay.ms=0', ...set].flatMap((config) => ['--set', config]),
    ...(secure === true ? ['--secure'] : []),
    ...(resetSecurity === true ? ['--reset-security'] : []),
  ];
}

function toProfile({ bootstrapServers, schemaRegistry }: LogEntry, { secure }: DevOptions): Profile {
  if (secure === true) return readProfiles(`${DEV_PATHS.data}/security/profiles.json`).profiles['admin']!;
  return {
    brokers: [bootstrapServers!],
    ...(schemaRegistry !== undefined && { registry: { url: schemaRegistry } }),
  };
}

function parseLogLine(line: string): LogEntry | undefined {
  try {
    return line.startsWith('{') ? (JSON.parse(line) as LogEntry) : undefined;
  } catch {
    return undefined;
  }
}
