// Kafka's command-line tools, downloaded by Maven into the cache directory.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { cacheDirectory, installOnce, interopDirectory } from '../../harness/install-cache.ts';
import { requireCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';
import { DeadlineError, DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';

/** The Kafka version that the suites compare with. */
const KAFKA_VERSION = '4.4.0';

const TOOLS = {
  topics: 'org.apache.kafka.tools.TopicCommand',
  producer: 'org.apache.kafka.tools.ConsoleProducer',
  groups: 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  shares: 'org.apache.kafka.tools.consumer.group.ShareGroupCommand',
  streams: 'org.apache.kafka.tools.streams.StreamsGroupCommand',
  configs: 'org.apache.kafka.tools.ConfigCommand',
  offsets: 'org.apache.kafka.tools.GetOffsetShell',
  logDirs: 'org.apache.kafka.tools.LogDirsCommand',
  producerPerf: 'org.apache.kafka.tools.ProducerPerformance',
  consumerPerf: 'org.apache.kafka.tools.ConsumerPerformance',
} as const;
const CONSOLE_CONSUMER = 'org.apache.kafka.tools.consumer.ConsoleConsumer';

/** The only enabled logger. It reports rebalances on stderr, which the console consumer does not print. */
const REBALANCE_LOGGER = 'org.apache.kafka.clients.consumer.internals.ConsumerRebalanceListenerInvoker';
const LOGGING = 'org.slf4j.simpleLogger';

/** Use one JIT tier and one GC thread, because startup dominates the tools' run time. */
const JVM = ['-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-Xshare:auto', '-Xmx256m'];

export class JavaTools {
  readonly version: string;
  readonly java: string;
  readonly #classPath: string;
  readonly #bootstrap: string;
  readonly #runner: ToolRunner;

  private constructor(
    { java, classPath }: { java: string; classPath: string },
    version: string,
    bootstrap: string,
  ) {
    this.version = version;
    this.#classPath = classPath;
    this.java = java;
    this.#bootstrap = bootstrap;
    this.#runner = new ToolRunner(java, [`-D${LOGGING}.defaultLogLevel=off`, ...JVM, '-cp', classPath]);
  }

  /**
   * Installs the tools if necessary.
   * @throws MissingToolError if a JDK or Maven is not installed
   */
  static async install(bootstrap: string, version = KAFKA_VERSION): Promise<JavaTools> {
    return new JavaTools(await installKafka(version), version, bootstrap);
  }

  /** Runs a tool to completion and returns its output. */
  run(tool: keyof typeof TOOLS, args: readonly string[], input: string = ''): Promise<string> {
    // Kafka 4.4 moved ConfigCommand to the tools package.
    const isOld = tool === 'configs' && this.version.startsWith('4.3.');
    return this.#runner.run(
      isOld ? 'kafka.admin.ConfigCommand' : TOOLS[tool],
      ['--bootstrap-server', this.#bootstrap, ...args],
      input,
    );
  }

  /**
   * Returns the `java` arguments for a console consumer. It runs as a separate process so that it can be
   * killed.
   */
  consoleConsumer(args: readonly string[]): string[] {
    const logs = [`-D${LOGGING}.defaultLogLevel=off`, `-D${LOGGING}.log.${REBALANCE_LOGGER}=info`];
    return [
      ...logs,
      ...JVM,
      '-cp',
      this.#classPath,
      CONSOLE_CONSUMER,
      '--bootstrap-server',
      this.#bootstrap,
      ...args,
    ];
  }

  close(): Promise<void> {
    return this.#runner.close();
  }
}

interface ToolResult {
  readonly status: number;
  readonly output: string;
}

/** A JVM that runs Kafka's tools sequentially. See ToolRunner.java. */
export class ToolRunner {
  readonly #child: ChildProcessWithoutNullStreams;
  /** Pending runs, in request order. */
  readonly #pending: { resolve(result: ToolResult): void; reject(error: Error): void }[] = [];
  readonly #exited: Promise<void>;
  #stderr = '';

  constructor(java: string, args: readonly string[]) {
    const child = spawn(java, [...args, 'ToolRunner'], { stdio: 'pipe' });
    this.#child = child;
    createInterface({ input: child.stdout }).on('line', (line) => {
      this.#pending.shift()?.resolve(JSON.parse(line) as ToolResult);
    });
    child.stderr.on('data', (bytes: Buffer) => {
      this.#stderr = (this.#stderr + bytes.toString()).slice(-2000);
    });
    child.stdin.on('error', () => {}); // the 'close' event reports the exit
    this.#exited = new Promise((resolve) => {
      const onExit = (exit: string): void => {
        for (const pending of this.#pending.splice(0))
          pending.reject(new Error(`the tools' JVM ${exit}: ${this.#stderr}`));
        resolve();
      };
      child.on('error', (error) => onExit(`failed to start (${error.message})`));
      child.on('close', (code, signal) => onExit(`ended with ${signal ?? `status ${code}`}`));
    });
  }

  /** Runs the tool with this class name and returns its output. Rejects if the tool fails or times out. */
  async run(tool: string, args: readonly string[], input: string): Promise<string> {
    const { status, output } = await new Promise<ToolResult>((resolve, reject) => {
      const timer = setTimeout(() => {
        // A late response would be matched to the next request, so the JVM cannot be reused.
        this.#child.kill('SIGKILL');
        reject(
          new DeadlineError(`${tool} ${args.join(' ')}: timed out after ${DEFAULT_TIMEOUT_MS / 1000} s`),
        );
      }, DEFAULT_TIMEOUT_MS);
      const withTimerCleared = <T>(settle: (value: T) => void) => {
        return (value: T): void => {
          clearTimeout(timer);
          settle(value);
        };
      };
      this.#pending.push({ resolve: withTimerCleared(resolve), reject: withTimerCleared(reject) });
      this.#child.stdin.write(`${JSON.stringify({ tool, args, input })}\n`);
    });
    if (status !== 0) {
      throw new Error(`${tool} ${args.join(' ')} ended with status ${status}: ${output.trim().slice(-2000)}`);
    }
    return output;
  }

  async close(): Promise<void> {
    this.#child.stdin.end();
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), 5000);
    await this.#exited;
    clearTimeout(timer);
  }
}

/**
 * Installs Kafka's broker and tools if necessary.
 * @throws MissingToolError if a JDK or Maven is not installed
 */
export async function installKafka(
  version = KAFKA_VERSION,
): Promise<{ readonly java: string; readonly classPath: string }> {
  const java = requireCommand(['java'], "run Kafka's command-line tools");
  const javac = requireCommand(['javac'], 'compile ToolRunner.java');
  const pom = join(interopDirectory, 'java', 'pom.xml');
  const source = join(interopDirectory, 'java', 'ToolRunner.java');
  const maven = requireCommand(['mvn'], "fetch Kafka's command-line tools");
  const libraries = join(cacheDirectory, `java-${version}`);
  await installOnce(`java-${version}`, libraries, [pom, source], async () => {
    const goal = ['dependency:copy-dependencies', `-DoutputDirectory=${libraries}`, '-DincludeScope=runtime'];
    await runCommand(maven, ['-q', '-B', '-f', pom, `-Dkafka.version=${version}`, ...goal], {
      deadlineMs: 300_000,
    });
    const compile = ['-encoding', 'UTF-8', '-cp', join(libraries, '*'), '-d', libraries, source];
    await runCommand(javac, compile, { deadlineMs: 300_000 });
  });
  return { java, classPath: [join(libraries, '*'), libraries].join(delimiter) };
}

/**
 * Parses the output of kafka-get-offsets, which has one `topic:partition:offset` per line. A missing offset
 * becomes -1.
 */
export function parseOffsets(text: string): Map<number, number> {
  const found = text.matchAll(/^[^:\s]+:(\d+):(-?\d*)$/gm);
  return new Map(
    Array.from(found, ([, partition, offset]) => [Number(partition), offset === '' ? -1 : Number(offset)]),
  );
}
