// The shared fixture of the full admin suite: one cluster, its admin client, and authenticated clients.
import { it, type TestContext } from 'node:test';
import type { Admin } from '@moldau/client';
import { createAdmin } from '@moldau/client/admin';
import type { ClusterOptions } from '@moldau/client/test-support/internals';
import { openCluster, type OpenCluster } from '@moldau/client/cluster';
import { isSkippable } from '../../../../harness/missing-tool.ts';
import { type KafkaCluster, PASSWORDS } from './kafka-cluster.ts';

/** The bootstrap addresses of the plaintext and SASL listeners. */
export interface ClusterEndpoints {
  readonly plain: string[];
  readonly sasl: string[];
  close(): Promise<void>;
}

export interface Running<Cluster extends ClusterEndpoints = KafkaCluster> {
  readonly kafka: Cluster;
  /** A connection as a super user. */
  readonly cluster: OpenCluster;
  readonly admin: Admin;
}

export class AdminSuite<Cluster extends ClusterEndpoints = KafkaCluster> {
  readonly coverage = new MethodCoverage();
  readonly #start: () => Promise<Cluster>;
  #running: Running<Cluster> | undefined;
  #skipReason = '';

  constructor(start: () => Promise<Cluster>) {
    this.#start = start;
  }

  async open(): Promise<void> {
    try {
      const kafka = await this.#start();
      const cluster = openCluster({ brokers: kafka.plain, clientId: 'whole-admin' });
      this.#running = { kafka, cluster, admin: this.coverage.track(createAdmin(cluster)) };
    } catch (error) {
      if (!isSkippable(error)) throw error;
      this.#skipReason = (error as Error).message;
    }
  }

  async close(): Promise<void> {
    await this.#running?.cluster.close();
    await this.#running?.kafka.close();
  }

  /** Defines a test on the cluster. It is skipped if the cluster could not be started. */
  test(name: string, body: (running: Running<Cluster>) => Promise<void>): void {
    void it(name, async (t: TestContext) => {
      if (this.#running === undefined) t.skip(this.#skipReason);
      else await body(this.#running);
    });
  }

  /** Runs `body` with an admin client that authenticates with `sasl`. */
  async as<T>(sasl: ClusterOptions['sasl'], body: (admin: Admin) => Promise<T>): Promise<T> {
    await using cluster = openCluster({ brokers: this.#running!.kafka.sasl, sasl });
    return await body(this.coverage.track(createAdmin(cluster)));
  }

  /** Runs `body` with an admin client that authenticates as a predefined PLAIN user. */
  asUser<T>(username: keyof typeof PASSWORDS, body: (admin: Admin) => Promise<T>): Promise<T> {
    return this.as({ mechanism: 'PLAIN', username, password: PASSWORDS[username] }, body);
  }
}

/** Records which admin methods were called, so that a test can check that all are covered. */
class MethodCoverage {
  readonly #names = new Set<string>();

  /** Wraps the admin client and records each method access as `group.method`. */
  track(admin: Admin): Admin {
    const tracked = Object.entries(admin).map(([group, methods]: [string, object]) => [
      group,
      new Proxy(methods, {
        get: (target, method, receiver): unknown => {
          const found: unknown = Reflect.get(target, method, receiver);
          if (typeof method === 'string' && typeof found === 'function')
            this.#names.add(`${group}.${method}`);
          return found;
        },
      }),
    ]);
    return Object.fromEntries(tracked) as Admin;
  }

  /** Returns the methods that were never called. */
  missing(admin: Admin): string[] {
    const all = Object.entries(admin).flatMap(([group, methods]: [string, object]) =>
      Object.keys(methods).map((method) => `${group}.${method}`),
    );
    return all.filter((name) => !this.#names.has(name));
  }
}
