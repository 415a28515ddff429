// The broker processes of a simulation, with one interface for both storage engines.
//
// Invariants: the brokers use their real defaults, apart from the configs that the caller passes.
import type { RunningBrokers } from '@moldau/broker';
import { Backup } from '@moldau/broker/backup';
import { internalClientOptions } from '@moldau/broker/internal-client';
import { type SharedSimulation, SimulatedCluster, SimulatedMachines } from '@moldau/broker/test-support';
import { MirrorService } from '@moldau/mirror';
import type { MirrorTarget } from '@moldau/protocol/mirror';
import type { Address, Disk } from '@moldau/runtime';
import type { SimulatedNetwork, SimulatedObjectStore } from '@moldau/runtime/simulated';
import { Scheduler } from '@moldau/scheduler';

export const ENGINES = ['local', 'cluster'] as const;
export type Engine = (typeof ENGINES)[number];

export interface BrokersOptions {
  /** Default: 1. */
  readonly seed?: number;
  /** Default: `local`. */
  readonly engine?: Engine;
  /** The number of brokers. Default: 1 on the local engine, and 2 on the cluster engine. */
  readonly brokers?: number;
  /** For the cluster engine. See `chooseBucketFromMs`. Default: 0. */
  readonly bucketFromMs?: number;
  /** Broker configs as `key=value`. */
  readonly config?: readonly string[];
  /** The memory of each process's scheduler, in bytes. Default: the scheduler's. */
  readonly schedulerBytes?: number;
  /** The store of the continuous backup, for the local engine. */
  readonly backup?: SimulatedObjectStore;
  /** How far back the backup can be restored, in ms. Default: forever. */
  readonly backupRetentionMs?: number;
  /** Serves the JSON Web Key Set for OAUTHBEARER. */
  readonly readUrl?: (url: string) => Promise<string>;
}

export interface Brokers {
  /** The engine's own simulation, for faults of its disk, database or object store. */
  readonly cluster: SimulatedCluster | SimulatedMachines;
  /** One address for each broker. */
  readonly addresses: readonly Address[];
  /** One host for each process. The local engine runs all brokers in one process. */
  readonly hosts: readonly string[];
  start(process: number): Promise<void>;
  /** Shuts the process down gracefully. */
  stop(process: number): Promise<void>;
  /** Cuts the power of the process's machine. */
  crash(process: number): void;
  /** Returns the number of files in the data directory, or of objects in the bucket. */
  countFiles(): Promise<number>;
  /** Extends the simulated leases by `ms`, because nothing renews them while the clock skips that time. */
  extendLeases(ms: number): void;
}

export function createBrokers(options: BrokersOptions, shared?: SharedSimulation): Brokers {
  const { seed = 1, engine = 'local', brokers, config = [], readUrl, backup } = options;
  const { backupRetentionMs: retentionMs = Infinity } = options;
  const length = brokers ?? (engine === 'local' ? 1 : 2);
  let network: SimulatedNetwork;
  const loadScheduler = async (running: RunningBrokers): Promise<Scheduler> => {
    const { clock, random, logger } = running.brokers[0]!.context;
    const { brokers: addresses, runtime } = internalClientOptions(running);
    const connection = { brokers: addresses, runtime: { ...runtime, clock, random } };
    return new Scheduler({ connection, logger, maxBytes: options.schedulerBytes });
  };
  const loadMirrors = async (running: RunningBrokers, target: MirrorTarget): Promise<MirrorService> => {
    const { clock, random, logger } = running.brokers[0]!.context;
    const { brokers: addresses, runtime } = internalClientOptions(running);
    const connection = { brokers: addresses, runtime: { ...runtime, clock, random } };
    const sourceRuntime = { clock, random, network: network.host(running.addresses[0]!.host) };
    return new MirrorService({
      target,
      connection,
      clock,
      random,
      logger,
      sourceRuntime,
    });
  };
  if (engine === 'local') {
    const cluster = new SimulatedCluster({
      seed,
      brokers: length,
      createBackup:
        backup &&
        ((sources) => new Backup({ retentionMs, openStore: async () => backup.forProcess() }, sources)),
      config,
      readUrl,
      loadScheduler,
      loadMirrors,
      shared,
      defaults: true,
    });
    network = cluster.network;
    return {
      cluster,
      addresses: Array.from({ length }, (_, index) => cluster.address(index)),
      hosts: [cluster.address().host],
      start: () => cluster.start(),
      stop: () => cluster.stop(),
      crash: () => cluster.powerCut(),
      countFiles: () => countFiles(cluster.disk, '/data'),
      extendLeases: () => {},
    };
  }
  const cluster = new SimulatedMachines({
    seed,
    machines: length,
    bucketFromMs: options.bucketFromMs,
    config,
    readUrl,
    loadScheduler,
    loadMirrors,
    shared,
    defaults: true,
  });
  network = cluster.network;
  const addresses = Array.from({ length }, (_, index) => cluster.address(index));
  return {
    cluster,
    addresses,
    hosts: addresses.map(({ host }) => host),
    start: (process) => cluster.start(process),
    stop: (process) => cluster.stop(process),
    crash: (process) => cluster.crash(process),
    countFiles: async () => cluster.objects.objects.size,
    extendLeases: (ms) => {
      for (const member of cluster.metadata.members) if (member.alive) member.renewedAtMs += ms;
    },
  };
}

async function countFiles(disk: Disk, directory: string): Promise<number> {
  let count = 0;
  for (const { name, kind } of await disk.list(directory))
    count += kind === 'directory' ? await countFiles(disk, `${directory}/${name}`) : 1;
  return count;
}
