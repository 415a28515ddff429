// The brokers of one test, with fresh data and the test's server properties.
//
// Invariants: broker i has node id i and listens on the first port plus i, which Apache's tests assume. On
// the cluster engine, each test has its own database and bucket prefix.
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { findIntendedConfig } from '@moldau/broker/config';
import { BUCKET, serviceScripts, type Services } from '../../harness/services.ts';
import { BrokerProcess } from '../../harness/broker-process.ts';
import { configFlags } from '../../harness/serve-command.ts';

export type Target =
  | { readonly on: 'local' | 'kafka' }
  | { readonly on: 'cluster'; readonly services: Services };

export interface TestBrokersOptions {
  readonly target: Target;
  readonly count: number;
  /** Broker configs as `key=value`. */
  readonly configs: readonly string[];
  readonly firstPort: number;
  /** Receives the logs, which outlive the brokers. */
  readonly directory: string;
}

/** The configs with which the tests were calibrated on Kafka. A test's own properties override them. */
const DEFAULT_CONFIGS = [
  'group.initial.rebalance.delay.ms=0',
  'group.min.session.timeout.ms=100',
  'group.share.min.record.lock.duration.ms=1000',
  'offsets.topic.num.partitions=10',
  'transaction.state.log.num.partitions=10',
  'auto.create.topics.enable=true',
];

/** The default `reconnect.backoff.max.ms` of the Java clients, with its jitter of 20 %. */
const RECONNECT_BACKOFF_MS = 1200;

let databases = 0;

export class TestBrokers {
  readonly #options: TestBrokersOptions;
  readonly #database = `test_${++databases}`;
  readonly #processes: readonly BrokerProcess[];
  #isStarted = false;
  #hasCrashed = false;

  constructor(options: TestBrokersOptions) {
    this.#options = options;
    const length = options.target.on === 'cluster' ? options.count : 1;
    this.#processes = Array.from({ length }, (_, index) => this.#process(index));
  }

  get bootstrap(): string {
    return this.#processes.map(({ bootstrap }) => bootstrap).join(',');
  }

  /** Whether a broker exited unexpectedly. Final after destroy(). */
  get hasCrashed(): boolean {
    return this.#hasCrashed;
  }

  async create(): Promise<void> {
    const { target, directory } = this.#options;
    await mkdir(directory, { recursive: true });
    if (target.on === 'cluster') await target.services.query(`create database ${this.#database}`);
    await this.#start();
  }

  /**
   * Resolves once the clients may reconnect. Apache's tests assume this. During its backoff, the Java share
   * consumer fails an acknowledgement with UnknownServerException, without sending it: `Errors.forException`
   * has no code for its own DisconnectException. A stalled JVM can notice its last failed connection late,
   * and then still be in the backoff. outcome.ts lists that race.
   */
  async restart(): Promise<void> {
    await this.#start();
    await delay(RECONNECT_BACKOFF_MS);
  }

  async #start(): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.start()));
    this.#isStarted = true;
  }

  /** `stop` sends SIGTERM and `kill` sends SIGKILL. */
  async terminate(method: 'stop' | 'kill'): Promise<void> {
    this.#hasCrashed ||= this.#isStarted && this.#processes.some(({ running }) => !running);
    this.#isStarted = false;
    await Promise.all(this.#processes.map((process) => process[method]()));
  }

  /** Kills the brokers and deletes their data. */
  async destroy(): Promise<void> {
    const { target, directory } = this.#options;
    await this.terminate('kill');
    await rm(join(directory, 'data'), { recursive: true, force: true });
    if (target.on === 'cluster')
      await target.services.query(`drop database if exists ${this.#database} with (force)`);
  }

  #process(index: number): BrokerProcess {
    const { target, count, configs, firstPort, directory } = this.#options;
    const data = join(directory, 'data', String(index));
    const logFile = join(directory, `broker-${index}.log`);
    // Some of Apache's tests misspell a config. Kafka ignores it, but our command line rejects it.
    const known = configs.filter((config) => findIntendedConfig(config.split('=')[0]!) === undefined);
    const sets = configFlags([...DEFAULT_CONFIGS, ...known]);
    if (target.on === 'cluster') {
      const { primaryPort, storePort, hasStore, credentials } = target.services;
      const flags = Object.entries({
        '--cluster': `postgres://postgres@127.0.0.1:${primaryPort}/${this.#database}`,
        ...(hasStore && {
          '--bucket': `s3://${BUCKET}/${this.#database}`,
          '--s3-endpoint': `http://127.0.0.1:${storePort}`,
        }),
        '--set': `node.id=${index}`,
      }).flat();
      return new BrokerProcess(data, firstPort + index, [...flags, ...sets], { env: credentials, logFile });
    }
    const flags = ['--brokers', String(count), ...sets];
    if (target.on === 'local') return new BrokerProcess(data, firstPort, flags, { logFile });
    const kafka = [
      join(serviceScripts(), 'kafka-foreground'),
      '--port',
      '{port}',
      '--dir',
      '{data}',
      ...flags,
    ];
    return new BrokerProcess(data, firstPort, [], { command: kafka, logFile });
  }
}
