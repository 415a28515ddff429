// A cluster behind flaky proxies, whose process can be killed and restarted. It is either three Moldau
// brokers in one process or one Kafka node.
//   client ==> proxy P+i ==> broker i            the brokers advertise the proxies' ports
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { KafkaProcess } from '../../../harness/kafka-process.ts';
import { installKafka } from '../../../compatibility/interop/java/tools.ts';
import { KAFKA_TEST_CONFIGS, TEST_CONFIGS } from '../test-configs.ts';
import { DEFAULT_PLAN, FlakyProxy, NO_FAULTS_PLAN, type FaultPlan } from '../../../harness/flaky-proxy.ts';
import { configFlags } from '../../../harness/serve-command.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';

/**
 * The `consumer` protocol takes these timers from the broker. A member that could not leave keeps its
 * partitions for a session, which each restart extends. The default of 45 s would prolong the run.
 */
const SESSION_CONFIGS = [
  'group.consumer.session.timeout.ms=10000',
  'group.consumer.heartbeat.interval.ms=1000',
];

/** The broker process behind the proxies. */
interface Process {
  /** The current ports of its brokers. */
  readonly ports: readonly number[];
  start(): Promise<void>;
  /** Sends SIGKILL. */
  kill(): Promise<void>;
}

export class FaultyCluster {
  readonly kind: 'moldau' | 'kafka';
  readonly #process: Process;
  readonly #proxies: FlakyProxy[] = [];
  readonly #data: string;
  kills = 0;

  private constructor(kind: 'moldau' | 'kafka', process: Process, data: string) {
    this.kind = kind;
    this.#process = process;
    this.#data = data;
  }

  static async start(kind: 'moldau' | 'kafka', seed: number): Promise<FaultyCluster> {
    const data = await mkdtemp(join(tmpdir(), 'moldau-client-faults-'));
    const count = kind === 'moldau' ? 3 : 1;
    const first = await freePorts(count);
    const backend = kind === 'moldau' ? await moldau(data, count, first) : await kafka(data, first);
    const cluster = new FaultyCluster(kind, backend, data);
    try {
      await backend.start();
      for (const [i, port] of backend.ports.entries()) {
        const target = { host: '127.0.0.1', port };
        cluster.#proxies.push(await FlakyProxy.listen(first + i, target, NO_FAULTS_PLAN, seed + i));
      }
    } catch (error) {
      await cluster.close();
      throw error;
    }
    return cluster;
  }

  /** The addresses of the proxies. */
  get brokers(): string[] {
    return this.#proxies.map(({ port }) => `127.0.0.1:${port}`);
  }

  get brokerCount(): number {
    return this.#proxies.length;
  }

  /** The number of connections per fault, across all proxies. */
  get faultCounts(): Record<string, number> {
    const faultCounts: Record<string, number> = {};
    for (const proxy of this.#proxies)
      for (const [fault, count] of Object.entries(proxy.faultCounts))
        faultCounts[fault] = (faultCounts[fault] ?? 0) + count;
    return faultCounts;
  }

  enableFaults(plan: FaultPlan = DEFAULT_PLAN): void {
    for (const proxy of this.#proxies) proxy.plan = plan;
  }

  /** Stops injecting faults, and closes all open connections because they may have a fault scheduled. */
  disableFaults(): void {
    for (const proxy of this.#proxies) {
      proxy.plan = NO_FAULTS_PLAN;
      proxy.resetAll();
    }
  }

  /** Closes all connections to one broker. */
  disconnectBroker(index: number): void {
    this.#proxies[index % this.#proxies.length]?.resetAll();
  }

  /** Kills the process, waits `downMs` and starts it again. */
  async restart(downMs: number): Promise<void> {
    this.kills += 1;
    await this.#process.kill();
    await stimulusDelay(downMs);
    await this.#process.start();
    for (const [i, port] of this.#process.ports.entries())
      (this.#proxies[i] as FlakyProxy).setTarget({ host: '127.0.0.1', port });
  }

  async close(): Promise<void> {
    await Promise.all(this.#proxies.map((proxy) => proxy.close()));
    await this.#process.kill();
    await rm(this.#data, { recursive: true, force: true });
  }
}

async function moldau(data: string, count: number, proxies: number): Promise<Process> {
  const port = await freePorts(count);
  const advertised = `advertised.listeners=PLAINTEXT://127.0.0.1:${proxies}`;
  const config = [...TEST_CONFIGS, ...SESSION_CONFIGS, 'offsets.topic.num.partitions=6', advertised];
  const flags = ['--brokers', String(count), '--log-level', 'error', ...configFlags(config)];
  const process = new BrokerProcess(data, port, flags);
  return {
    ports: Array.from({ length: count }, (_, i) => port + i),
    start: () => process.start(),
    kill: () => process.kill(),
  };
}

async function kafka(data: string, proxy: number): Promise<Process> {
  const installation = await installKafka();
  let running: KafkaProcess | undefined;
  const ports: number[] = [];
  return {
    ports,
    async start() {
      const advertised = `advertised.listeners=PLAINTEXT://127.0.0.1:${proxy}`;
      running = await KafkaProcess.start(installation, data, [
        ...KAFKA_TEST_CONFIGS,
        ...SESSION_CONFIGS,
        advertised,
      ]);
      ports[0] = Number(running.bootstrap.split(':')[1]);
    },
    async kill() {
      await running?.stop('SIGKILL');
      running = undefined;
    },
  };
}
