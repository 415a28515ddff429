// Runs workers against the real broker in simulated time, with the default configs of the worker.

import { connect, type Kafka } from '@moldau/client';
import { planDrill } from '@moldau/broker/metadata';
import { backUpDataDirectory, SimulatedCluster } from '@moldau/broker/test-support';
import { workerAccess } from '../src/plan/connector-access.ts';
import type { ConnectorDefinition } from '../src/api/connector.ts';
import { ConnectWorker, type WorkerOptions } from '../src/worker/worker.ts';
import { type LoggedEvent, recordInto } from './recorded-log.ts';

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const DAY = 24 * 60 * MINUTE;

const BROKER_CONFIG = [
  // The broker would otherwise treat a skipped day as a clock error, and delay every expiry.
  'moldau.clock.jump.delay.ms=0',
  // As on Apache Kafka, an idle group loses its offsets after a week.
  'offsets.retention.minutes=10080',
  `offsets.retention.check.interval.ms=${MINUTE}`,
];

export class SimulatedConnect {
  readonly cluster: SimulatedCluster;
  /** A client for the test itself. */
  readonly kafka: Kafka;
  readonly logged: LoggedEvent[] = [];
  readonly logger = recordInto(this.logged);

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
    this.kafka = this.connect('test');
  }

  /** Starts the broker and runs `body`, which may await only responses and simulated time. */
  static async run(
    body: (simulation: SimulatedConnect) => Promise<void>,
    brokerConfig: readonly string[] = [],
  ): Promise<void> {
    const cluster = new SimulatedCluster({ config: [...BROKER_CONFIG, ...brokerConfig] });
    const work = cluster.start().then(() => body(new SimulatedConnect(cluster)));
    await cluster.scheduler.run(work, { limitMs: DAY });
  }

  connect(host: string): Kafka {
    const { scheduler, network } = this.cluster;
    const { host: broker, port } = this.cluster.address(0);
    return connect({
      brokers: [`${broker}:${port}`],
      runtime: { clock: scheduler.clock, random: scheduler.random.fork(), network: network.host(host) },
    });
  }

  startWorker(
    plugins: readonly ConnectorDefinition[],
    { worker = 'worker', ...options }: Partial<WorkerOptions> = {},
  ): Promise<ConnectWorker> {
    return ConnectWorker.open({
      kafka: this.connect(worker),
      worker,
      group: 'connect-cluster',
      topics: { configs: 'connect-configs', offsets: 'connect-offsets', states: 'connect-status' },
      sessionTimeout: 10_000,
      plugins,
      converters: {},
      access: workerAccess({}, {}, []),
      logger: this.logger,
      setLogLevel: () => {},
      ...options,
    });
  }

  sleep(ms: number): Promise<void> {
    return this.cluster.sleep(ms);
  }

  /** Advances the wall clock by `ms`, and then runs until the broker has checked for expired offsets. */
  async skip(ms: number): Promise<void> {
    this.cluster.scheduler.clock.jump(ms);
    await this.sleep(MINUTE + 10 * SECOND);
  }

  /** Cuts a host off from the broker. Returns a function that reconnects it. */
  isolate(host: string): () => void {
    const { network } = this.cluster;
    const broker = this.cluster.address(0).host;
    network.partition(host, broker);
    return () => network.heal(host, broker);
  }

  /** Copies the data directory while the broker is stopped. Returns a function that restores the copy. */
  backUp(): Promise<() => Promise<void>> {
    return backUpDataDirectory(this.cluster);
  }

  async startDrill(): Promise<void> {
    const { metadata } = this.cluster.running.brokers[0]!.context;
    await metadata.propose((image) => ({ changes: planDrill(image, 'restored'), response: undefined }));
  }

  async takeOver(): Promise<void> {
    await this.cluster.running.brokers[0]!.context.owner.takeOver(false);
  }

  /** Creates a topic that keeps its records forever. */
  async createTopic(topic: string): Promise<void> {
    await this.kafka.admin.topics.create({ topic, partitions: 1, configs: { 'retention.ms': '-1' } });
  }

  async produce(topic: string, ...values: readonly number[]): Promise<void> {
    await using producer = this.kafka.producer();
    for (const value of values) await producer.send(topic, { value: String(value) });
  }
}
