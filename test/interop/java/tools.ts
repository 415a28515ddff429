// Kafka's command-line tools, downloaded by Maven into the cache directory.
import { delimiter, join } from 'node:path';
import { cacheDirectory, interopDirectory, installOnce } from '../cache-folder.ts';
import { requireCommand } from '../missing-tool.ts';
import { runCommand } from '../run-command.ts';
import { ToolRunner } from './tool-runner.ts';

/** The Kafka version that the suites compare with. */
export const KAFKA_VERSION = '4.4.0';

const TOOLS = {
  topics: 'org.apache.kafka.tools.TopicCommand',
  producer: 'org.apache.kafka.tools.ConsoleProducer',
  groups: 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  shares: 'org.apache.kafka.tools.consumer.group.ShareGroupCommand',
  streams: 'org.apache.kafka.tools.streams.StreamsGroupCommand',
  configs: 'org.apache.kafka.tools.ConfigCommand',
  offsets: 'org.apache.kafka.tools.GetOffsetShell',
} as const;
const CONSOLE_CONSUMER = 'org.apache.kafka.tools.consumer.ConsoleConsumer';

/** The only enabled logger. It reports rebalances on stderr, which the console consumer does not print. */
const REBALANCE_LOGGER = 'org.apache.kafka.clients.consumer.internals.ConsumerRebalanceListenerInvoker';
const LOGGING = 'org.slf4j.simpleLogger';

/** Use one JIT tier and one GC thread, because startup dominates the tools' run time. */
const JVM = ['-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-Xshare:auto', '-Xmx256m'];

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
