// Runs the cluster and transaction simulations on the cluster engine, with one broker per machine. The
// workloads and checks are the same, but the faults differ.
import { runSimulation, SIMULATION_SETTINGS, type ClusterSimulationResult } from '../cluster-simulation.ts';
import type { SimulatedEngine } from '../simulation/engine.ts';
import {
  runTransactions,
  TRANSACTION_SETTINGS,
  type TransactionSimulationResult,
} from '../transaction-simulation.ts';
import { MachineFaults } from './machine-faults.ts';
import { SimulatedMachines, type MachinesOptions } from './simulated-machines.ts';

const MACHINES = 3;

type LeftOut = MachinesOptions['leftOut'];

/** One run of cluster-simulation.ts. */
export function runMachinesSimulation(seed: number, leftOut?: LeftOut): Promise<ClusterSimulationResult> {
  return runSimulation(seed, machinesEngine(seed, SIMULATION_SETTINGS, leftOut));
}

/** One run of transaction-simulation.ts. */
export function runMachinesTransactions(
  seed: number,
  leftOut?: LeftOut,
): Promise<TransactionSimulationResult> {
  return runTransactions(seed, machinesEngine(seed, TRANSACTION_SETTINGS, leftOut));
}

function machinesEngine(seed: number, settings: readonly string[], leftOut: LeftOut): SimulatedEngine {
  const machines = new SimulatedMachines({ seed, machines: MACHINES, settings, leftOut });
  const all = [...Array(MACHINES).keys()];
  return {
    cluster: machines,
    brokers: MACHINES,
    current: () => machines.current(),
    start: () => machines.startAll(),
    faults: (world, hosts, observer) => new MachineFaults(world, machines, hosts, observer),
    restart: () => {
      for (const machine of all) machines.crash(machine);
      return machines.startAll();
    },
    stop: async () => {
      for (const machine of all) await machines.stop(machine);
    },
  };
}
