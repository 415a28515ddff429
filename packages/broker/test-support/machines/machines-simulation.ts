// Runs the cluster and transaction simulations on the cluster engine, with one broker per machine. The
// workloads and checks are the same, but the faults differ.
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
import { varyConfig } from '../storage/cluster/vary-config.ts';
import { MachineFaults } from './machine-faults.ts';
import { SimulatedMachines, type MachinesOptions } from './simulated-machines.ts';

const MACHINES = 3;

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
  const machines = new SimulatedMachines({
    seed: swarm.seed,
    machines: MACHINES,
    config: [...config, ...chooseBrokerLimits(swarm)],
    engineConfig: varyConfig(swarm),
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
