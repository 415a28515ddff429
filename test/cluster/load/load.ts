// Runs the same workload with the Java client, librdkafka and Moldau's client, each in its own process, and
// forwards their reports.
import { createWriteStream, type WriteStream } from 'node:fs';
import { join } from 'node:path';
import { JavaPrograms } from '../../crash/java-programs.ts';
import { ProgramProcess } from '../../crash/program-process.ts';
import { installConfluentKafka } from '../../interop/clients/confluent-kafka-python.ts';
import { Changing, until } from '../../interop/deadline.ts';
import { parseReport, type Report } from '../history/report.ts';

export const CLIENTS = ['java', 'librdkafka', 'moldau'] as const;
export type ClientName = (typeof CLIENTS)[number];

/** Clients write to `plain` with idempotent producers and to `moved` in transactions. */
export const TOPICS = ['plain', 'moved'] as const;

const WRITTEN_LIMIT_MS = 130_000;
const READ_LIMIT_S = 300;

/** The installed client programs. */
export interface Installed {
  readonly programs: JavaPrograms;
  readonly python: string;
}

export interface LoadOptions {
  readonly installed: Installed;
  readonly bootstrap: string;
  readonly clients: readonly ClientName[];
  readonly partitions: number;
  /** Records per second for each of a client's two writers. */
  readonly rate: number;
  /** Directory for each client's stderr and for the combined reports. */
  readonly folder: string;
  readonly onReport: (report: Report) => void;
}

/** @throws MissingTool if Java, Maven or Python is not installed */
export async function installClients(): Promise<Installed> {
  const programs = await JavaPrograms.install('cluster-load', join(import.meta.dirname, 'java'));
  return { programs, python: await installConfluentKafka() };
}

export class Load {
  readonly #processes: readonly ProgramProcess[];
  readonly #changing = new Changing();
  /** A copy of all reports, for investigating violations. */
  readonly #reports: WriteStream;
  #written = 0;

  constructor(options: LoadOptions) {
    const { bootstrap, partitions, rate, folder, onReport } = options;
    this.#reports = createWriteStream(join(folder, 'reports'));
    this.#processes = options.clients.map((name) => {
      const args = [bootstrap, name, String(partitions), String(rate)];
      return new ProgramProcess({
        name,
        command: command(name, args, options.installed),
        logFile: join(folder, `${name}.log`),
        onLine: (line) => {
          this.#reports.write(`${line}\n`);
          if (line !== 'WRITTEN') return onReport(parseReport(line));
          this.#written += 1;
          this.#changing.changed();
        },
        onFailure: (error) => this.#changing.fail(error),
      });
    });
  }

  /** The error of a client that exited unexpectedly. */
  get failure(): Error | undefined {
    return this.#changing.failure;
  }

  /** Stops the writers and resolves once all their sends have completed. The readers keep running. */
  async stopWriting(): Promise<void> {
    for (const client of this.#processes) client.tell('enough');
    const all = this.#processes.length;
    const progress = (): string => `${this.#written} of ${all}`;
    await until(
      [this.#changing],
      'the writers to stop',
      () => this.#written === all,
      progress,
      WRITTEN_LIMIT_MS,
    );
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((client) => client.stop()));
  }

  async kill(): Promise<void> {
    await Promise.all(this.#processes.map((client) => client.kill()));
  }
}

function command(name: ClientName, args: readonly string[], { programs, python }: Installed): string[] {
  if (name === 'java') return programs.command('ClusterLoad', ['load', ...args]);
  const ofOther = {
    librdkafka: [python, join(import.meta.dirname, 'cluster_load.py')],
    moldau: [process.execPath, join(import.meta.dirname, 'moldau-load.ts')],
  };
  return [...ofOther[name], ...args];
}

/** Reads both topics once, from the beginning to the current end. */
export async function readAll(
  { programs }: Installed,
  bootstrap: string,
  reader: string,
  onReport: (report: Report) => void,
): Promise<void> {
  const args = ['read', bootstrap, reader, String(READ_LIMIT_S)];
  const text = await programs.run('ClusterLoad', args, '', (READ_LIMIT_S + 30) * 1000);
  for (const line of text.split('\n')) if (line !== '') onReport(parseReport(line));
}
