// Abstracts over the storage engines, so that the same simulations run on both.
import type { Broker } from '../../src/process/broker.ts';
import { SimulatedCluster, type ClusterOptions } from './simulated-cluster.ts';
import { FaultInjector, type FaultObserver } from './fault-injector.ts';
import type { SimulatedBrokers, SimulatedRun } from './run-state.ts';
import type { Swarm } from './swarm.ts';

export interface SimulatedEngine {
  readonly cluster: SimulatedBrokers;
  readonly brokers: number;
  /** Returns the running brokers whose metadata is up to date. */
  current(): readonly Broker[];
  start(): Promise<void>;
  /**
   * Creates the fault injector.
   *
   * @param hosts the hosts that may be partitioned from the brokers. The array may grow later.
   */
  faults(state: SimulatedRun, hosts: readonly string[], observer?: FaultObserver): EngineFaults;
  /** Crashes all processes and starts them again. */
  restart(): Promise<void>;
  stop(): Promise<void>;
}

export interface EngineFaults {
  /** The number of injected faults, by type. */
  readonly counts: Readonly<Record<string, number>>;
  /** Restarts stopped processes until the run ends. */
  supervise(): Promise<void>;
  /** Injects faults for about this long, then heals everything. */
  run(durationMs: number): Promise<void>;
  /** Signals that an atomic operation is in flight, which is a good moment for a fault. */
  provoke(): void;
}

/** The local engine: one process on one disk. */
export function localEngine(
  swarm: Swarm,
  options: ClusterOptions & { readonly brokers: number },
): SimulatedEngine {
  const config = [...(options.config ?? []), ...chooseBrokerLimits(swarm)];
  const cluster = new SimulatedCluster({ ...options, seed: swarm.seed, config });
  return {
    cluster,
    brokers: options.brokers,
    current: () => (cluster.alive ? cluster.running.brokers : []),
    start: () => cluster.start(),
    faults: (state, hosts, observer) => new FaultInjector(state, cluster, hosts, observer),
    restart: () => {
      if (!cluster.down) cluster.powerCut();
      return cluster.start();
    },
    stop: () => cluster.stop(),
  };
}

/** With these values, a short run rolls and compacts the internal topics, and bypasses the WAL. */
const TINY_LIMITS: Readonly<Record<string, readonly number[]>> = {
  'offsets.topic.segment.bytes': [2000, 6000],
  'transaction.state.log.segment.bytes': [2000, 6000],
  'share.coordinator.state.topic.segment.bytes': [2000, 6000],
  'share.coordinator.snapshot.update.records.per.snapshot': [0, 3],
  'log.cleaner.backoff.ms': [50, 300],
  'log.retention.check.interval.ms': [100],
  'moldau.log.direct.write.min.bytes': [1, 200],
  'moldau.log.commit.linger.ms': [2],
};

/** Returns the broker configs that this seed changes, as `key=value`. */
export function chooseBrokerLimits(swarm: Swarm): string[] {
  return Object.entries(TINY_LIMITS).flatMap(([key, values]) => {
    const value = swarm.limit(key, undefined, ...values);
    return value === undefined ? [] : `${key}=${value}`;
  });
}
