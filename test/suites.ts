// The table of all suites. See docs/decisions/test-tiers.md.
//
// Invariants:
// - Every suite has a short form, which runs in the wide tier or below.
// - A suite without a step in the gate names the gate's tests that guard its main promise.
// - A nightly run is only a longer or wider run of its suite.
import { caseName, FIXTURE_INDEX } from './robustness/cluster/operations/stored-data/fixture-index.ts';
import type { Suites } from './tiers/tiers.ts';

const JAVA = 'Java 17, Maven';
const SERVICES = 'PostgreSQL, S3';
const CLIENT_ON_CLUSTER =
  '--only consumer/ --only transactions/ --only producer/ --only group/membership --only admin/';
/** See docs/reference/client-kafka-versions.md. */
const CLIENT_ON_OLDEST_KAFKA =
  '--only connection/requests --only producer/producer --only consumer/group-consumer ' +
  '--only transactions/transactions --only admin/topics --only group/membership --only share/';
/** A broker loads these only if they are used. */
const OPTIONAL_SERVICES = [
  'packages/apps/console/',
  ...['cdc', 'project', 'sql', 'streams'].map((name) => `packages/services/${name}/`),
];
const SHORT_CRASH = '--seed 1 --records 10000 --copy-kills 2';
/** Each of these operations also runs in the wide tier as a part of the suite that its comment names. */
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
const STORED_DATA = FIXTURE_INDEX.fixtures
  .flatMap((fixture) => fixture.parts.map((part) => caseName(fixture, part)))
  .join();
const CDC_IN_GATE = 'stream,snapshots,faults';
const CDC_WITH_OWN_PROCESSES =
  'rounds,debezium,recovery,search,replicas,servers,urls,poolers,commands,safety';
/** Together, the two sequences have every operation and kind of worker. `deploy` kills the shop. */
const SHORT_APPLICATION = '--seed 1 --interval 6000';
const APPLICATION_IN_GATE =
  `${SHORT_APPLICATION} --workers built-in --sinks search,hdfs --queries-after restore ` +
  '--operations kill-broker,restore';
const APPLICATION_ON_SEARCH_AND_HDFS =
  `${SHORT_APPLICATION} --rewinds --workers built-in --sinks search,hdfs --queries-after former-owner ` +
  '--operations kill-services,forget-visitor,move-and-back,copy,undelete,' +
  'unreliable-restore,former-owner,hostile-visitor';
const APPLICATION_ON_OTHER_SINKS =
  `${SHORT_APPLICATION} --workers separate --sinks table,archive,files,bucket --queries-after deploy,move ` +
  '--operations deploy,alter-table,recreate-topic,idle,restore-without-wal,move-to-cluster,' +
  'cluster-failover,move,hostile-visitor';
const APPLICATION_ON_ALL_SINKS =
  '--sinks table,archive,files,bucket,search,hdfs,hdfs_files --events 500 --operations ' +
  'kill-worker,kill-services,kill-broker,forget-visitor,deploy,move-and-back,recreate-topic,idle,restore,' +
  'former-owner,copy,undelete,unreliable-restore,restore-without-wal,move-to-cluster,cluster-failover,' +
  'move,hostile-visitor';

export const SUITES: Suites = {
  unit: {
    program: '../tools/test.ts',
    script: 'test',
    description: 'The test files beside the sources. A slow file names its tier in its first line.',
    needs: `above --tier slow: Python 3, Go, ${JAVA}, ${SERVICES}`,
    installs: [
      'release',
      'postgres',
      'postgres-18',
      's3',
      'elasticsearch',
      'opensearch',
      'hdfs',
      'chromium',
      'connect-readers',
      'prometheus',
    ],
    runs: [
      // With CI=true, four files also run on PostgreSQL.
      ['quick', 160, '', ['postgres']],
      ['slow', 400, '--tier slow', []],
      ['ci', 600, '--tier ci'],
      ['wide', 100, 'test/features/archive/iceberg.isolated.test.ts', ['release', 'iceberg', 'hdfs']],
      ['wide', 40, 'test/features/archive/restore.isolated.test.ts', ['release', 'opensearch']],
      ['wide', 80, 'test/features/connect/hadoop.isolated.test.ts', ['release', 'hdfs', 'kerberos']],
      [
        'wide',
        70,
        'test/compatibility/released-projects.isolated.test.ts',
        ['release', 'opensearch', 'hdfs'],
      ],
      ['wide', 10, 'test/features/connect/nginx.test.ts', ['release', 'nginx']],
      ['wide', 10, 'test/features/connect/third-party-readers.test.ts', ['release', 'connect-readers']],
      ['wide', 40, 'test/features/tour.isolated.test.ts', ['release', 'postgres-18']],
      // These two first compile the emulator of Google Cloud Storage.
      [
        'wide',
        200,
        'packages/base/runtime/src/node/buckets/contract.isolated.test.ts',
        ['release', 's3', 'gcs', 'azurite'],
      ],
      [
        'wide',
        240,
        'test/robustness/object-stores.isolated.test.ts',
        ['release', 'postgres', 's3', 'gcs', 'azurite'],
      ],
      ['nightly', 300, '--long', ['postgres']],
      ['nightly', 450, '--long --tier slow', []],
      ['nightly', 450, '--long --tier ci'],
    ],
  },
  check: {
    program: '../tools/check.ts',
    script: 'check',
    description: 'Formatting, lint, types, layers, unused code and generated files',
    runs: [['slow', 100, '']],
  },
  docs: {
    program: '../tools/site/main.ts',
    script: 'docs',
    description: 'The documentation site builds',
    owns: ['site/', 'tools/site/'],
    guardedBy: ['tools/doc-checks.test.ts', 'tools/site/site-files.test.ts'],
    runs: [['wide', 60, '']],
  },
  client: {
    program: 'features/client/main.ts',
    usesRelease: true,
    description: 'The client and the CLI, against Moldau and Apache Kafka, under faults and in long runs',
    needs: `${JAVA}, ${SERVICES}`,
    installs: ['release', 'java-groups', 'kcat', 'clients-node', 'kafka', 'hosted-kafka', 'nestjs'],
    guardedBy: ['test/features/client/group/simulated-groups.test.ts', 'test/features/lifecycle.test.ts'],
    runs: [
      ['wide', 120, '--on moldau --parallel 3'],
      ['wide', 150, '--on isolated --only docs/ --only admin/'],
      ['wide', 60, '--on isolated --except docs/ --except admin/'],
      [
        'wide',
        40,
        '--part faults,soak,long-run --on moldau --seed 1 --rounds 1 --records 500000 --minutes 0.2',
      ],
      ['nightly', 300, '--on kafka'],
      [
        'nightly',
        80,
        `--on cluster --no-bucket ${CLIENT_ON_CLUSTER}`,
        ['release', 'java-groups', 'kcat', 'clients-node', 'postgres'],
      ],
      [
        'nightly',
        45,
        `--kafka-version 2.1.1 ${CLIENT_ON_OLDEST_KAFKA}`,
        ['release', 'kcat', 'clients-node', 'kafka-2.1.1'],
      ],
      ['nightly', 700, '--part faults,soak --on moldau'],
      ['nightly', 2000, '--part long-run'],
      ['nightly', 90, '--part nextjs', ['release', 'nextjs']],
    ],
  },
  interop: {
    program: 'compatibility/interop/main.ts',
    usesRelease: true,
    description: 'Third-party clients against Moldau',
    needs: `${JAVA}, Go, Python 3`,
    installs: [
      'release',
      'kafka',
      'adopt',
      'java-codec',
      'java-records',
      'clients-node',
      'confluent-kafka',
      'franz-go',
      'kcat',
      'kafka-tools-4.3.1',
      'postgres',
      's3',
    ],
    runs: [
      [
        'ci',
        110,
        '--short --seed 1',
        [
          'release',
          'kafka',
          'adopt',
          'java-codec',
          'java-records',
          'clients-node',
          'confluent-kafka',
          'franz-go',
          'kcat',
        ],
      ],
      ['wide', 20, '--short --secured', ['release', 'kafka', 'clients-node', 'confluent-kafka', 'franz-go']],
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
    installs: ['release', 'conformance'],
    unaffectedBy: OPTIONAL_SERVICES,
    runs: [
      ['ci', 60, '--short --jobs 2'],
      ['nightly', 2400, '--jobs 2'],
    ],
  },
  librdkafka: {
    program: 'compatibility/conformance/librdkafka/main.ts',
    description: "librdkafka's own integration tests",
    needs: `${JAVA}, a C++ compiler (see test/compatibility/conformance/librdkafka/README.md)`,
    installs: ['librdkafka'],
    unaffectedBy: OPTIONAL_SERVICES,
    guardedBy: ['interop'],
    runs: [
      // Most of the time compiles the library.
      ['wide', 240, '--tests 0012,0015,0017,0031,0054,0073,0090,0099,0129'],
      ['nightly', 2400, ''],
    ],
  },
  oracle: {
    program: 'compatibility/oracle/main.ts',
    usesRelease: true,
    description: "Compares responses, Kafka's group tools and Java's API on Moldau and Apache Kafka",
    needs: JAVA,
    installs: ['release', 'kafka', 'java-api'],
    unaffectedBy: OPTIONAL_SERVICES,
    guardedBy: ['test/compatibility/oracle/compare-requests.test.ts'],
    runs: [['wide', 170, '']],
  },
  crash: {
    program: 'robustness/crash/main.ts',
    usesRelease: true,
    description: 'Acknowledged data, transactions, groups, Kafka Streams and Kafka Connect survive SIGKILL',
    needs: `${JAVA}, Python 3`,
    installs: ['release', 'java-client', 'confluent-kafka', 'java-connect', 'java-streams', 'kafka'],
    unaffectedBy: OPTIONAL_SERVICES,
    runs: [
      [
        'ci',
        50,
        `${SHORT_CRASH} --only kill,exactly-once --kills 2`,
        ['release', 'java-client', 'confluent-kafka'],
      ],
      ['wide', 50, `${SHORT_CRASH} --only readers,connect`],
      ['wide', 20, `${SHORT_CRASH} --only streams --application join --protocol classic`],
      ['wide', 30, `${SHORT_CRASH} --only streams --application word-count --protocol streams`],
      ['nightly', 2000, ''],
    ],
  },
  simulate: {
    program: 'simulation/main.ts',
    script: 'simulate',
    description: 'All deterministic simulations, with fresh seeds',
    needs: 'for --branches: PostgreSQL',
    runs: [
      ['slow', 130, '--regressions'],
      ['nightly', 1300, '--minutes 20 --branches', ['postgres']],
    ],
  },
  cluster: {
    program: 'robustness/cluster/main.ts',
    usesRelease: true,
    description: 'Cluster mode under broker, database, object storage and network faults',
    needs: `${JAVA}, ${SERVICES}`,
    installs: ['release', 'postgres', 's3', 'cluster-load', 'confluent-kafka'],
    unaffectedBy: OPTIONAL_SERVICES,
    runs: [
      ['ci', 40, '--short --rate 10 --seed 1 --only kill,primary-killed'],
      ['wide', 130, '--short --rate 10 --seed 1'],
      ['nightly', 800, '--minutes 5'],
      ['nightly', 700, '--minutes 5 --no-bucket'],
    ],
  },
  'three-machines': {
    program: 'robustness/cluster/three-machines/main.ts',
    description: 'The recipe with Patroni survives killed brokers, power losses and network partitions',
    needs: `Debian 12, root, ${JAVA}, Python 3`,
    installs: ['release', 'three-machines', 'cluster-load', 'confluent-kafka'],
    owns: ['deploy/three-machines/', 'docs/operations/three-machines.md'],
    unaffectedBy: OPTIONAL_SERVICES,
    guardedBy: ['cluster', 'packages/core/broker/test-support/machines/machines-simulation.test.ts'],
    runs: [
      ['wide', 100, '--kills 1 --machine-faults 1 --clients moldau --seed 1'],
      ['nightly', 2400, '--outage'],
    ],
  },
  operations: {
    program: 'robustness/cluster/operations/main.ts',
    usesRelease: true,
    description: 'Backup, restore, upgrade, failover and operator mistakes in cluster mode',
    needs: `micromamba, Python 3, ${SERVICES}`,
    installs: [
      'release',
      'postgres',
      's3',
      'postgres-18',
      'confluent-kafka',
      'prometheus',
      'pgbouncer',
      'kcat',
      'previous-release',
    ],
    runs: [
      ['ci', 170, `--only ${STORED_DATA}`, ['release', 'postgres', 's3', 'postgres-18', 'kcat']],
      ['wide', 220, `--except ${OPERATIONS_OF_OTHER_SUITES},${STORED_DATA}`],
      ['nightly', 600, ''],
    ],
  },
  procedures: {
    program: 'operations/procedures/main.ts',
    description: 'The commands of the operations guide have their promised effect',
    needs: `Debian, root, ${SERVICES}, ${JAVA}, micromamba`,
    installs: [
      'release',
      'packed-release',
      'host-programs',
      'postgres',
      's3',
      'kafka',
      'prometheus',
      'deploy-tools',
      'kubernetes',
    ],
    guardedBy: [
      'test/operations/procedures/coverage.test.ts',
      'tools/command-lines.test.ts',
      'packages/apps/cli/src/backup/restore.test.ts',
    ],
    runs: [
      ['wide', 220, '--short'],
      ['nightly', 2400, ''],
    ],
  },
  deploy: {
    program: 'operations/deploy/main.ts',
    description: 'The Helm chart on Kubernetes, and the systemd unit',
    needs: `micromamba, ${SERVICES}`,
    installs: ['release', 'deploy-tools', 'kubernetes', 'postgres', 's3'],
    owns: ['deploy/helm/', 'deploy/systemd/'],
    runs: [
      ['ci', 15, '--only values,systemd', ['release', 'deploy-tools']],
      ['wide', 90, '--only readme,local,recovery,cluster'],
    ],
  },
  monitoring: {
    program: 'operations/monitoring/main.ts',
    usesRelease: true,
    description: 'Prometheus scrapes correct metrics, and each fault raises the right alert',
    needs: `${JAVA}, ${SERVICES}, Prometheus`,
    installs: ['release', 'prometheus', 'postgres', 's3', 'postgres-18', 'kafka', 'kcat'],
    owns: ['deploy/prometheus/', 'deploy/grafana/'],
    guardedBy: [
      'test/operations/monitoring/alert-rules.test.ts',
      'test/operations/monitoring/alert-evaluation.test.ts',
      'packages/core/broker/src/monitoring/state-metrics.test.ts',
    ],
    runs: [
      ['wide', 180, '--short'],
      ['nightly', 1200, ''],
    ],
  },
  registry: {
    program: 'features/registry/main.ts',
    usesRelease: true,
    description: 'The schema registry, with third-party clients and while its processes are killed',
    needs: `${JAVA}, Go, Python 3, ${SERVICES}`,
    installs: [
      'release',
      'avro-verdicts',
      'protoc',
      'protobuf-go',
      'registry-python',
      'registry-franz-go',
      'registry-node',
      'registry-validation',
      'java-migration',
      'kafka',
      'postgres',
      's3',
      'kcat',
      'jq',
    ],
    guardedBy: [
      'packages/apps/cli/src/serve/registry.test.ts',
      'test/features/registry/avro/verdicts.test.ts',
      'test/features/registry/protobuf/reference.test.ts',
    ],
    runs: [
      ['wide', 300, '--short'],
      ['nightly', 900, ''],
    ],
  },
  streams: {
    program: 'features/streams/main.ts',
    usesRelease: true,
    description: '@moldau/streams matches Kafka Streams, and is exactly-once while it is killed',
    needs: JAVA,
    installs: ['release', 'java-stream-processing'],
    guardedBy: [
      'packages/services/streams/src/operators/kafka-streams.test.ts',
      'test/simulation/scenarios/streams-failover.test.ts',
    ],
    runs: [
      ['wide', 100, '--seed 1 --cases 60 --kills 2 --only differential,sql,snapshots,moldau,guide'],
      ['nightly', 1100, '', ['release', 'java-stream-processing', 'kafka']],
    ],
  },
  sql: {
    program: 'features/sql/main.ts',
    usesRelease: true,
    description: 'SQL over topics gives the same results as PostgreSQL, and its guides work',
    needs: `micromamba, Python 3, ${JAVA}`,
    installs: ['release', 'postgres-18', 'registry-python'],
    guardedBy: [
      'packages/services/sql/src/tables/topic-table.test.ts',
      'packages/services/sql/src/process/sandbox.isolated.test.ts',
    ],
    runs: [
      ['wide', 160, '--short --seed 1 --only moldau,command-line,hostile'],
      [
        'nightly',
        900,
        '',
        ['release', 'postgres-18', 'registry-python', 'kafka', 'sql-outgrowing', 'flink-sql'],
      ],
    ],
  },
  connect: {
    program: 'features/connect/main.ts',
    usesRelease: true,
    description: 'The worker matches Kafka Connect, and every sink stores each value exactly or rejects it',
    needs: `${JAVA}, Python 3, ${SERVICES}, OpenSearch, HDFS`,
    installs: [
      'release',
      'connect-parity',
      'java-connect',
      'connect-readers',
      'opensearch',
      'hdfs',
      'postgres',
      's3',
    ],
    guardedBy: [
      'application',
      'test/features/connect/parity/parity.test.ts',
      'test/features/connect/rest/rest.test.ts',
    ],
    runs: [
      ['wide', 150, '--seed 1 --cases 50 --random 1 --seconds 0 --inputs-per-sink 1'],
      ['nightly', 1300, ''],
    ],
  },
  application: {
    program: 'robustness/application/main.ts',
    usesRelease: true,
    description: 'A whole application stays exact through kills, restores, moves and failovers',
    needs: 'micromamba, S3, OpenSearch, HDFS',
    installs: ['release', 'postgres-18', 'opensearch', 'hdfs', 's3'],
    runs: [
      ['ci', 80, APPLICATION_IN_GATE, ['release', 'postgres-18', 'opensearch', 'hdfs']],
      ['wide', 150, APPLICATION_ON_SEARCH_AND_HDFS],
      ['wide', 220, APPLICATION_ON_OTHER_SINKS],
      ['nightly', 3000, '--sequences 20'],
      ['nightly', 900, `${APPLICATION_ON_ALL_SINKS} --rewinds`],
    ],
  },
  cdc: {
    program: 'features/cdc/main.ts',
    usesRelease: true,
    description: 'The PostgreSQL source: events, snapshots and faults, and a comparison with Debezium',
    needs: `micromamba, ${JAVA}`,
    installs: ['release', 'postgres-14', 'postgres-17', 'postgres-18', 'opensearch', 'debezium', 'pgbouncer'],
    runs: [
      ['ci', 80, `--short --seed 1 --only ${CDC_IN_GATE}`, ['release', 'postgres-18']],
      ['wide', 190, `--short --seed 1 --only ${CDC_WITH_OWN_PROCESSES}`],
      [
        'wide',
        240,
        `--short --seed 1 --except ${CDC_IN_GATE},${CDC_WITH_OWN_PROCESSES}`,
        ['release', 'postgres-18'],
      ],
      [
        'nightly',
        4500,
        '',
        [
          'release',
          'postgres-14',
          'postgres-15',
          'postgres-16',
          'postgres-17',
          'postgres-18',
          'opensearch',
          'debezium',
          'pgbouncer',
        ],
      ],
      ['nightly', 120, '--postgres 14 --only stream,snapshots,ddl,safety,outbox'],
    ],
  },
  console: {
    program: 'features/console/main.ts',
    usesRelease: true,
    description: 'Walks every view and action of the web console in a browser',
    needs: `Chromium, ${SERVICES}; for --on kafka: ${JAVA}`,
    installs: ['release', 'chromium', 'postgres'],
    owns: ['packages/apps/console/web/'],
    guardedBy: [
      'packages/apps/cli/src/serve/console.test.ts',
      'packages/apps/console/src/api/records/record-endpoints.test.ts',
    ],
    runs: [
      ['wide', 220, '--short'],
      ['wide', 30, '--on cluster --no-bucket --only cluster,shared-session'],
      [
        'nightly',
        900,
        '--on local --on cluster --on kafka',
        ['release', 'chromium', 'postgres', 's3', 'kafka'],
      ],
    ],
  },
  mirror: {
    program: 'features/mirror/main.ts',
    usesRelease: true,
    description: 'Mirrors Apache Kafka under faults, and moves running clients to the promoted copy',
    needs: `${JAVA}, Go, Python 3; for --on cluster: ${SERVICES}`,
    installs: [
      'release',
      'kafka',
      'kafka-2.8.2',
      'java-mirror',
      'clients-node',
      'confluent-kafka',
      'mirror-franz-go',
      'postgres',
      's3',
    ],
    guardedBy: [
      'test/simulation/scenarios/mirror-move.test.ts',
      'test/simulation/scenarios/mirror-switch.test.ts',
    ],
    runs: [
      [
        'wide',
        160,
        '--brokers 2 --rounds 1 --only cut-over,move,secured,schedules,schemas,truncation,compaction',
      ],
      ['nightly', 900, ''],
      ['nightly', 300, '--on cluster --only cut-over,truncation,compaction'],
    ],
  },
  release: {
    program: 'operations/release/main.ts',
    description:
      'The release archive, the npm packages (on each supported Node.js), the checksums and the SBOM',
    needs: 'git, tar, shasum, openssl',
    installs: ['packed-release', 'release-tools'],
    owns: ['tools/release/', 'tools/install/', 'tools/build-packages.ts'],
    guardedBy: ['tools/bundle-package.test.ts', 'tools/install/root-package.test.ts', 'application'],
    runs: [
      ['wide', 480, '--short'],
      ['nightly', 900, ''],
    ],
  },
  image: {
    program: 'operations/image/main.ts',
    description: 'Builds the container image and runs it, also with Docker Compose and Testcontainers',
    needs: 'Docker, or else Debian, root and micromamba (see test/operations/image/README.md)',
    installs: ['release', 'containers'],
    owns: ['deploy/docker/', 'deploy/compose/'],
    guardedBy: ['packages/apps/cli/src/container/container-mode.test.ts', 'tools/release/oci.test.ts'],
    runs: [['wide', 60, '']],
  },
  mutants: {
    program: 'mutation/main.ts',
    description: 'Measures how many random mutants of storage, the scheduler and the mirror the tests kill',
    needs: 'Linux, git, and PostgreSQL for the cluster engine',
    installs: ['stryker', 'postgres'],
    guardedBy: ['tools/coverage/baseline.test.ts'],
    runs: [
      ['wide', 20, '--only wal --count 6 --seconds 2 --seed 1'],
      ['nightly', 1200, ''],
    ],
  },
  bench: {
    program: '../bench/smoke.ts',
    usesRelease: true,
    description: 'Each benchmark runs to its end with a tiny load',
    needs: `${JAVA}, Go, a C compiler, micromamba, Debian, root`,
    installs: [
      'release',
      'postgres',
      's3',
      'postgres-18',
      'kcat',
      'redis-server',
      'debezium',
      'bench-kafka',
      'bench-librdkafka',
      'bench-franz-go',
      'bench-nats',
      'bench-clients',
      'bench-debezium',
      'bench-queues',
    ],
    owns: ['bench/'],
    guardedBy: ['bench/measurement.test.ts', 'bench/load/output.test.ts'],
    runs: [['wide', 250, '']],
  },
  fuzz: {
    program: 'robustness/fuzz/main.ts',
    description: 'Sends malformed requests to a running broker',
    installs: ['clients-node'],
    unaffectedBy: OPTIONAL_SERVICES,
    runs: [
      ['ci', 15, '--seed 1 --rounds 10'],
      ['nightly', 310, '--rounds 300'],
    ],
  },
  hostile: {
    program: 'robustness/hostile/main.ts',
    description: 'Expensive but valid requests must not stall other clients',
    guardedBy: ['fuzz', 'packages/core/broker/src/network/large-request-limiter.test.ts'],
    runs: [
      ['wide', 100, '--short'],
      ['nightly', 1000, '--minutes 15'],
    ],
  },
};
