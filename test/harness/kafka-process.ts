// Runs a real single-node Kafka (combined broker and controller) on free ports. Its directory is kept after
// it stops.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, ProgramProcess } from '@moldau/runtime/test-support';
import { SHORT_LIVED_JVM } from './install-cache.ts';
import { runCommand } from './run-command.ts';

const CLUSTER_ID = 'adoptadoptadoptadoptag';
const SERVER = 'kafka.server.KafkaRaftServer';
const LOGGING = 'org.slf4j.simpleLogger';

/** Configs for a single node without startup or cleanup delays. */
export const NODE_CONFIGS: readonly string[] = [
  'offsets.topic.replication.factor=1',
  'offsets.topic.num.partitions=4',
  'transaction.state.log.replication.factor=1',
  'transaction.state.log.num.partitions=5',
  'transaction.state.log.min.isr=1',
  'group.initial.rebalance.delay.ms=0',
  'log.cleaner.backoff.ms=200',
];

/** Kafka's defaults for share groups require three brokers. */
export const SHARE_GROUP_CONFIGS: readonly string[] = [
  'share.coordinator.state.topic.num.partitions=1',
  'share.coordinator.state.topic.replication.factor=1',
  'share.coordinator.state.topic.min.isr=1',
];

export interface KafkaInstallation {
  readonly java: string;
  readonly classPath: string;
}

export class KafkaProcess {
  readonly bootstrap: string;
  readonly #server: ProgramProcess;

  private constructor(bootstrap: string, server: ProgramProcess) {
    this.bootstrap = bootstrap;
    this.#server = server;
  }

  /** Returns the log dir of a node that was started with `directory`. */
  static logDir(directory: string): string {
    return join(directory, 'data');
  }

  /**
   * Starts the node and resolves once it is running. Formats the directory first if it is new.
   * @param extraConfigs `key=value` configs that override the defaults
   * @param formatArgs additional arguments for the format tool, such as `--standalone`
   */
  static async start(
    kafka: KafkaInstallation,
    directory: string,
    extraConfigs: readonly string[] = [],
    formatArgs: readonly string[] = [],
  ): Promise<KafkaProcess> {
    const bootstrap = `127.0.0.1:${await freePort()}`;
    const properties = join(directory, 'server.properties');
    mkdirSync(directory, { recursive: true });
    const defaults = serverProperties(bootstrap, await freePort(), KafkaProcess.logDir(directory));
    writeFileSync(properties, `${defaults}${extraConfigs.join('\n')}\n`);
    const jvm = [...SHORT_LIVED_JVM, '-Xmx384m', '-cp', kafka.classPath];
    const quiet = [`-D${LOGGING}.defaultLogLevel=error`, `-D${LOGGING}.log.${SERVER}=info`];
    if (!existsSync(join(KafkaProcess.logDir(directory), 'meta.properties'))) {
      const format = ['kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', properties, ...formatArgs];
      await runCommand(kafka.java, [...quiet, ...jvm, ...format]);
    }
    const server = await startJavaServer(
      'Kafka',
      kafka.java,
      [...quiet, ...jvm, 'kafka.Kafka', properties],
      /Kafka Server started/,
    );
    return new KafkaProcess(bootstrap, server);
  }

  /** Stops the node: gracefully with SIGTERM, or abruptly with SIGKILL. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#server.signal(signal);
    await this.#server.exited;
  }
}

/**
 * Runs a Java server, and resolves when a line of its log matches `readyPattern`.
 * @param name the server's name in error messages
 */
export async function startJavaServer(
  name: string,
  java: string,
  args: readonly string[],
  readyPattern: RegExp,
): Promise<ProgramProcess> {
  const server = new ProgramProcess({
    name,
    command: [java, ...args],
    readyPattern,
    signalAtExit: 'SIGKILL',
  });
  await server.ready();
  return server;
}

function serverProperties(bootstrap: string, controllerPort: number, logDir: string): string {
  return `process.roles=broker,controller
node.id=0
listeners=PLAINTEXT://${bootstrap},CONTROLLER://127.0.0.1:${controllerPort}
advertised.listeners=PLAINTEXT://${bootstrap}
controller.listener.names=CONTROLLER
controller.quorum.voters=0@127.0.0.1:${controllerPort}
log.dirs=${logDir}
${NODE_CONFIGS.join('\n')}
`;
}
