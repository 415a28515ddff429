// Runs the cluster and transaction simulations on the cluster engine, with one broker per machine. The
// workloads and checks are the same, but the faults differ.
import {
  runSimulation,
  SIMULATION_CONFIG,
  type ClusterSimulationResult,
} from '../simulation/cluster-simulation.ts';
import type { SimulatedEngine } from '../simulation/engine.ts';
import {
  runTransactions,
  TRANSACTION_CONFIG,
  type TransactionSimulationResult,
} from '../simulation/transaction-simulation.ts';
import { MachineFaults } from './machine-faults.ts';
import { SimulatedMachines, type MachinesOptions } from './simulated-machines.ts';

const MACHINES = 3;

type DisabledSafeguard = MachinesOptions['disabledSafeguard'];

/** One run of cluster-simulation.ts. */
export function runMachinesSimulation(
  seed: number,
  disabledSafeguard?: DisabledSafeguard,
): Promise<ClusterSimulationResult> {
  return runSimulation(seed, machinesEngine(seed, SIMULATION_CONFIG, disabledSafeguard));
}

/** One run of transaction-simulation.ts. */
export function runMachinesTransactions(
  seed: number,
  disabledSafeguard?: DisabledSafeguard,
): Promise<TransactionSimulationResult> {
  return runTransactions(seed, machinesEngine(seed, TRANSACTION_CONFIG, disabledSafeguard));
}

function machinesEngine(
  seed: number,
  config: readonly string[],
  disabledSafeguard: DisabledSafeguard,
): SimulatedEngine {
  const machines = new SimulatedMachines({ seed, machines: MACHINES, config, disabledSafeguard });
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
