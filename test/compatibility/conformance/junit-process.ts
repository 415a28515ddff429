// Runs one JVM with Apache's tests, and serves the requests of the shim inside it.
//
// A request is a line `@runner VERB ARG...` on the JVM's stdout. The response is a line `ok VALUE` or
// `error MESSAGE` on its stdin. Arguments and values are Base64.
//
//   claim METHOD            whether this JVM runs the method
//   begin TEST              a test starts
//   create COUNT CONFIG...  starts the test's brokers and returns the bootstrap servers
//   stop, kill, start       shuts down, kills or restarts them
//   end FAILURE             the test has ended; FAILURE is empty if it passed
//
// Invariants: every test that begins gets exactly one result, even if the JVM hangs or dies. No broker
// outlives its test.
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { globSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { installJava, SHORT_LIVED_JVM } from '../../harness/install-cache.ts';
import { shortName, type TestResult } from './outcome.ts';
import { extraConfigs } from './suites.ts';
import { TestBrokers, type Target } from './test-brokers.ts';

/**
 * Ports that one JVM's brokers cycle through, so that leaked clients do not reach the next test's brokers.
 */
export const PORTS_PER_JVM = 30;

/** Timeout for a test that hangs. The longest timeout in Apache's tests is 150 seconds. */
const TEST_TIMEOUT_MS = 240_000;
const MAX_LOG_LINES = 2000;
const JVM_OPTIONS = ['-Xmx1500m', ...SHORT_LIVED_JVM];
const JUNIT_OPTIONS = [
  '--disable-banner',
  '--details=none',
  '--include-engine=junit-jupiter',
  '--config=junit.jupiter.extensions.autodetection.enabled=true',
  '--config=junit.jupiter.execution.timeout.thread.mode.default=SEPARATE_THREAD',
];

export interface JUnitOptions {
  readonly classPath: string;
  readonly classes: readonly string[];
  readonly target: Target;
  /** The first of PORTS_PER_JVM reserved ports. */
  readonly firstPort: number;
  /** Receives one directory with logs per failed test. */
  readonly directory: string;
  /** Returns true at most once per method, across all JVMs. */
  readonly claim: (method: string) => boolean;
  readonly onResult: (result: TestResult, seconds: number) => void;
}

interface RunningTest {
  readonly name: string;
  readonly directory: string;
  readonly startedMs: number;
  readonly watchdog: NodeJS.Timeout;
  brokers?: TestBrokers;
}

export class JUnitProcess {
  readonly #options: JUnitOptions;
  readonly #child: ChildProcessWithoutNullStreams;
  #test: RunningTest | undefined;
  #log: string[] = [];
  #usedPorts = 0;

  constructor(options: JUnitOptions) {
    this.#options = options;
    this.#child = spawn('java', [
      ...JVM_OPTIONS,
      '-cp',
      options.classPath,
      'org.junit.platform.console.ConsoleLauncher',
      'execute',
      ...JUNIT_OPTIONS,
      ...options.classes.map((name) => `--select-class=${name}`),
    ]);
    // run() detects that the JVM has exited.
    this.#child.stdin.on('error', () => {});
    createInterface({ input: this.#child.stderr }).on('line', (line) => this.#record(line));
  }

  /** The JVM's output since the last test began. */
  get log(): string {
    return this.#log.join('\n');
  }

  /** Resolves when the JVM has exited. Returns false if it exited during a test, so that tests remain. */
  async run(): Promise<boolean> {
    const closed = once(this.#child, 'close');
    for await (const line of createInterface({ input: this.#child.stdout })) {
      const [marker, verb = '', ...encoded] = line.split(' ');
      if (marker !== '@runner') {
        this.#record(line);
        continue;
      }
      const args = encoded.map((arg) => Buffer.from(arg, 'base64').toString());
      const [status, value] = await this.#serve(verb, args).then(
        (result) => ['ok', result ?? ''] as const,
        (error: unknown) => ['error', String(error)] as const,
      );
      this.#child.stdin.write(`${status} ${Buffer.from(value).toString('base64')}\n`);
    }
    await closed;
    if (this.#test === undefined) return true;
    await this.#end(
      `The JVM exited during the test, or the test took longer than ${TEST_TIMEOUT_MS / 1000} s.`,
    );
    return false;
  }

  async #serve(verb: string, [first = '', ...rest]: readonly string[]): Promise<string | void> {
    switch (verb) {
      case 'claim':
        return String(this.#options.claim(first));
      case 'begin':
        return this.#begin(first);
      case 'create':
        return this.#create(Number(first), rest);
      case 'start':
        return this.#test?.brokers?.restart();
      case 'stop':
      case 'kill':
        return this.#test?.brokers?.terminate(verb);
      case 'end':
        return this.#end(first);
      default:
        throw new Error(`unknown request ${verb}`);
    }
  }

  #begin(name: string): void {
    this.#log = [];
    this.#test = {
      name,
      directory: join(this.#options.directory, shortName(name)),
      startedMs: performance.now(),
      watchdog: setTimeout(() => this.#child.kill('SIGKILL'), TEST_TIMEOUT_MS),
    };
  }

  async #create(count: number, properties: readonly string[]): Promise<string> {
    const test = this.#test;
    if (test === undefined) throw new Error('no test is running');
    await test.brokers?.destroy();
    if (this.#usedPorts + count > PORTS_PER_JVM) this.#usedPorts = 0;
    const firstPort = this.#options.firstPort + this.#usedPorts;
    this.#usedPorts += count;
    const { target } = this.#options;
    const configs = [...extraConfigs(test.name), ...properties];
    test.brokers = new TestBrokers({ target, count, configs, firstPort, directory: test.directory });
    await test.brokers.create();
    return test.brokers.bootstrap;
  }

  async #end(failure: string): Promise<void> {
    if (this.#test === undefined) return;
    const { name, directory, startedMs, watchdog, brokers } = this.#test;
    this.#test = undefined;
    clearTimeout(watchdog);
    await brokers?.destroy();
    const crashed = brokers?.hasCrashed ?? false;
    if (failure === '' && !crashed) await rm(directory, { recursive: true, force: true });
    else {
      await mkdir(directory, { recursive: true });
      await writeFile(join(directory, 'error.txt'), failure);
      await writeFile(join(directory, 'client.log'), this.log);
    }
    this.#options.onResult({ test: name, failure, crashed }, (performance.now() - startedMs) / 1000);
  }

  #record(line: string): void {
    if (line !== '' && this.#log.push(line) > MAX_LOG_LINES) this.#log.shift();
  }
}

/**
 * Downloads the jars and compiles the shim, unless that is already done. Returns the class path.
 * @throws MissingToolError without a JDK or Maven
 */
export async function installJars(): Promise<string> {
  const shim = join(import.meta.dirname, 'shim');
  const sources = globSync(join(shim, '*.java')).sort();
  const { classPath } = await installJava('conformance', join(import.meta.dirname, 'pom.xml'), sources, [
    // The standalone console jar contains these in its own version.
    '-DexcludeGroupIds=org.junit.jupiter',
    '-DexcludeArtifactIds=junit-platform-commons,junit-platform-engine,junit-platform-launcher',
  ]);
  return [shim, classPath].join(delimiter);
}
