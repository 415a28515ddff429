// Runs the same workload with the Java client, librdkafka and Moldau's client, each in its own process, and
// forwards their reports.
import { createWriteStream, type WriteStream } from 'node:fs';
import { join } from 'node:path';
import { ProgramProcess } from '@moldau/runtime/test-support';
import { JavaPrograms } from '../../crash/java-programs.ts';
import { installConfluentKafka } from '../../../compatibility/interop/clients/libraries.ts';
import { ChangeNotifier, until } from '../../../harness/wait.ts';
import { parseReport, type Report } from '../history/report.ts';

export const CLIENTS = ['java', 'librdkafka', 'moldau'] as const;
export type ClientName = (typeof CLIENTS)[number];

/** Clients write to `plain` with idempotent producers and to `moved` in transactions. */
export const TOPICS = ['plain', 'moved'] as const;

const FLUSH_TIMEOUT_MS = 130_000;
const READ_TIMEOUT_S = 300;

/** The installed client programs. */
export interface InstalledClients {
  readonly programs: JavaPrograms;
  readonly python: string;
}

export interface LoadOptions {
  readonly installed: InstalledClients;
  readonly bootstrap: string;
  readonly clients: readonly ClientName[];
  readonly partitions: number;
  /** Records per second for each of a client's two writers. */
  readonly rate: number;
  /** Directory for each client's stderr and for the combined reports. */
  readonly directory: string;
  readonly onReport: (report: Report) => void;
}

export class Load {
  readonly #processes: readonly ProgramProcess[];
  readonly #changes = new ChangeNotifier();
  /** A copy of all reports, for investigating violations. */
  readonly #reports: WriteStream;
  #finishedWriters = 0;

  constructor(options: LoadOptions) {
    const { bootstrap, partitions, rate, directory, onReport } = options;
    this.#reports = createWriteStream(join(directory, 'reports'));
    this.#processes = options.clients.map((name) => {
      const args = [bootstrap, name, String(partitions), String(rate)];
      return new ProgramProcess({
        name,
        command: command(name, args, options.installed),
        logFile: join(directory, `${name}.log`),
        onLine: (line) => {
          this.#reports.write(`${line}\n`);
          if (line !== 'WRITTEN') return onReport(parseReport(line));
          this.#finishedWriters += 1;
          this.#changes.notify();
        },
        onFailure: (error) => this.#changes.fail(error),
      });
    });
  }

  /** The error of a client that exited unexpectedly. */
  get failure(): Error | undefined {
    return this.#changes.failure;
  }

  /** Stops the writers and resolves once all their sends have completed. The readers keep running. */
  async stopWriting(): Promise<void> {
    for (const client of this.#processes) client.writeLine('enough');
    const all = this.#processes.length;
    const progress = (): string => `${this.#finishedWriters} of ${all}`;
    await until(
      [this.#changes],
      'the writers to stop',
      () => this.#finishedWriters === all,
      progress,
      FLUSH_TIMEOUT_MS,
    );
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((client) => client.stop()));
  }

  async kill(): Promise<void> {
    await Promise.all(this.#processes.map((client) => client.kill()));
  }
}

/** @throws MissingToolError if Java, Maven or Python is not installed */
export async function installClients(): Promise<InstalledClients> {
  const programs = await JavaPrograms.install('cluster-load', join(import.meta.dirname, 'java'));
  return { programs, python: await installConfluentKafka() };
}

function command(
  name: ClientName,
  args: readonly string[],
  { programs, python }: InstalledClients,
): string[] {
  if (name === 'java') return programs.command('ClusterLoad', ['load', ...args]);
  const commands = {
    librdkafka: [python, join(import.meta.dirname, 'cluster_load.py')],
    moldau: [process.execPath, join(import.meta.dirname, 'moldau-load.ts')],
  };
  return [...commands[name], ...args];
}

/** Reads both topics once, from the beginning to the current end. */
export async function readAll(
  { programs }: InstalledClients,
  bootstrap: string,
  reader: string,
  onReport: (report: Report) => void,
): Promise<void> {
  const args = ['read', bootstrap, reader, String(READ_TIMEOUT_S)];
  const text = await programs.run('ClusterLoad', args, '', (READ_TIMEOUT_S + 30) * 1000);
  for (const line of text.split('\n')) if (line !== '') onReport(parseReport(line));
}
