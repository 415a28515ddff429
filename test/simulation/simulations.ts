// The table of all simulations. Each loads its code on first use, because only worker processes run it. See
// docs/internals/simulation.md.
import type { Swarm } from '@moldau/broker/test-support/swarm';

export const SIMULATIONS = {
  disk: {
    description: 'The local log store under power failures, failed calls, a full disk and bit flips',
    weight: 9,
    regressions: recordedWithout(
      ['small-limits'],
      [
        564, 1728, 5134, 9500, 10_229, 10_372, 10_433, 19_842, 1_853_284_334, 3_330_637_509, 3_334_135_869,
        2_548_650_008, 3_746_351_268, 4_142_892_877, 1_500_051_669, 188_290_960, 247_882_184, 3_252_559_962,
        3_253_784_994, 3_244_122_759, 556_751_469, 1_505_449_169,
        // These fail without the fixes 21218949, 24dbc576, e75b17cd and b9bf9cd3.
        3_167_719_525, 1_567_103_604, 1_874_831_773, 383_595_050,
      ],
    ),
    short: [3_167_719_525, 1_567_103_604, 1_874_831_773, 383_595_050],
    run: async (swarm) => {
      await (await import('./disk/disk-simulation.ts')).runDiskSimulation(swarm);
      return [];
    },
  },
  restarts: {
    description: 'The local log store, with many short lives that each end in the middle of some work',
    weight: 2,
    regressions: recordedWithout(['small-limits'], [1_000_001, 1_696_332_624]),
    run: async (swarm) => {
      await (await import('./disk/restart-simulation.ts')).runRestartSimulation(swarm);
      return [];
    },
  },
  stalls: {
    description: 'The local log store, with work that queues behind a stalled disk call',
    weight: 2,
    regressions: recordedWithout(
      ['small-limits'],
      [2_573_251_678, 4_265_060_107, 1_685_565_559, 2_956_650_908],
    ),
    run: async (swarm) => {
      await (await import('./disk/stall-simulation.ts')).runStallSimulation(swarm);
      return [];
    },
  },
  compaction: {
    description: 'Reads of a local log during compaction and retention, with failed calls and crashes',
    weight: 2,
    regressions: recordedWithout(
      ['small-limits'],
      [
        1_000_008, 1_000_056, 1_000_066, 1_000_170, 1_000_452, 1_000_489, 2_857_782_128, 713_507_712,
        2_260_269_977, 3_337_748_691,
      ],
    ),
    short: [1_000_008, 2_857_782_128, 713_507_712],
    run: async (swarm) => {
      await (await loadStorage()).runCompactionSimulation(swarm);
      return [];
    },
  },
  cluster: {
    description: 'Idempotent producers and a consumer group on the local engine',
    weight: 1,
    regressions: recordedWithout(
      ['small-limits'],
      [1_000_001, 1_000_002, 3_053_809_038, 3_375_298_061, 4_090_843_824, 2_901_739_142, 1_523_769_153],
    ),
    short: [1_000_001, 3_053_809_038],
    run: async (swarm) => (await (await loadBroker()).runClusterSimulation(swarm)).violations,
  },
  transactions: {
    description: 'Transactional copiers and their zombies on the local engine',
    weight: 1,
    regressions: recordedWithout(['small-limits'], [7, 3_595_455_314, 1_950_178_266, 799_556_063]),
    run: async (swarm) => (await (await loadBroker()).runTransactionSimulation(swarm)).violations,
  },
  shares: {
    description: 'A share group on the local engine',
    weight: 0.5,
    regressions: recordedWithout(['small-limits'], [1_000_001, 1_000_002, 3_147_257_057]),
    run: async (swarm) => (await (await loadBroker()).runShareSimulation(swarm)).violations,
  },
  backups: {
    description: 'Transfers between accounts with a continuous backup, and a restore of each of its points',
    weight: 0.5,
    regressions: recordedWithout([], [1_000_001]),
    run: async (swarm) => {
      await (await loadBroker()).runBackupSimulation(swarm);
      return [];
    },
  },
  machines: {
    description: 'The workload of `cluster` on three machines with the cluster engine',
    weight: 1,
    regressions: recordedWithout(
      ['small-limits', 'engine-options'],
      [
        900_019, 1_000_001, 600_957_412, 3_980_722_546, 309_766_153, 1_731_218_110, 4_076_364_230,
        3_142_340_570,
      ],
    ),
    sample: 1_000_001,
    short: [900_019, 1_000_001],
    run: async (swarm) => (await (await loadBroker()).runMachinesSimulation(swarm)).violations,
  },
  'machines-transactions': {
    description: 'The workload of `transactions` on three machines with the cluster engine',
    weight: 1,
    regressions: recordedWithout(
      ['small-limits', 'engine-options'],
      [1_000_001, 2_815_374_517, 2_789_681_683],
    ),
    short: [1_000_001],
    run: async (swarm) => (await (await loadBroker()).runMachinesTransactions(swarm)).violations,
  },
  sequencer: {
    description: 'The cluster log store with deposed leaders, wrong clocks and corrupt responses',
    weight: 0.5,
    regressions: recordedWithout(['small-limits', 'engine-options'], [1_000_001]),
    sample: 1_000_001,
    run: async (swarm) => (await (await loadStorage()).simulateLeaderChanges({ swarm })).problems,
  },
  'read-ahead': {
    description: 'Reads from object storage during merges, compaction and retention',
    weight: 0.5,
    regressions: recordedWithout(['small-limits', 'engine-options', 'waits'], [1_000_001, 649_144_399]),
    sample: 1_000_001,
    run: async (swarm) => {
      await (await loadStorage()).simulateReads(swarm);
      return [];
    },
  },
  'database-copies': {
    description: 'A cluster whose database is copied, restored and failed over',
    weight: 0.5,
    regressions: recordedWithout(['small-limits', 'engine-options', 'clock-jumps'], [128, 1_309_992_514]),
    run: async (swarm) => (await (await loadStorage()).simulateCopies({ swarm })).problems,
  },
  applications: {
    description: 'Clients, the registry and connectors for months, with default configs',
    weight: 3,
    regressions: recordedWithout(
      ['small-limits'],
      [
        316_669_197, 493_399_171, 1_234_658_896, 1_278_957_537, 1_883_648_769, 2_216_776_211, 2_219_318_051,
        2_443_810_750, 2_726_907_807, 3_095_591_021, 3_483_076_337, 3_894_538_306, 1_011_143_247,
        // These seeds have the roles and formats that the others lack.
        1_067_275_498, 1_067_275_500, 1_067_275_506,
      ],
    ),
    short: [316_669_197, 1_011_143_247, 2_443_810_750, 1_067_275_500],
    // A snapshot of a used heap would be too large: Node.js keeps the abort listeners of killed applications,
    // and with them earlier simulations.
    needsNewProcess: async (seed) => (await import('./applications/plan.ts')).choosePlan(seed).checksHeap,
    run: (swarm) => runApplications(swarm, 'choosePlan'),
  },
  'repeated-events': {
    description: 'The system of `applications`, with one event that repeats while the readers are busy',
    weight: 1,
    regressions: recordedWithout(['small-limits'], [1_000_001]),
    run: (swarm) => runApplications(swarm, 'chooseRepeatingPlan'),
  },
  jobs: {
    description: 'Scheduled delivery and share workers for months, with crashes, races and clock jumps',
    weight: 2,
    regressions: recordedWithout(
      [
        'small-limits',
        'linger',
        'rival-bytes',
        'standalone-rival',
        'concurrency',
        'timeout',
        'max-wait',
        'max-records',
        'max-bytes',
        'strict-limit',
        'acknowledge-linger',
        'drain-timeout',
        'on-failure',
      ],
      [1_000_001, 1_000_026],
    ),
    sample: 3_000_002,
    short: [3_000_002],
    run: async (swarm) => {
      await (await import('./jobs/job-simulation.ts')).runJobSimulation(swarm);
      return [];
    },
  },
  queues: {
    description: 'A job queue with every option, during deployments, resets, restarts and crashes',
    weight: 2,
    regressions: [],
    sample: 1_000_001,
    run: async (swarm) => {
      await (await import('./jobs/queue-simulation.ts')).runQueueSimulation(swarm);
      return [];
    },
  },
  streams: {
    description: 'A stream processing application for weeks, with crashes, zombies and lost state',
    weight: 2,
    regressions: recordedWithout(
      [
        'small-limits',
        'failing-calls',
        'commit-interval',
        'session-timeout',
        'compression',
        'max-record-bytes',
        'max-timestamp-lead',
        'one-replica',
        'concurrency',
        'call-timeout',
        'from',
        'on-failure',
      ],
      [
        // An input whose broker does not respond must hold back the other input of a join.
        395_642_423,
        // An empty Fetch response that a network partition has delayed must not end that wait.
        1_112_651_735,
      ],
    ),
    sample: 3_000_008,
    short: [1_112_651_735],
    run: async (swarm) => {
      await (await import('./streams/streams-simulation.ts')).runStreamsSimulation(swarm);
      return [];
    },
  },
  'streams-sql': {
    description: 'Generated stream topologies with crashes and rebalances, compared with SQL',
    weight: 1,
    regressions: [],
    sample: 1,
    async run(swarm) {
      await (await import('./streams/sql-simulation.ts')).runSqlSimulation(swarm);
      return [];
    },
  },
  'postgres-source': {
    description: 'The PostgreSQL source on a model of the database, with writers, migrations and crashes',
    weight: 0.5,
    // A transaction that the source cannot send within 30 s is split.
    regressions: recordedWithout([], [2_289_021_493]),
    sample: 1_000_001,
    run: async (swarm) => {
      await (await import('@moldau/cdc/test-support/source-simulation')).runSourceSimulation(swarm);
      return [];
    },
  },
  mirror: {
    description: 'Two clusters that mirror each other in turn, with promotions, failovers and faults',
    weight: 2,
    // Each cluster sets its own delete horizon in a batch.
    regressions: recordedWithout(
      [
        'small-limits',
        'standby',
        'schemas',
        'topic-patterns',
        'excluded-topics',
        'quiet-period',
        'promotion-timeout',
        'acls',
      ],
      [2_000_026],
    ),
    sample: 3_000_002,
    short: [3_000_002],
    run: async (swarm) => {
      await (await import('./mirror/mirror-simulation.ts')).runMirrorSimulation(swarm);
      return [];
    },
  },
  switch: {
    description:
      'A primary and its standby that switch and fail back under faults, while an application runs',
    weight: 1,
    regressions: recordedWithout([], [1, 2]),
    short: [2],
    run: async (swarm) => {
      await (await import('./mirror/switch-simulation.ts')).runSwitchSimulation(swarm);
      return [];
    },
  },
  failover: {
    description: 'Transfers, schedules and an exactly-once consumer, whose standbys fail over after faults',
    weight: 1,
    regressions: recordedWithout([], [1]),
    run: async (swarm) => {
      await (await import('./mirror/failover-simulation.ts')).runFailoverSimulation(swarm);
      return [];
    },
  },
} satisfies Record<string, Simulation>;

export type Kind = keyof typeof SIMULATIONS;

export interface Simulation {
  readonly description: string;
  /** Its portion of the time, relative to the other simulations. */
  readonly weight: number;
  /** The seeds that once failed, except those that a unit test runs, and a few others. */
  readonly regressions: readonly Regression[];
  /** A seed that runs with the regressions, but with all choices. */
  readonly sample?: number;
  /** The regressions and the sample that run with `--short`, as in the ci tier. Default: all of them. */
  readonly short?: readonly number[];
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
