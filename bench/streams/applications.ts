// Installs, starts and stops the applications of the stream processing benchmark, each on the load core.
import { join } from 'node:path';
import { poll } from '@moldau/runtime/test-support';
import { build } from 'esbuild';
import { installJava, installPythonEnvironment, root } from '../../test/harness/install-cache.ts';
import { resetPeak } from '../../test/harness/process-tree.ts';
import { type Child, startChild } from '../child.ts';
import { onLoadCore } from '../systems/system.ts';
import type { BacklogJob, BacklogPeaks, Job, SystemName } from './workloads.ts';

interface Application {
  readonly child: Child;
  /** Resolves when the application has committed its last transaction. */
  stop(): Promise<void>;
}

const STOP_TIMEOUT_MS = 120_000;

export class Applications {
  readonly #dataDir: string;
  readonly #profileDir: string | undefined;
  readonly #hasSmallHeap: boolean;
  #jvm: Child | undefined;
  #onJvmLine = (_line: string): void => {};

  constructor(dataDir: string, profileDir: string | undefined, hasSmallHeap: boolean) {
    this.#hasSmallHeap = hasSmallHeap;
    this.#dataDir = dataDir;
    this.#profileDir = profileDir;
  }

  /** @param onLine receives the ids that the application prints */
  async start(system: SystemName, job: Job, onLine: (line: string) => void): Promise<Application> {
    if (system === 'kafka') return await this.#startInJvm(job, onLine);
    const command =
      system === 'moldau'
        ? await this.#nodeCommand('moldau-application', job.id, job.workload === 'ten-million')
        : [
            await installPythonEnvironment('bench-quix', file('requirements.txt')),
            file('quix_application.py'),
          ];
    const child = startChild(onLoadCore(...command, JSON.stringify(job)), { onLine });
    return { child, stop: () => child.stop(STOP_TIMEOUT_MS) };
  }

  async processBacklog(job: BacklogJob): Promise<BacklogPeaks> {
    const command = await this.#nodeCommand('backlog-application', job.id, false);
    const report = Promise.withResolvers<string>();
    const child = startChild(onLoadCore(...command, JSON.stringify(job)), { onLine: report.resolve });
    const { code } = await child.exited;
    if (code !== 0) throw new Error(`${job.id} has failed. The end of its output:\n${child.tail()}`);
    return JSON.parse(await report.promise) as BacklogPeaks;
  }

  async close(): Promise<void> {
    await this.#jvm?.stop(0);
  }

  /** Bundles the sources, as in a published package. Node.js needs much memory to strip their types. */
  async #nodeCommand(program: string, id: string, limitsOldSpace: boolean): Promise<string[]> {
    const outdir = join(this.#dataDir, 'bundle');
    await build({
      entryPoints: [file(`${program}.ts`)],
      bundle: true,
      splitting: true,
      format: 'esm',
      platform: 'node',
      outdir,
      outExtension: { '.js': '.mjs' },
    });
    const profileDir = this.#profileDir;
    return [
      process.execPath,
      ...(this.#hasSmallHeap ? ['--max-semi-space-size=8', '--max-old-space-size=160'] : []),
      ...(limitsOldSpace ? ['--max-old-space-size=256'] : []),
      ...(profileDir
        ? ['--cpu-prof', `--cpu-prof-dir=${profileDir}`, `--cpu-prof-name=${id}.cpuprofile`]
        : []),
      join(outdir, `${program}.mjs`),
    ];
  }

  async #startInJvm(job: Job, onLine: (line: string) => void): Promise<Application> {
    const { java, classPath } = await installKafkaStreams();
    const logLevel = '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn';
    const child = (this.#jvm ??= startChild(
      onLoadCore(java, logLevel, '-cp', classPath, 'KafkaApplication'),
      {
        keepStdin: true,
        onLine: (line) => this.#onJvmLine(line),
      },
    ));
    let isStopped = false;
    this.#onJvmLine = (line) => (line === 'stopped' ? (isStopped = true) : onLine(line));
    resetPeak(child.pid);
    child.writeLine(JSON.stringify(job));
    const stop = async (): Promise<void> => {
      child.writeLine('');
      await poll(() => isStopped, { timeoutMs: STOP_TIMEOUT_MS });
    };
    return { child, stop };
  }
}

const file = (name: string): string => join(import.meta.dirname, name);

/** @throws MissingToolError if a JDK or Maven is not installed */
export function installKafkaStreams(): ReturnType<typeof installJava> {
  const pom = join(root, 'test/features/streams/pom.xml');
  return installJava('bench-streams', pom, [file('KafkaApplication.java')]);
}
