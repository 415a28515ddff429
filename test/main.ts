// `npm run suite` lists the integration suites. `npm run suite -- NAME [FLAG...]` runs one of them.

interface Suite {
  /** Path of the suite's program, relative to this directory. */
  readonly program: string;
  readonly description: string;
  /** What the suite needs in addition to Node.js. */
  readonly needs?: string;
  /** Flags for a run of a few minutes at most. Empty if the full run is that short. */
  readonly short: string;
}

const JAVA = 'Java 17, Maven';
const SERVICES = 'PostgreSQL, S3';

const SUITES: Readonly<Record<string, Suite>> = {
  client: {
    program: 'client/main.ts',
    description: 'The client and the CLI, against Moldau and Apache Kafka',
    needs: `${JAVA}, ${SERVICES}`,
    short: '--on moldau',
  },
  'client-faults': {
    program: 'client/faults/main.ts',
    description: 'The client while connections break and brokers restart',
    short: '--seconds 30',
  },
  'client-long-run': {
    program: 'client/long-run/main.ts',
    description: 'Each kind of consumer for 30 minutes with default configs, on Moldau and Apache Kafka',
    needs: JAVA,
    short: '--minutes 1 --on moldau',
  },
  interop: {
    program: 'interop/main.ts',
    description: 'Third-party clients against Moldau',
    needs: `${JAVA}, Go, Python 3`,
    short: '--client kafkajs',
  },
  conformance: {
    program: 'conformance/main.ts',
    description: "Apache Kafka's own integration tests, unchanged",
    needs: JAVA,
    short: '--short --jobs 2',
  },
  librdkafka: {
    program: 'conformance/librdkafka/main.ts',
    description: "librdkafka's own integration tests",
    needs: `${JAVA}, a C++ compiler (see test/conformance/librdkafka/README.md)`,
    short: '--tests 0012,0103',
  },
  oracle: {
    program: 'oracle/main.ts',
    description: "Sends the same requests to Moldau and Apache Kafka and compares the responses' fields",
    needs: 'a running Moldau and a running Kafka (KAFKA_VERSION=4.4.0 test/services/kafka.sh start)',
    short: '--moldau 127.0.0.1:9092 --kafka 127.0.0.1:19092',
  },
  'java-api': {
    program: 'oracle/java-api/main.ts',
    description: "Compares every method of Java's Admin and consumers on Moldau and Apache Kafka",
    needs: JAVA,
    short: '',
  },
  crash: {
    program: 'crash/main.ts',
    description: 'Acknowledged data survives simulated power loss and SIGKILL',
    needs: `${JAVA}, Python 3`,
    short: '--seeds 200 --worlds 10 --kills 10 --records 20000 --copy-kills 3',
  },
  applications: {
    program: 'simulation/applications/main.ts',
    description: 'Whole applications keep working for months of simulated time, with default configs',
    short: '--seeds 100',
  },
  cluster: {
    program: 'cluster/main.ts',
    description: 'Cluster mode under broker, database, object storage and network faults',
    needs: `${JAVA}, ${SERVICES}`,
    short: '--short --rate 20',
  },
  operations: {
    program: 'cluster/operations/main.ts',
    description: 'Backup, restore, upgrade, failover and operator mistakes in cluster mode',
    needs: SERVICES,
    short: '--short',
  },
  procedures: {
    program: 'procedures/main.ts',
    description: 'The commands of the operations guide have their promised effect',
    needs: `Debian, root, ${SERVICES}; for the full form: ${JAVA}, micromamba`,
    short: '--short',
  },
  deploy: {
    program: 'deploy/main.ts',
    description: 'The Helm chart on a real Kubernetes control plane, and the systemd unit',
    needs: `micromamba, ${SERVICES}`,
    short: '',
  },
  monitoring: {
    program: 'monitoring/main.ts',
    description: 'Prometheus scrapes correct metrics, and each fault raises the right alert',
    needs: `${JAVA}, ${SERVICES}, Prometheus`,
    short: '--short',
  },
  registry: {
    program: 'registry/main.ts',
    description: 'The schema registry, with third-party clients and while its processes are killed',
    needs: `${JAVA}, Go, Python 3, ${SERVICES}`,
    short: '--short',
  },
  streams: {
    program: 'streams/main.ts',
    description: 'Kafka Streams is exactly-once while the broker is killed',
    needs: JAVA,
    short: '--records 6000 --kills 2',
  },
  connect: {
    program: 'connect/main.ts',
    description: 'Kafka Connect is exactly-once while the broker and the worker are killed',
    needs: JAVA,
    short: '--lines 3000',
  },
  'connect-rest': {
    program: 'connect/rest/main.ts',
    description: "Compares the connector worker's REST API with Kafka Connect's",
    needs: JAVA,
    short: '',
  },
  'connect-parity': {
    program: 'connect/parity/main.ts',
    description: "Compares the converters and transforms with Kafka Connect's",
    needs: JAVA,
    short: '--seed 1',
  },
  'connect-fuzz': {
    program: 'connect/fuzz/main.ts',
    description: 'Sends fuzzed records into every sink',
    needs: `Python 3, ${SERVICES}, OpenSearch, HDFS`,
    short: '--seconds 5 --sinks json,csv,parquet,avro,lines,webhook',
  },
  fidelity: {
    program: 'connect-fidelity/main.ts',
    description: 'Sends every data type through every converter into every sink',
    needs: 'Python 3, PostgreSQL, OpenSearch',
    short: '--random 3',
  },
  pipeline: {
    program: 'pipeline/main.ts',
    description: 'Connectors write to real services while each component is killed in turn',
    needs: `Python 3, ${SERVICES}, OpenSearch, HDFS`,
    short: '--clicks 6000 --targets table,bucket',
  },
  console: {
    program: 'console/main.ts',
    description: 'Walks every view and action of the web console in a browser',
    needs: `Chromium; for --on cluster and --on kafka: ${JAVA}, ${SERVICES}`,
    short: '--on local',
  },
  migration: {
    program: 'migration/main.ts',
    description: 'The migration guide: MirrorMaker 2 moves a live Kafka to Moldau without losing records',
    needs: JAVA,
    short: '',
  },
  release: {
    program: 'release/main.ts',
    description: 'The release archive, the npm packages (also on Node.js 22), the checksums and the SBOM',
    needs: 'tar, shasum, openssl',
    short: '',
  },
  image: {
    program: 'image/main.ts',
    description: 'Builds the container image and runs it, also with Docker Compose and Testcontainers',
    needs: 'Debian, root, micromamba (see test/image/README.md)',
    short: '--short',
  },
  fuzz: {
    program: 'fuzz/main.ts',
    description: 'Sends malformed requests to a running broker',
    short: '--seconds 10',
  },
  hostile: {
    program: 'hostile/main.ts',
    description: 'Expensive but valid requests must not stall other clients',
    short: '--short',
  },
};

function listSuites(): string {
  const entries = Object.entries(SUITES).map(
    ([name, { description, needs = 'only Node.js', short }]) =>
      `${name}\n  ${description}\n  needs:      ${needs}\n` +
      `  short form: ${`npm run suite -- ${name} ${short}`.trimEnd()}\n`,
  );
  return (
    `usage: npm run suite -- NAME [FLAG...]\n\n${entries.join('\n')}\n` +
    'Suites start PostgreSQL, S3, OpenSearch and HDFS themselves. See test/services/README.md.\n'
  );
}

const name = process.argv[2];
if (name === undefined || name === '--help') {
  process.stdout.write(listSuites());
} else if (Object.hasOwn(SUITES, name)) {
  const program = `${import.meta.dirname}/${SUITES[name]!.program}`;
  process.argv.splice(1, 2, program);
  await import(`./${SUITES[name]!.program}`);
  // Node.js 26 once spun forever in Environment::CleanupHandles after a suite had finished. process.exit()
  // skips that teardown. The listener is added once the event loop is empty, so it runs after all others.
  process.once('beforeExit', () => process.once('exit', (code) => process.exit(code)));
} else {
  process.stderr.write(`Unknown suite "${name}". The suites are: ${Object.keys(SUITES).join(', ')}.\n`);
  process.exitCode = 2;
}
