// Runs the cluster and transaction simulations on the cluster engine, with one broker per machine. The
// workloads and checks are the same, but the faults differ.
import { DEFAULT_CLUSTER_LOG_CONFIG } from '../../src/storage/cluster/config.ts';
import {
  runSimulation,
  SIMULATION_CONFIG,
  type ClusterSimulationResult,
} from '../simulation/cluster-simulation.ts';
import { chooseBrokerLimits, type SimulatedEngine } from '../simulation/engine.ts';
import type { Swarm } from '../simulation/swarm.ts';
import {
  runTransactions,
  TRANSACTION_CONFIG,
  type TransactionSimulationResult,
} from '../simulation/transaction-simulation.ts';
import { chooseBucketFromMs } from '../storage/cluster/bucket-choice.ts';
import { varyConfig } from '../storage/cluster/vary-config.ts';
import { MachineFaults } from './machine-faults.ts';
import { SimulatedMachines, type MachinesOptions } from './simulated-machines.ts';

const MACHINES = 3;
const MIDWAY_MS = 2000;
/** These vary even without the choice `engine-options`, as they did for the regression seeds. */
const TINY_LIMITS = {
  inlineMaxBytes: [200, 2000],
  materializeBytes: [500, 5000],
  materializedObjectMinBytes: [1],
  mergedInlineMaxBytes: [0],
  compactMinBytes: [1],
  tailMaxBytes: [1000],
  reservedObjects: [2],
  snapshotBytes: [500],
};

type DisabledSafeguard = MachinesOptions['disabledSafeguard'];

/** One run of cluster-simulation.ts. */
export function runMachinesSimulation(
  swarm: Swarm,
  disabledSafeguard?: DisabledSafeguard,
): Promise<ClusterSimulationResult> {
  return runSimulation(swarm, machinesEngine(swarm, SIMULATION_CONFIG, disabledSafeguard));
}

/** One run of transaction-simulation.ts. */
export function runMachinesTransactions(
  swarm: Swarm,
  disabledSafeguard?: DisabledSafeguard,
): Promise<TransactionSimulationResult> {
  return runTransactions(swarm, machinesEngine(swarm, TRANSACTION_CONFIG, disabledSafeguard));
}

function machinesEngine(
  swarm: Swarm,
  config: readonly string[],
  disabledSafeguard: DisabledSafeguard,
): SimulatedEngine {
  const limits = Object.entries(TINY_LIMITS).map(([name, values]) => [
    name,
    swarm.limit(name, DEFAULT_CLUSTER_LOG_CONFIG[name as keyof typeof TINY_LIMITS], ...values),
  ]);
  const machines = new SimulatedMachines({
    seed: swarm.seed,
    machines: MACHINES,
    config: [...config, ...chooseBrokerLimits(swarm)],
    engineConfig: varyConfig(swarm, Object.fromEntries(limits)),
    bucketFromMs: chooseBucketFromMs(swarm, MIDWAY_MS),
    disabledSafeguard,
  });
  const all = [...Array(MACHINES).keys()];
  return {
    cluster: machines,
    brokers: MACHINES,
    current: () => machines.current(),
    start: () => machines.startAll(),
    faults: (state, hosts, observer) => new MachineFaults(state, machines, hosts, observer),
    restart: () => {
      for (const machine of all) machines.crash(machine);
      return machines.startAll();
    },
    stop: async () => {
      for (const machine of all) await machines.stop(machine);
    },
  };
}
