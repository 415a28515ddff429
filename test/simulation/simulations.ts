// The table of all simulations. Each loads its code on first use, because only worker processes run it. See
// docs/internals/simulation.md.
import type { Swarm } from '@moldau/broker/test-support/swarm';

export const SIMULATIONS = {
  disk: {
    description: 'The local log store under power failures, failed calls, a full disk and bit flips',
    weight: 9,
    seeds: [
      1_000_001,
      1_000_002,
      3_402_563_774,
      ...recordedWithout(
        ['small-limits'],
        [
          // These fail without the fixes 21218949, 24dbc576, e75b17cd and b9bf9cd3.
          3_167_719_525, 1_567_103_604, 1_874_831_773, 383_595_050,
          // A lost snapshot, a carry-over frame after a lost frame, and a shutdown without an index.
          2_548_650_008, 3_334_135_869, 4_142_892_877,
        ],
      ),
    ],
    run: async (swarm) => {
      await (await import('./disk/disk-simulation.ts')).runDiskSimulation(swarm);
      return [];
    },
  },
  restarts: {
    description: 'The local log store, with many short lives that each end in the middle of some work',
    weight: 2,
    seeds: [1_000_001, 1_000_002],
    run: async (swarm) => {
      await (await import('./disk/restart-simulation.ts')).runRestartSimulation(swarm);
      return [];
    },
  },
  stalls: {
    description: 'The local log store, with work that queues behind a stalled disk call',
    weight: 2,
    seeds: [1_000_001, 1_000_002, 2_808_759_559],
    run: async (swarm) => {
      await (await import('./disk/stall-simulation.ts')).runStallSimulation(swarm);
      return [];
    },
  },
  compaction: {
    description: 'Reads of a local log during compaction and retention, with failed calls and crashes',
    weight: 2,
    seeds: [
      1_000_008,
      ...recordedWithout(['small-limits', 'maxCompactionLagMs'], [2_857_782_128, 713_507_712]),
    ],
    run: async (swarm) => {
      await (await loadStorage()).runCompactionSimulation(swarm);
      return [];
    },
  },
  cluster: {
    description: 'Idempotent producers and a consumer group on the local engine',
    weight: 1,
    seeds: [1_000_001],
    run: async (swarm) => (await (await loadBroker()).runClusterSimulation(swarm)).violations,
  },
  transactions: {
    description: 'Transactional copiers and their zombies on the local engine',
    weight: 1,
    seeds: [7, 1_000_001],
    run: async (swarm) => (await (await loadBroker()).runTransactionSimulation(swarm)).violations,
  },
  shares: {
    description: 'A share group on the local engine',
    weight: 0.5,
    seeds: [1_000_001, 1_000_002],
    run: async (swarm) => (await (await loadBroker()).runShareSimulation(swarm)).violations,
  },
  backups: {
    description: 'Transfers between accounts with a continuous backup, and a restore of each of its points',
    weight: 0.5,
    seeds: [1_000_001],
    run: async (swarm) => {
      await (await loadBroker()).runBackupSimulation(swarm);
      return [];
    },
  },
  machines: {
    description: 'The workload of `cluster` on three machines with the cluster engine',
    weight: 1,
    // In the last two, a quota mutes a connection for 16 s and for 153 s.
    seeds: [900_019, 1_000_001, 3_355_490_521, 1_588_159_827],
    run: async (swarm) => (await (await loadBroker()).runMachinesSimulation(swarm)).violations,
  },
  'machines-transactions': {
    description: 'The workload of `transactions` on three machines with the cluster engine',
    weight: 1,
    // The last seed has no bucket.
    seeds: [...recordedWithout(['bucket'], [1_000_001]), 1_000_003],
    run: async (swarm) => (await (await loadBroker()).runMachinesTransactions(swarm)).violations,
  },
  sequencer: {
    description: 'The cluster log store with deposed leaders, wrong clocks and corrupt responses',
    weight: 0.5,
    seeds: [
      // Without a bucket, and with one that is added midway.
      1_000_003,
      1_000_004,
      ...recordedWithout(
        ['bucket', 'full-database'],
        [
          1_000_001, 3_446_228_294,
          // A follower adds a partition during a failover.
          3_600_801_751,
        ],
      ),
    ],
    run: async (swarm) => (await (await loadStorage()).simulateLeaderChanges({ swarm })).problems,
  },
  'read-ahead': {
    description: 'Reads from object storage during merges, compaction and retention',
    weight: 0.5,
    seeds: [
      ...recordedWithout(['bucket'], [1_000_001]),
      // Without a bucket.
      1_000_003,
      // The read cache must stay within its limit between two plans.
      ...recordedWithout(['small-limits', 'engine-options', 'waits', 'bucket'], [649_144_399]),
    ],
    run: async (swarm) => {
      await (await loadStorage()).simulateReads(swarm);
      return [];
    },
  },
  'database-copies': {
    description: 'A cluster whose database is copied, restored and failed over',
    weight: 0.5,
    seeds: [
      128, 1_000_001, 1_072_254_173, 3_703_416_348,
      // All brokers die in a failover, with and without their data directories.
      2_519_080_624, 2_493_457_464,
    ],
    run: async (swarm) => (await (await loadStorage()).simulateCopies({ swarm })).problems,
  },
  applications: {
    description: 'Clients, the registry and connectors for months, with default configs',
    weight: 3,
    seeds: recordedWithout(['bucket'], [316_669_197, 1_011_143_247, 2_443_810_750, 1_067_275_500]),
    // A snapshot of a used heap would be too large: Node.js keeps the abort listeners of killed applications,
    // and with them earlier simulations.
    needsNewProcess: async (seed) => (await import('./applications/plan.ts')).choosePlan(seed).checksHeap,
    run: (swarm) => runApplications(swarm, 'choosePlan'),
  },
  'repeated-events': {
    description: 'The system of `applications`, with one event that repeats while the readers are busy',
    weight: 1,
    seeds: [1_000_001],
    run: (swarm) => runApplications(swarm, 'chooseRepeatingPlan'),
  },
  retention: {
    description: 'The deadlines of expired records and deleted keys, with generated rates and configs',
    weight: 0.5,
    seeds: [1, 1_000_003],
    run: async (swarm) => {
      await (await import('./retention/retention-simulation.ts')).runRetentionSimulation(swarm);
      return [];
    },
  },
  jobs: {
    description: 'Scheduled delivery and share workers for months, with crashes, races and clock jumps',
    weight: 2,
    seeds: [
      1,
      ...recordedWithout(['bucket'], [3_000_002]),
      // A job of a recreated topic has the offset of a call that still runs.
      3_641_469_463,
    ],
    run: async (swarm) => {
      await (await import('./jobs/job-simulation.ts')).runJobSimulation(swarm);
      return [];
    },
  },
  queues: {
    description: 'A job queue with every option, during deployments, resets, restarts and crashes',
    weight: 2,
    seeds: [
      1,
      1_000_001,
      // A worker crashes, or gives up in a shutdown, before it has reconnected after a network partition.
      ...recordedWithout(['bucket'], [1_075_658_215, 3_764_190_205]),
      // A leader confirms a renewal while the share coordinator is down, and then loses its partition.
      1_529_840_451,
      // A leader stops 7 ms after an acquisition, while the worker still reconnects after a partition.
      2_295_633_481,
    ],
    run: async (swarm) => {
      await (await import('./jobs/queue-simulation.ts')).runQueueSimulation(swarm);
      return [];
    },
  },
  streams: {
    description: 'A stream processing application for weeks, with crashes, zombies and lost state',
    weight: 2,
    seeds: [
      1,
      // An empty Fetch response that a network partition has delayed must not end the wait of a join.
      ...recordedWithout(
        [
          'small-limits',
          'failing-calls',
          'commit-interval',
          'session-timeout',
          'compression',
          'max-record-bytes',
          'max-timestamp-lead',
          'quiet-partition-timeout',
          'quiet-topic-timeout',
          'one-replica',
          'concurrency',
          'call-timeout',
          'from',
          'on-failure',
          'bucket',
        ],
        [1_112_651_735],
      ),
    ],
    run: async (swarm) => {
      await (await import('./streams/streams-simulation.ts')).runStreamsSimulation(swarm);
      return [];
    },
  },
  'streams-sql': {
    description: 'Generated stream topologies with crashes and rebalances, compared with SQL',
    weight: 1,
    // In the last one, a record passed a table whose fetch had just failed.
    seeds: [1, 2, 1_960_480_044],
    async run(swarm) {
      await (await import('./streams/sql-simulation.ts')).runSqlSimulation(swarm);
      return [];
    },
  },
  'postgres-source': {
    description: 'The PostgreSQL source on a model of the database, with writers, migrations and crashes',
    weight: 0.5,
    seeds: [
      1, 1_000_001,
      // A transaction that the source cannot send within 30 s is split.
      2_289_021_493,
    ],
    run: async (swarm) => {
      await (await import('@moldau/cdc/test-support/source-simulation')).runSourceSimulation(swarm);
      return [];
    },
  },
  mirror: {
    description: 'Two clusters that mirror each other in turn, with promotions, failovers and faults',
    weight: 2,
    seeds: recordedWithout(['bucket'], [3_000_002]),
    run: async (swarm) => {
      await (await import('./mirror/mirror-simulation.ts')).runMirrorSimulation(swarm);
      return [];
    },
  },
  switch: {
    description: 'A single node that moves to another one and back under faults, while an application runs',
    weight: 1,
    seeds: [2],
    run: async (swarm) => {
      await (await import('./mirror/switch-simulation.ts')).runSwitchSimulation(swarm, 'local');
      return [];
    },
  },
  move: {
    description: 'A single node that moves to a cluster and back under faults, while an application runs',
    weight: 1,
    seeds: [2],
    run: async (swarm) => {
      await (await import('./mirror/switch-simulation.ts')).runSwitchSimulation(swarm, 'cluster');
      return [];
    },
  },
  owners: {
    description:
      'Restores, snapshots, moved disks and former owners that compete for destinations and a slot',
    weight: 1,
    seeds: [1, 1_000_001, 1_000_003, 594_881_156, 1_813_504_087],
    run: async (swarm) => (await import('./owners/owners-simulation.ts')).runOwnersSimulation(swarm),
  },
} satisfies Record<string, Simulation>;

export type Kind = keyof typeof SIMULATIONS;

export interface Simulation {
  readonly description: string;
  /** Its importance. Twice the weight gets twice the CPU time. See runner/seed-budget.ts. */
  readonly weight: number;
  /**
   * The seeds that CI runs: a few samples, and the seeds of faults that have no unit test. A seed below
   * 1,000,000 enables every fault.
   */
  readonly seeds: readonly (number | Regression)[];
  readonly needsNewProcess?: (seed: number) => Promise<boolean>;
  /** Runs one seed. Returns the violated guarantees, or throws the first one. */
  readonly run: (swarm: Swarm) => Promise<readonly string[]>;
}

interface Regression {
  readonly seed: number;
  /** The choices that were added to the simulation after the seed was recorded. */
  readonly without: readonly string[];
}

function recordedWithout(without: readonly string[], seeds: readonly number[]): Regression[] {
  return seeds.map((seed) => ({ seed, without }));
}

const loadBroker = () => import('@moldau/broker/test-support');
const loadStorage = () => import('@moldau/broker/test-support/storage');

async function runApplications(swarm: Swarm, choose: 'choosePlan' | 'chooseRepeatingPlan') {
  const plan = (await import('./applications/plan.ts'))[choose](swarm.seed);
  const { runSeed } = await import('./applications/run-seed.ts');
  const { history, brokerLog, failure } = await runSeed(swarm, plan);
  const warnings = brokerLog.slice(-10).map((line) => `broker: ${line.slice(0, 300)}`);
  swarm.history.push(JSON.stringify(plan), ...history, ...warnings);
  if (failure !== undefined) throw failure;
  return [];
}
