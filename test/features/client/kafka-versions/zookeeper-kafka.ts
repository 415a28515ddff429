// Runs a single-node Kafka and its ZooKeeper as two processes on free ports.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, type ProgramProcess } from '@moldau/runtime/test-support';
import { SHORT_LIVED_JVM } from '../../../harness/install-cache.ts';
import { startJavaServer, type KafkaInstallation, NODE_CONFIGS } from '../../../harness/kafka-process.ts';

const JVM = [...SHORT_LIVED_JVM, '-Dorg.slf4j.simpleLogger.defaultLogLevel=error'];
const logAtInfo = (logger: string): string => `-Dorg.slf4j.simpleLogger.log.${logger}=info`;

export class ZookeeperKafka {
  readonly bootstrap: string;
  readonly #servers: readonly ProgramProcess[];

  private constructor(bootstrap: string, servers: readonly ProgramProcess[]) {
    this.bootstrap = bootstrap;
    this.#servers = servers;
  }

  /** @param overrides broker configs as `key=value`, which override the defaults of this suite */
  static async start(
    { java, classPath }: KafkaInstallation,
    directory: string,
    overrides: readonly string[] = [],
  ): Promise<ZookeeperKafka> {
    mkdirSync(directory, { recursive: true });
    const file = (name: string, lines: readonly string[]): string => {
      writeFileSync(join(directory, name), `${lines.join('\n')}\n`);
      return join(directory, name);
    };
    const zookeeperPort = await freePort();
    const zookeeper = await startJavaServer(
      'ZooKeeper',
      java,
      [
        ...JVM,
        '-Xmx128m',
        logAtInfo('org.apache.zookeeper.server.NIOServerCnxnFactory'),
        '-Dzookeeper.jmx.log4j.disable=true',
        '-cp',
        classPath,
        'org.apache.zookeeper.server.quorum.QuorumPeerMain',
        file('zookeeper.properties', [
          `dataDir=${join(directory, 'zookeeper')}`,
          'clientPortAddress=127.0.0.1',
          `clientPort=${zookeeperPort}`,
          'maxClientCnxns=0',
          'admin.enableServer=false',
        ]),
      ],
      /binding to port/,
    );
    try {
      const bootstrap = `127.0.0.1:${await freePort()}`;
      const kafka = await startJavaServer(
        'Kafka',
        java,
        [
          ...JVM,
          '-Xmx384m',
          logAtInfo('kafka.server.KafkaServer'),
          '-cp',
          classPath,
          'kafka.Kafka',
          file('server.properties', [
            'broker.id=0',
            `zookeeper.connect=127.0.0.1:${zookeeperPort}`,
            `listeners=PLAINTEXT://${bootstrap}`,
            `advertised.listeners=PLAINTEXT://${bootstrap}`,
            `log.dirs=${join(directory, 'data')}`,
            ...NODE_CONFIGS,
            ...overrides,
          ]),
        ],
        /] started/,
      );
      return new ZookeeperKafka(bootstrap, [kafka, zookeeper]);
    } catch (error) {
      await zookeeper.kill();
      throw error;
    }
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    for (const server of this.#servers) {
      server.signal(signal);
      await server.exited;
    }
  }
}
