// A three-node Kafka cluster with two log directories per node, a dynamic quorum (KIP-853), ACLs, SASL and
// delegation tokens.
//
//   node 0   broker and controller, initially the only voter
//   node 1   broker
//   node 2   broker and observer controller, which can be promoted to a voter
//
// Each node has a plaintext listener, where ANONYMOUS is a super user, and a SASL listener, where ACLs apply.
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '@moldau/runtime/test-support';
import { KafkaProcess, type KafkaInstallation } from '../../../../harness/kafka-process.ts';
import { installKafka } from '../../../../compatibility/interop/java/tools.ts';

interface Ports {
  readonly plain: number;
  readonly sasl: number;
  readonly controller: number;
}

/** The file in each log directory that identifies its node. */
const META_PROPERTIES = 'meta.properties';
/** The nodes that have the controller role. */
const CONTROLLERS: readonly number[] = [0, 2];
const NODES = [0, 1, 2] as const;
/** The SASL/PLAIN users and their passwords. */
export const PASSWORDS = { alice: 'alice-secret', bob: 'bob-secret', carol: 'carol-secret' } as const;

export class KafkaCluster {
  readonly #installation: KafkaInstallation;
  readonly #directory: string;
  readonly #ports: readonly Ports[];
  readonly #nodes = new Map<number, KafkaProcess>();

  private constructor(installation: KafkaInstallation, directory: string, ports: readonly Ports[]) {
    this.#installation = installation;
    this.#directory = directory;
    this.#ports = ports;
  }

  /** @throws MissingToolError if Java or Maven is missing */
  static async start(): Promise<KafkaCluster> {
    const installation = await installKafka();
    const directory = await mkdtemp(join(tmpdir(), 'moldau-kafka-cluster-'));
    const ports: Ports[] = [];
    for (const _ of NODES) {
      ports.push({ plain: await freePort(), sasl: await freePort(), controller: await freePort() });
    }
    const cluster = new KafkaCluster(installation, directory, ports);
    try {
      await cluster.startNode(0);
      await cluster.#format(1);
      await cluster.#format(2);
      const started = await Promise.allSettled([cluster.startNode(1), cluster.startNode(2)]);
      for (const node of started) if (node.status === 'rejected') throw node.reason;
      return cluster;
    } catch (error) {
      await cluster.close();
      throw error;
    }
  }

  /** The bootstrap addresses of the plaintext listeners. */
  get plain(): string[] {
    return this.#ports.map(({ plain }) => `127.0.0.1:${plain}`);
  }

  /** The bootstrap addresses of the SASL listeners. */
  get sasl(): string[] {
    return this.#ports.map(({ sasl }) => `127.0.0.1:${sasl}`);
  }

  /** Returns the port of the controller listener. */
  controllerPort(node: number): number {
    return this.#ports[node]!.controller;
  }

  /** Returns the two log directories of a node. */
  logDirs(node: number): readonly [string, string] {
    return [join(this.#directory, `node-${node}`, 'data'), join(this.#directory, `node-${node}`, 'more')];
  }

  /** Starts a stopped node. The first node is formatted as the only voter. */
  async startNode(node: number): Promise<void> {
    const directory = join(this.#directory, `node-${node}`);
    const config = this.#config(node);
    this.#nodes.set(node, await KafkaProcess.start(this.#installation, directory, config, ['--standalone']));
  }

  /** Writes meta.properties for a joining node, which is much faster than running the format tool. */
  async #format(node: number): Promise<void> {
    const example = await readFile(join(this.logDirs(0)[0], META_PROPERTIES), 'utf8');
    for (const path of this.logDirs(node)) {
      const directoryId = randomBytes(16).toString('base64url');
      const text = example
        .replace(/^node\.id=.*$/m, `node.id=${node}`)
        .replace(/^directory\.id=.*$/m, `directory.id=${directoryId}`);
      await mkdir(path, { recursive: true });
      await writeFile(join(path, META_PROPERTIES), text);
    }
  }

  async stopNode(node: number, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    const stopped = this.#nodes.get(node);
    this.#nodes.delete(node);
    await stopped?.stop(signal);
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#nodes.keys(), (node) => this.stopNode(node, 'SIGKILL')));
    await rm(this.#directory, { recursive: true, force: true });
  }

  #config(node: number): string[] {
    const { plain, sasl, controller } = this.#ports[node]!;
    const listeners = `PLAINTEXT://127.0.0.1:${plain},LOGIN://127.0.0.1:${sasl}`;
    const isController = CONTROLLERS.includes(node);
    const jaas = 'org.apache.kafka.common.security';
    const users = Object.entries(PASSWORDS).map(([user, password]) => `user_${user}="${password}"`);
    return [
      `node.id=${node}`,
      `process.roles=${isController ? 'broker,controller' : 'broker'}`,
      `listeners=${listeners}${isController ? `,CONTROLLER://127.0.0.1:${controller}` : ''}`,
      `advertised.listeners=${listeners}${isController ? `,CONTROLLER://127.0.0.1:${controller}` : ''}`,
      'controller.quorum.voters=',
      `controller.quorum.bootstrap.servers=127.0.0.1:${this.controllerPort(0)}`,
      'listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT',
      'inter.broker.listener.name=PLAINTEXT',
      `log.dirs=${this.logDirs(node).join(',')}`,
      'sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
      `listener.name.login.plain.sasl.jaas.config=${jaas}.plain.PlainLoginModule required ${users.join(' ')};`,
      `listener.name.login.scram-sha-256.sasl.jaas.config=${jaas}.scram.ScramLoginModule required;`,
      `listener.name.login.scram-sha-512.sasl.jaas.config=${jaas}.scram.ScramLoginModule required;`,
      'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users=User:ANONYMOUS',
      'delegation.token.secret.key=a secret of this test',
      'delegation.token.expiry.check.interval.ms=200',
      'share.coordinator.state.topic.replication.factor=1',
      'share.coordinator.state.topic.num.partitions=2',
      'share.coordinator.state.topic.min.isr=1',
      'transaction.state.log.num.partitions=3',
      'group.initial.rebalance.delay.ms=0',
    ];
  }
}
