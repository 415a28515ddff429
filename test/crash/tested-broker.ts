// Starts the broker that a suite runs against: a Moldau process, a three-process cluster, a broker started by
// a custom command, or an already running broker (which cannot be killed).
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startClusterAsBroker } from '../cluster/start-cluster.ts';
import { BrokerProcess } from './broker-process.ts';
import { freePorts } from './free-ports.ts';

/** Make groups rebalance immediately and detect killed members quickly. */
const FLAGS = [
  'group.initial.rebalance.delay.ms=0',
  'group.streams.initial.rebalance.delay.ms=0',
  'group.streams.min.session.timeout.ms=1000',
  'group.streams.session.timeout.ms=10000',
  'group.streams.min.heartbeat.interval.ms=500',
  'group.streams.heartbeat.interval.ms=500',
  'group.streams.num.standby.replicas=1',
].flatMap((config) => ['--set', config]);

export interface BrokerUnderTestOptions {
  /** `cluster` starts three processes on PostgreSQL and an S3 store. */
  readonly on?: string | undefined;
  /** Address of an already running broker. */
  readonly bootstrap?: string | undefined;
  /** A command that starts another broker, with `{port}` and `{data}` placeholders. */
  readonly command?: string | undefined;
  /** Number of brokers in the Moldau process. */
  readonly brokers: number;
  /** Additional broker configs as `name=value`. */
  readonly configs?: readonly string[];
}

/** A broker that can be killed and restarted with its data. */
export interface KillableBroker {
  /** The tail of the broker's log. */
  readonly log: string;
  /** Sends SIGKILL. */
  kill(): Promise<void>;
  start(): Promise<void>;
}

export interface BrokerUnderTest {
  readonly bootstrap: string;
  /** Undefined for an already running broker. */
  readonly process: KillableBroker | undefined;
  /** Stops the broker and removes its data. Does nothing for an already running broker. */
  stop(): Promise<void>;
}

export async function startBrokerUnderTest(options: BrokerUnderTestOptions): Promise<BrokerUnderTest> {
  if (options.bootstrap !== undefined) {
    return { bootstrap: options.bootstrap, process: undefined, stop: async () => {} };
  }
  const configs = [...FLAGS, ...(options.configs ?? []).flatMap((config) => ['--set', config])];
  if (options.on === 'cluster') return await startClusterAsBroker(configs);
  const data = await mkdtemp(join(tmpdir(), 'moldau-exactly-once-'));
  const flags = ['--brokers', String(options.brokers), ...configs];
  const broker = new BrokerProcess(data, await freePorts(options.brokers), flags, { command: options.command });
  const stop = async (): Promise<void> => {
    await broker.kill();
    await rm(data, { recursive: true, force: true });
  };
  try {
    await broker.start();
  } catch (error) {
    await stop();
    throw error;
  }
  return { bootstrap: broker.bootstrap, process: broker, stop };
}
