// Builds and runs a suite's Java programs. Maven downloads the jars and javac compiles the sources once, into
// the cache directory.
import { existsSync, globSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { cacheDirectory, installOnce, nameForPom } from '../harness/install-cache.ts';
import type { KafkaInstallation } from '../harness/kafka-process.ts';
import { requireCommand } from '../harness/missing-tool.ts';
import { runCommand } from '../harness/run-command.ts';

/** Sources that every suite gets: the tools that write and read topics. */
const shared = join(import.meta.dirname, 'java');

/** Use one JIT tier and one GC thread. The programs are short-lived and may all share two cores. */
const JVM = ['-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-Xshare:auto', '-Dfile.encoding=UTF-8'];
const LOGGING = 'org.slf4j.simpleLogger';

export class JavaPrograms {
  readonly #java: string;
  readonly #classPath: string;

  private constructor(java: string, classPath: string) {
    this.#java = java;
    this.#classPath = classPath;
  }

  /**
   * Compiles the Java sources in `directory` and caches the result under `name`. Dependencies come from the
   * directory's pom.xml, or default to Kafka's client.
   * @throws MissingToolError if a JDK or Maven is not installed
   */
  static async install(name: string, directory: string = shared): Promise<JavaPrograms> {
    const java = requireCommand(['java'], `run ${name}`);
    const javac = requireCommand(['javac'], `compile ${name}`);
    const maven = requireCommand(['mvn'], `fetch the jars of ${name}`);
    const suitePom = join(directory, 'pom.xml');
    const pom = existsSync(suitePom) ? suitePom : join(shared, 'pom.xml');
    const entry = nameForPom(name, pom);
    const target = join(cacheDirectory, entry);
    const sources = [...new Set([shared, directory])].flatMap((from) =>
      globSync(join(from, '*.java')).sort(),
    );
    await installOnce(entry, target, [pom, ...sources], async () => {
      const goal = ['dependency:copy-dependencies', `-DoutputDirectory=${target}`, '-DincludeScope=runtime'];
      await runCommand(maven, ['-q', '-B', '-f', pom, ...goal], { deadlineMs: 300_000 });
      await runCommand(javac, ['-encoding', 'UTF-8', '-cp', join(target, '*'), '-d', target, ...sources], {
        deadlineMs: 120_000,
      });
    });
    return new JavaPrograms(java, [target, join(target, '*')].join(delimiter));
  }

  /** The `java` command and the class path, as KafkaProcess needs them. */
  get installation(): KafkaInstallation {
    return { java: this.#java, classPath: this.#classPath };
  }

  /**
   * Returns the command line that runs a program.
   * @param level minimum level of the log lines on stderr
   * @param jvm JVM options
   */
  command(main: string, args: readonly string[], level = 'error', heap = '512m', jvm = JVM): string[] {
    const log = [`-D${LOGGING}.defaultLogLevel=${level}`, `-D${LOGGING}.showDateTime=true`];
    return [this.#java, ...jvm, `-Xmx${heap}`, ...log, '-cp', this.#classPath, main, ...args];
  }

  async run(main: string, args: readonly string[], input = '', deadlineMs = 120_000): Promise<string> {
    const [java = '', ...rest] = this.command(main, args);
    return await runCommand(java, rest, { input, deadlineMs });
  }
}
