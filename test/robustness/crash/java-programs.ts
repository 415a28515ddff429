// Builds and runs a suite's Java programs. Maven downloads the jars and javac compiles the sources once, into
// the cache directory.
import { existsSync, globSync } from 'node:fs';
import { join } from 'node:path';
import { installJava, SHORT_LIVED_JVM } from '../../harness/install-cache.ts';
import type { KafkaInstallation } from '../../harness/kafka-process.ts';
import { runCommand } from '../../harness/run-command.ts';

/** Sources that every suite gets: the tools that write and read topics. */
const shared = join(import.meta.dirname, 'java');

const JVM = [...SHORT_LIVED_JVM, '-Dfile.encoding=UTF-8'];
const LOGGING = 'org.slf4j.simpleLogger';

export class JavaPrograms {
  /** The `java` command and the class path, as KafkaProcess needs them. */
  readonly installation: KafkaInstallation;

  private constructor(installation: KafkaInstallation) {
    this.installation = installation;
  }

  /**
   * Compiles the Java sources in `directory` and caches the result under `name`. Dependencies come from the
   * directory's pom.xml, or default to Kafka's client.
   * @throws MissingToolError if a JDK or Maven is not installed
   */
  static async install(name: string, directory: string = shared): Promise<JavaPrograms> {
    const suitePom = join(directory, 'pom.xml');
    const pom = existsSync(suitePom) ? suitePom : join(shared, 'pom.xml');
    const sources = [...new Set([shared, directory])].flatMap((from) =>
      globSync(join(from, '*.java')).sort(),
    );
    return new JavaPrograms(await installJava(name, pom, sources));
  }

  /**
   * Returns the command line that runs a program.
   * @param level minimum level of the log lines on stderr
   * @param jvm JVM options
   */
  command(main: string, args: readonly string[], level = 'error', heap = '512m', jvm = JVM): string[] {
    const log = [`-D${LOGGING}.defaultLogLevel=${level}`, `-D${LOGGING}.showDateTime=true`];
    const { java, classPath } = this.installation;
    return [java, ...jvm, `-Xmx${heap}`, ...log, '-cp', classPath, main, ...args];
  }

  async run(main: string, args: readonly string[], input = '', deadlineMs = 300_000): Promise<string> {
    const [java = '', ...rest] = this.command(main, args);
    return await runCommand(java, rest, { input, deadlineMs, awaitsData: true });
  }
}
