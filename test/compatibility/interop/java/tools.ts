// Kafka's command-line tools, downloaded by Maven into the cache directory.
import { join } from 'node:path';
import { ProgramProcess, TimeoutError } from '@moldau/runtime/test-support';
import { installJava, SHORT_LIVED_JVM } from '../../../harness/install-cache.ts';
import { DeadlineError, DEFAULT_TIMEOUT_MS } from '../../../harness/wait.ts';
import type { KafkaInstallation } from '../../../harness/kafka-process.ts';

/** The Kafka version that the suites compare with. */
const KAFKA_VERSION = '4.4.0';

const TOOLS = {
  topics: 'org.apache.kafka.tools.TopicCommand',
  producer: 'org.apache.kafka.tools.ConsoleProducer',
  shareConsumer: 'org.apache.kafka.tools.consumer.ConsoleShareConsumer',
  groups: 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  shares: 'org.apache.kafka.tools.consumer.group.ShareGroupCommand',
  streams: 'org.apache.kafka.tools.streams.StreamsGroupCommand',
  configs: 'org.apache.kafka.tools.ConfigCommand',
  offsets: 'org.apache.kafka.tools.GetOffsetShell',
  transactions: 'org.apache.kafka.tools.TransactionsCommand',
  logDirs: 'org.apache.kafka.tools.LogDirsCommand',
  producerPerf: 'org.apache.kafka.tools.ProducerPerformance',
  consumerPerf: 'org.apache.kafka.tools.ConsumerPerformance',
} as const;
const CONSOLE_CONSUMER = 'org.apache.kafka.tools.consumer.ConsoleConsumer';

/** The only enabled logger. It reports rebalances on stderr, which the console consumer does not print. */
const REBALANCE_LOGGER = 'org.apache.kafka.clients.consumer.internals.ConsumerRebalanceListenerInvoker';
const LOGGING = 'org.slf4j.simpleLogger';

const JVM = [...SHORT_LIVED_JVM, '-Xmx256m'];

export class JavaTools {
  readonly version: string;
  readonly java: string;
  readonly #classPath: string;
  readonly #bootstrap: string;
  readonly #runner: ToolRunner;

  private constructor({ java, classPath }: KafkaInstallation, version: string, bootstrap: string) {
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

/** The tools that never wait for a record. */
const WITHOUT_CONSUMER = /(?:Command|GetOffsetShell|ConsoleProducer)$/;

interface ToolResult {
  readonly status: number;
  readonly output: string;
}

/** A JVM that runs Kafka's tools sequentially. See ToolRunner.java. */
export class ToolRunner {
  readonly #program: ProgramProcess;
  /** Pending runs, in request order. */
  readonly #pending: PromiseWithResolvers<ToolResult>[] = [];

  constructor(java: string, args: readonly string[]) {
    this.#program = new ProgramProcess({
      name: "the tools' JVM",
      command: [java, ...args, 'ToolRunner'],
      onLine: (line) => this.#pending.shift()?.resolve(JSON.parse(line) as ToolResult),
    });
    void this.#program.exited.then((exit) => {
      const error = new Error(`the tools' JVM ${exit}: ${this.#program.log.slice(-2000)}`);
      for (const pending of this.#pending.splice(0)) pending.reject(error);
    });
  }

  /** Runs the tool with this class name and returns its output. Rejects if the tool fails or times out. */
  async run(tool: string, args: readonly string[], input: string): Promise<string> {
    const result = Promise.withResolvers<ToolResult>();
    const timer = setTimeout(() => {
      // A late response would be matched to the next request, so the JVM cannot be reused.
      this.#program.signal('SIGKILL');
      const message = `${tool} ${args.join(' ')}: timed out after ${DEFAULT_TIMEOUT_MS / 1000} s`;
      result.reject(WITHOUT_CONSUMER.test(tool) ? new TimeoutError(message) : new DeadlineError(message));
    }, DEFAULT_TIMEOUT_MS);
    this.#pending.push(result);
    this.#program.writeLine(JSON.stringify({ tool, args, input }));
    const { status, output } = await result.promise.finally(() => clearTimeout(timer));
    if (status !== 0) {
      throw new Error(`${tool} ${args.join(' ')} ended with status ${status}: ${output.trim().slice(-2000)}`);
    }
    return output;
  }

  async close(): Promise<void> {
    await this.#program.stop(5000);
  }
}

/**
 * Installs Kafka's broker and tools if necessary.
 * @throws MissingToolError if a JDK or Maven is not installed
 */
export function installKafka(version = KAFKA_VERSION): Promise<KafkaInstallation> {
  const [pom, source] = [join(import.meta.dirname, 'pom.xml'), join(import.meta.dirname, 'ToolRunner.java')];
  return installJava(
    version === KAFKA_VERSION ? 'kafka' : `kafka-tools-${version}`,
    pom,
    [source],
    [`-Dkafka.version=${version}`, '-DincludeScope=runtime'],
  );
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
