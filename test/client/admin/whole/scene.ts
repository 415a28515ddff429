// The shared fixture of the full admin suite: one cluster, its admin client, and authenticated clients.
import { it, type TestContext } from 'node:test';
import { createAdmin, type Admin } from '@moldau/client/admin/admin.ts';
import { openCluster, type OpenCluster } from '@moldau/client/cluster/open-cluster.ts';
import type { ClusterOptions } from '@moldau/client/cluster/cluster-options.ts';
import { isToleratedGap } from '../../../interop/missing-tool.ts';
import { Called } from './called.ts';
import { PASSWORDS, type KafkaCluster } from './kafka-cluster.ts';

/** The test timeout, which is reached only if a test hangs. */
const TIME_LIMIT = 150_000;

/** The bootstrap addresses of the plaintext and SASL listeners. */
export interface Doors {
  readonly plain: string[];
  readonly login: string[];
  close(): Promise<void>;
}

export interface Running<Cluster extends Doors = KafkaCluster> {
  readonly kafka: Cluster;
  /** A connection as a super user. */
  readonly cluster: OpenCluster;
  readonly admin: Admin;
}

export class Scene<Cluster extends Doors = KafkaCluster> {
  readonly called = new Called();
  readonly #start: () => Promise<Cluster>;
  #running: Running<Cluster> | undefined;
  #missing = '';

  constructor(start: () => Promise<Cluster>) {
    this.#start = start;
  }

  async open(): Promise<void> {
    try {
      const kafka = await this.#start();
      const cluster = openCluster({ brokers: kafka.plain, clientId: 'whole-admin' });
      this.#running = { kafka, cluster, admin: this.called.watch(createAdmin(cluster)) };
    } catch (error) {
      if (!isToleratedGap(error)) throw error;
      this.#missing = (error as Error).message;
    }
  }

  async close(): Promise<void> {
    await this.#running?.cluster.close();
    await this.#running?.kafka.close();
  }

  /** Defines a test on the cluster. It is skipped if the cluster could not be started. */
  test(name: string, body: (running: Running<Cluster>) => Promise<void>): void {
    void it(name, { timeout: TIME_LIMIT }, async (t: TestContext) => {
      if (this.#running === undefined) t.skip(this.#missing);
      else await body(this.#running);
    });
  }

  /** Runs `body` with an admin client that authenticates with `sasl`. */
  async as<T>(sasl: ClusterOptions['sasl'], body: (admin: Admin) => Promise<T>): Promise<T> {
    await using cluster = openCluster({ brokers: this.#running!.kafka.login, sasl });
    return await body(this.called.watch(createAdmin(cluster)));
  }

  /** Runs `body` with an admin client that authenticates as a predefined PLAIN user. */
  asUser<T>(username: keyof typeof PASSWORDS, body: (admin: Admin) => Promise<T>): Promise<T> {
    return this.as({ mechanism: 'PLAIN', username, password: PASSWORDS[username] }, body);
  }
}
