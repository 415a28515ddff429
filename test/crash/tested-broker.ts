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
].flatMap((setting) => ['--set', setting]);

export interface BrokerChoice {
  /** `cluster` starts three processes on PostgreSQL and an S3 store. */
  readonly on?: string | undefined;
  /** Address of an already running broker. */
  readonly bootstrap?: string | undefined;
  /** A command that starts another broker, with `{port}` and `{data}` placeholders. */
  readonly command?: string | undefined;
  /** Number of brokers in the Moldau process. */
  readonly brokers: number;
  /** Additional broker configs as `name=value`. */
  readonly settings?: readonly string[];
}

/** A broker that can be killed and restarted with its data. */
export interface Mortal {
  /** The tail of the broker's log. */
  readonly log: string;
  /** Sends SIGKILL. */
  kill(): Promise<void>;
  start(): Promise<void>;
}

export interface TestedBroker {
  readonly bootstrap: string;
  /** Undefined for an already running broker. */
  readonly process: Mortal | undefined;
  /** Stops the broker and removes its data. Does nothing for an already running broker. */
  end(): Promise<void>;
}

export async function startTestedBroker(choice: BrokerChoice): Promise<TestedBroker> {
  if (choice.bootstrap !== undefined) {
    return { bootstrap: choice.bootstrap, process: undefined, end: async () => {} };
  }
  const settings = [...FLAGS, ...(choice.settings ?? []).flatMap((setting) => ['--set', setting])];
  if (choice.on === 'cluster') return await startClusterAsBroker(settings);
  const data = await mkdtemp(join(tmpdir(), 'moldau-exactly-once-'));
  const flags = ['--brokers', String(choice.brokers), ...settings];
  const broker = new BrokerProcess(data, await freePorts(choice.brokers), flags, { command: choice.command });
  const end = async (): Promise<void> => {
    await broker.kill();
    await rm(data, { recursive: true, force: true });
  };
  try {
    await broker.start();
  } catch (error) {
    await end();
    throw error;
  }
  return { bootstrap: broker.bootstrap, process: broker, end };
}
