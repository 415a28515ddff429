// The table of all suites. See docs/decisions/test-tiers.md.
//
// Invariants:
// - Every suite has a short form, which runs before each merge.
// - A nightly run is only a longer or wider run of its suite.
import type { SuiteEntry } from './tiers/tiers.ts';

const JAVA = 'Java 17, Maven';
const SERVICES = 'PostgreSQL, S3';
const CLIENT_ON_CLUSTER =
  '--only consumer/ --only transactions/ --only producer/ --only group/membership --only admin/';
/** See docs/reference/client-kafka-versions.md. */
const CLIENT_ON_OLDEST_KAFKA =
  '--only connection/requests --only producer/producer --only consumer/group-consumer ' +
  '--only transactions/transactions --only admin/topics --only group/membership --only share/';
const CRASH_IN_CI = '--seed 1 --records 10000 --copy-kills 2';
/** Each of these operations also runs in CI as a part of the suite that its comment names. */
const OPERATIONS_OF_OTHER_SUITES = [
  'collector-rolling-restart', // deploy
  'diagnostics', // procedures
  'health-during-outages', // monitoring
  'repair-partition', // procedures
  'rotate-ca', // procedures
  'rotate-postgres-password', // procedures
  'rotate-s3-key', // procedures
  'secure-restore', // procedures
  'upgrade-cluster', // procedures
  'upgrade-single-process', // procedures
].join();
const CDC_WITH_OWN_PROCESSES = 'faults,debezium,recovery,search,replicas,servers,urls,commands,safety';
/** Together, the two sequences have every operation and kind of worker. `deploy` kills the shop. */
const APPLICATION_IN_CI = '--seed 1 --interval 6000';
const APPLICATION_ON_SEARCH_AND_HDFS =
  `${APPLICATION_IN_CI} --rewinds --workers built-in --sinks search,hdfs --queries-after former-owner ` +
  '--operations kill-services,forget-visitor,move-and-back,copy,undelete,' +
  'unreliable-restore,former-owner,hostile-visitor';
const APPLICATION_ON_OTHER_SINKS =
  `${APPLICATION_IN_CI} --workers separate --sinks table,archive,files,bucket --queries-after deploy,move ` +
  '--operations deploy,alter-table,recreate-topic,idle,restore-without-wal,move-to-cluster,' +
  'cluster-failover,move,hostile-visitor';
const APPLICATION_ON_ALL_SINKS =
  '--sinks table,archive,files,bucket,search,hdfs,hdfs_files --events 500 --operations ' +
  'kill-worker,kill-services,kill-broker,forget-visitor,deploy,move-and-back,recreate-topic,idle,restore,' +
  'former-owner,copy,undelete,unreliable-restore,restore-without-wal,move-to-cluster,cluster-failover,' +
  'move,hostile-visitor';

export const SUITES: Readonly<Record<string, SuiteEntry>> = {
  unit: {
    program: '../tools/test.ts',
    script: 'test',
    description: 'The test files beside the sources. A slow file names its tier in its first line.',
    needs: `for --tier ci: Python 3, Go, ${JAVA}, ${SERVICES}`,
    runs: [
      ['quick', 650, ''],
      ['ci', 1800, '--tier ci'],
      ['nightly', 300, '--long'],
      ['nightly', 900, '--long --tier ci'],
    ],
  },
  check: {
    program: '../tools/check.ts',
    script: 'check',
    description: 'Formatting, lint, types, layers, unused code and generated files',
    runs: [['ci', 110, '']],
  },
  docs: {
    program: '../tools/site/main.ts',
    script: 'docs',
    description: 'The documentation site builds',
    runs: [['ci', 120, '']],
  },
  client: {
    program: 'features/client/main.ts',
    usesRelease: true,
    description: 'The client and the CLI, against Moldau and Apache Kafka, under faults and in long runs',
    needs: `${JAVA}, ${SERVICES}`,
    runs: [
      ['ci', 250, '--on moldau --parallel 3'],
      ['ci', 300, '--on isolated --only docs/ --only admin/'],
      ['ci', 130, '--on isolated --except docs/ --except admin/'],
      [
        'ci',
        90,
        '--part faults,soak,long-run --on moldau --seed 1 --rounds 1 --records 500000 --minutes 0.2',
      ],
      ['nightly', 300, '--on kafka'],
      ['nightly', 80, `--on cluster --no-bucket ${CLIENT_ON_CLUSTER}`],
      ['nightly', 45, `--kafka-version 2.1.1 ${CLIENT_ON_OLDEST_KAFKA}`],
      ['nightly', 700, '--part faults,soak --on moldau'],
      ['nightly', 2000, '--part long-run'],
      ['nightly', 90, '--part nextjs'],
    ],
  },
  interop: {
    program: 'compatibility/interop/main.ts',
    usesRelease: true,
    description: 'Third-party clients against Moldau',
    needs: `${JAVA}, Go, Python 3`,
    runs: [
      ['ci', 150, '--short --seed 1'],
      ['ci', 40, '--short --secured'],
      ['nightly', 380, ''],
      ['nightly', 400, '--on cluster'],
      ['nightly', 70, '--secured'],
    ],
  },
  conformance: {
    program: 'compatibility/conformance/main.ts',
    usesRelease: true,
    description: "Apache Kafka's own integration tests, unchanged",
    needs: JAVA,
    runs: [
      ['ci', 130, '--short --jobs 2'],
      ['nightly', 2400, '--jobs 2'],
    ],
  },
  librdkafka: {
    program: 'compatibility/conformance/librdkafka/main.ts',
    description: "librdkafka's own integration tests",
    needs: `${JAVA}, a C++ compiler (see test/compatibility/conformance/librdkafka/README.md)`,
    runs: [
      // It takes 40 s, but mostly waits. As the last step, it would leave both cores idle.
      ['ci', 140, '--tests 0012,0015,0017,0031,0054,0073,0090,0099,0129'],
      ['nightly', 2400, ''],
    ],
  },
  oracle: {
    program: 'compatibility/oracle/main.ts',
    usesRelease: true,
    description: "Compares responses, Kafka's group tools and Java's API on Moldau and Apache Kafka",
    needs: JAVA,
    runs: [['ci', 340, '']],
  },
  crash: {
    program: 'robustness/crash/main.ts',
    usesRelease: true,
    description: 'Acknowledged data, transactions, groups, Kafka Streams and Kafka Connect survive SIGKILL',
    needs: `${JAVA}, Python 3`,
    runs: [
      ['ci', 200, `${CRASH_IN_CI} --only kill,exactly-once,readers,connect --kills 2`],
      ['ci', 50, `${CRASH_IN_CI} --only streams --application join --protocol classic`],
      ['ci', 60, `${CRASH_IN_CI} --only streams --application word-count --protocol streams`],
      ['nightly', 2000, ''],
    ],
  },
  simulate: {
    program: 'simulation/main.ts',
    script: 'simulate',
    description: 'All deterministic simulations, with fresh seeds',
    needs: 'for --branches: PostgreSQL',
    runs: [
      ['ci', 250, '--regressions'],
      ['nightly', 1300, '--minutes 20 --branches'],
    ],
  },
  cluster: {
    program: 'robustness/cluster/main.ts',
    usesRelease: true,
    description: 'Cluster mode under broker, database, object storage and network faults',
    needs: `${JAVA}, ${SERVICES}`,
    runs: [
      ['ci', 260, '--short --rate 10 --seed 1'],
      ['nightly', 800, '--minutes 5'],
      ['nightly', 700, '--minutes 5 --no-bucket'],
    ],
  },
  'three-machines': {
    program: 'robustness/cluster/three-machines/main.ts',
    isolatesProduct: true,
    description: 'The recipe with Patroni survives killed brokers, power losses and network partitions',
    needs: `Debian 12, root, ${JAVA}, Python 3`,
    runs: [
      ['ci', 200, '--kills 1 --machine-faults 1 --clients moldau --seed 1'],
      ['nightly', 2400, '--outage'],
    ],
  },
  operations: {
    program: 'robustness/cluster/operations/main.ts',
    usesRelease: true,
    description: 'Backup, restore, upgrade, failover and operator mistakes in cluster mode',
    needs: `micromamba, Python 3, ${SERVICES}`,
    runs: [
      ['ci', 480, `--except ${OPERATIONS_OF_OTHER_SUITES}`],
      ['nightly', 600, ''],
    ],
  },
  procedures: {
    program: 'operations/procedures/main.ts',
    isolatesProduct: true,
    description: 'The commands of the operations guide have their promised effect',
    needs: `Debian, root, ${SERVICES}, ${JAVA}, micromamba`,
    runs: [
      ['ci', 450, '--short'],
      ['nightly', 2400, ''],
    ],
  },
  deploy: {
    program: 'operations/deploy/main.ts',
    isolatesProduct: true,
    description: 'The Helm chart on Kubernetes, and the systemd unit',
    needs: `micromamba, ${SERVICES}`,
    runs: [['ci', 180, '']],
  },
  monitoring: {
    program: 'operations/monitoring/main.ts',
    usesRelease: true,
    description: 'Prometheus scrapes correct metrics, and each fault raises the right alert',
    needs: `${JAVA}, ${SERVICES}, Prometheus`,
    runs: [
      ['ci', 350, '--short'],
      ['nightly', 1200, ''],
    ],
  },
  registry: {
    program: 'features/registry/main.ts',
    usesRelease: true,
    description: 'The schema registry, with third-party clients and while its processes are killed',
    needs: `${JAVA}, Go, Python 3, ${SERVICES}`,
    runs: [
      ['ci', 600, '--short'],
      ['nightly', 900, ''],
    ],
  },
  streams: {
    program: 'features/streams/main.ts',
    usesRelease: true,
    description: '@moldau/streams matches Kafka Streams, and is exactly-once while it is killed',
    needs: JAVA,
    runs: [
      ['ci', 210, '--seed 1 --cases 60 --kills 2 --only differential,sql,snapshots,moldau,guide'],
      ['nightly', 1100, ''],
    ],
  },
  sql: {
    program: 'features/sql/main.ts',
    usesRelease: true,
    description: 'SQL over topics gives the same results as PostgreSQL, and its guides work',
    needs: `micromamba, Python 3, ${JAVA}`,
    runs: [
      ['ci', 330, '--short --seed 1 --only moldau,command-line,hostile'],
      ['nightly', 900, ''],
    ],
  },
  connect: {
    program: 'features/connect/main.ts',
    usesRelease: true,
    description: 'The worker matches Kafka Connect, and every sink stores each value exactly or rejects it',
    needs: `${JAVA}, Python 3, ${SERVICES}, OpenSearch, HDFS`,
    runs: [
      ['ci', 300, '--seed 1 --cases 50 --random 1 --seconds 0 --inputs-per-sink 1'],
      ['nightly', 1300, ''],
    ],
  },
  application: {
    program: 'robustness/application/main.ts',
    usesRelease: true,
    description: 'A whole application stays exact through kills, restores, moves and failovers',
    needs: 'micromamba, S3, OpenSearch, HDFS',
    runs: [
      ['ci', 300, APPLICATION_ON_SEARCH_AND_HDFS],
      ['ci', 450, APPLICATION_ON_OTHER_SINKS],
      ['nightly', 3000, '--sequences 20'],
      ['nightly', 900, `${APPLICATION_ON_ALL_SINKS} --rewinds`],
    ],
  },
  cdc: {
    program: 'features/cdc/main.ts',
    usesRelease: true,
    description: 'The PostgreSQL source: events, snapshots and faults, and a comparison with Debezium',
    needs: `micromamba, ${JAVA}`,
    runs: [
      ['ci', 300, `--short --seed 1 --only ${CDC_WITH_OWN_PROCESSES}`],
      ['ci', 600, `--short --seed 1 --except ${CDC_WITH_OWN_PROCESSES}`],
      ['nightly', 2400, ''],
      ['nightly', 120, '--postgres 14 --only stream,snapshots,ddl,safety,outbox'],
    ],
  },
  console: {
    program: 'features/console/main.ts',
    usesRelease: true,
    description: 'Walks every view and action of the web console in a browser',
    needs: `Chromium, ${SERVICES}; for --on kafka: ${JAVA}`,
    runs: [
      ['ci', 450, '--short'],
      ['ci', 60, '--on cluster --no-bucket --only cluster,shared-session'],
      ['nightly', 900, '--on local --on cluster --on kafka'],
    ],
  },
  mirror: {
    program: 'features/mirror/main.ts',
    usesRelease: true,
    description: 'Mirrors Apache Kafka under faults, and moves running clients to the promoted copy',
    needs: `${JAVA}, Go, Python 3; for --on cluster: ${SERVICES}`,
    runs: [
      [
        'ci',
        330,
        '--brokers 2 --rounds 1 --only cut-over,move,secured,schedules,schemas,truncation,compaction',
      ],
      ['nightly', 900, ''],
      ['nightly', 300, '--on cluster --only cut-over,truncation,compaction'],
    ],
  },
  release: {
    program: 'operations/release/main.ts',
    isolatesProduct: true,
    description:
      'The release archive, the npm packages (on each supported Node.js), the checksums and the SBOM',
    needs: 'tar, shasum, openssl',
    runs: [
      ['ci', 330, '--short'],
      ['nightly', 900, ''],
    ],
  },
  image: {
    program: 'operations/image/main.ts',
    isolatesProduct: true,
    description: 'Builds the container image and runs it, also with Docker Compose and Testcontainers',
    needs: 'Docker, or else Debian, root and micromamba (see test/operations/image/README.md)',
    runs: [['ci', 110, '']],
  },
  mutants: {
    program: 'mutation/main.ts',
    description: 'Measures how many random mutants of storage, the scheduler and the mirror the tests kill',
    needs: 'Linux, git, and PostgreSQL for the cluster engine',
    runs: [
      ['ci', 50, '--only wal --count 6 --seconds 2 --seed 1'],
      ['nightly', 1200, ''],
    ],
  },
  bench: {
    program: '../bench/smoke.ts',
    usesRelease: true,
    description: 'Each benchmark runs to its end with a tiny load',
    needs: `${JAVA}, Go, a C compiler, micromamba, Debian, root`,
    runs: [['ci', 500, '']],
  },
  fuzz: {
    program: 'robustness/fuzz/main.ts',
    description: 'Sends malformed requests to a running broker',
    runs: [
      ['ci', 25, '--seed 1 --rounds 10'],
      ['nightly', 310, '--rounds 300'],
    ],
  },
  hostile: {
    program: 'robustness/hostile/main.ts',
    description: 'Expensive but valid requests must not stall other clients',
    runs: [
      ['ci', 200, '--short'],
      ['nightly', 1000, '--minutes 15'],
    ],
  },
};
