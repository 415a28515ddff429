// The table of everything that a suite or a test file installs. install.ts runs its rows.
//
// Invariants:
// - A row's name is the one that its installer reports with MOLDAU_INSTALLED=true.
// - A row starts no server, and returns quickly if it has nothing to do.
// - A row imports a suite's module only when it runs.
import { join } from 'node:path';
import {
  buildGoProgram,
  INSTALL_TIMEOUT_MS,
  installNpmPackages,
  installPythonEnvironment,
  root,
} from './harness/install-cache.ts';
import { debianCommand } from './harness/missing-tool.ts';
import { buildPackedRelease, buildUnpackedRelease } from './harness/release-builds.ts';
import { runCommand } from './harness/run-command.ts';
import { JavaPrograms } from './robustness/crash/java-programs.ts';

export type Installation = keyof typeof INSTALLATIONS;

/** install.ts starts the rows in this order. The slowest ones of every tier come first. */
export const INSTALLATIONS = {
  release: buildUnpackedRelease,
  'packed-release': buildPackedRelease,
  librdkafka: () =>
    runCommand(inTest('compatibility/conformance/librdkafka/run'), ['--build'], {
      deadlineMs: INSTALL_TIMEOUT_MS,
    }),

  // The scripts in services/.
  gcs: () => service('gcs'),
  hdfs: () => service('hdfs'),
  opensearch: () => service('opensearch'),
  elasticsearch: () => service('elasticsearch'),
  azurite: () => service('azurite'),
  s3: () => service('s3'),
  postgres: () => service('postgres'),
  prometheus: () => service('prometheus'),
  'kafka-service': () => service('kafka'),

  // The versions of PostgresServer.
  'postgres-14': () => postgres(14),
  'postgres-15': () => postgres(15),
  'postgres-16': () => postgres(16),
  'postgres-17': () => postgres(17),
  'postgres-18': () => postgres(18),

  // Debian's packages.
  chromium: async () => (await import('./features/console/browser.ts')).installChromium(),
  jq: () => debianCommand('jq'),
  kcat: () => debianCommand('kcat'),
  nginx: () => debianCommand('nginx'),
  pgbouncer: () => debianCommand('/usr/sbin/pgbouncer'),
  'redis-server': () => debianCommand('redis-server'),

  // Apache Kafka, with its tools.
  kafka: () => kafkaTools(),
  'kafka-tools-4.3.1': () => kafkaTools('4.3.1'),
  'kafka-2.1.1': () => oldKafka('2.1.1'),
  'kafka-2.8.2': () => oldKafka('2.8.2'),

  // compatibility/
  conformance: async () => (await import('./compatibility/conformance/junit-process.ts')).installJars(),
  adopt: async () => (await import('./compatibility/interop/adopt/run-adopt.ts')).installAdoptTool(),
  'clients-node': async () =>
    (await import('./compatibility/interop/clients-node/install.ts')).installNodeClients(),
  'confluent-kafka': async () =>
    (await import('./compatibility/interop/clients/libraries.ts')).installConfluentKafka(),
  'franz-go': () => go('franz-go', 'compatibility/interop/franz-go'),
  'java-codec': async () =>
    (await import('./compatibility/interop/java-codec/java-codec.ts')).installJavaCodec(),
  'java-records': async () =>
    (await import('./compatibility/interop/java-records/run-java-records.ts')).installJavaRecords(),
  'java-api': () => java('java-api', 'compatibility/oracle/java-api'),
  'java-connect': () => java('java-connect', 'compatibility/kafka-connect'),
  'java-streams': () => java('java-streams', 'compatibility/kafka-streams'),

  // robustness/
  'java-client': () => JavaPrograms.install('java-client'),
  'cluster-load': () => java('cluster-load', 'robustness/cluster/load/java'),
  'previous-release': async () =>
    (await import('./robustness/cluster/operations/previous-release.ts')).installPreviousRelease(),
  'three-machines': async () =>
    (await import('./robustness/cluster/three-machines/machines.ts')).installRecipePackages(),

  // features/
  iceberg: async () => (await import('./features/archive/iceberg-oracle.ts')).installIceberg(),
  debezium: async () => (await import('./features/cdc/debezium/debezium-programs.ts')).installDebezium(),
  'java-groups': () => java('java-groups', 'features/client/group/java'),
  'hosted-kafka': () => npm('hosted-kafka', 'features/client/docs/hosted-kafka'),
  nestjs: () => npm('nestjs', 'features/client/docs/nestjs'),
  nextjs: () => npm('nextjs', 'features/client/docs/nextjs'),
  'connect-parity': () => java('connect-parity', 'features/connect/parity'),
  'connect-readers': () => python('connect-readers', 'features/connect'),
  kerberos: async () => (await import('./features/connect/install-kerberos.ts')).installKerberos(),
  'java-mirror': () => java('java-mirror', 'features/mirror/clients'),
  'mirror-franz-go': () => go('mirror-franz-go', 'features/mirror/clients/franz-go'),
  'avro-verdicts': () => java('avro-verdicts', 'features/registry/avro'),
  'java-migration': () => java('java-migration', 'features/mirror/mirror-maker'),
  protoc: () => python('protoc', 'features/registry/protobuf'),
  'protobuf-go': () => go('protobuf-go', 'features/registry/protobuf/go'),
  'registry-franz-go': () => go('registry-franz-go', 'features/registry/clients/franz-go'),
  'registry-node': () => npm('registry-node', 'features/registry/clients/node'),
  'registry-python': () => python('registry-python', 'features/registry/clients/python'),
  'registry-validation': () => java('registry-validation', 'features/registry/validation'),
  'flink-sql': async () => (await import('./features/sql/outgrowing/outgrowing.ts')).installFlink(),
  'sql-outgrowing': () => python('sql-outgrowing', 'features/sql/outgrowing'),
  'java-stream-processing': () => java('java-stream-processing', 'features/streams'),

  // operations/ and mutation/
  'deploy-tools': async () => (await import('./operations/deploy/programs.ts')).installDeployTools(),
  kubernetes: async () => (await import('./operations/deploy/programs.ts')).installKubernetes(),
  containers,
  'testcontainers-go': () => go('testcontainers-go', 'operations/image/modules/go'),
  'testcontainers-java': async () =>
    (await import('./operations/image/testcontainers-cases.ts')).installJavaModules(),
  'testcontainers-node': async () =>
    (await import('./operations/image/testcontainers-cases.ts')).installNodeModule(),
  'testcontainers-python': () => python('testcontainers-python', 'operations/image/modules'),
  'host-programs': async () =>
    (await import('./operations/procedures/install-host-programs.ts')).installHostPrograms(),
  'release-tools': async () => (await import('./operations/release/release-files.ts')).installTools(),
  stryker: () => npm('stryker', 'mutation/stryker'),

  // The benchmarks.
  'bench-clients': () => npm('bench-clients', '../bench/clients'),
  'bench-debezium': async () => (await import('../bench/connectors/replicators.ts')).installJdbcSink(),
  'bench-franz-go': () => go('bench-franz-go', '../bench/load/franz-go'),
  'bench-kafka': async () => (await import('../bench/systems/kafka.ts')).findKafka(root),
  'bench-librdkafka': async () => (await import('../bench/load/librdkafka.ts')).librdkafkaLoad(),
  'bench-nats': async () => (await import('../bench/systems/nats.ts')).installNats(),
  'bench-queues': () => npm('bench-queues', '../bench/jobs'),
  'bench-quix': () => python('bench-quix', '../bench/streams'),
  'bench-streams': async () => (await import('../bench/streams/applications.ts')).installKafkaStreams(),
} as const satisfies Record<string, () => Promise<unknown>>;

const inTest = (path: string): string => join(import.meta.dirname, path);

const go = (name: string, directory: string) => buildGoProgram(name, inTest(directory));
const java = (name: string, directory: string) => JavaPrograms.install(name, inTest(directory));
const npm = (name: string, directory: string) => installNpmPackages(name, inTest(directory));
const python = (name: string, directory: string) =>
  installPythonEnvironment(name, inTest(`${directory}/requirements.txt`));

async function service(name: string): Promise<void> {
  await (await import('./harness/services.ts')).installService(name);
}

async function postgres(version: number): Promise<void> {
  await (await import('./harness/postgres-server.ts')).installPostgres(version);
}

async function kafkaTools(version?: string): Promise<void> {
  await (await import('./compatibility/interop/java/tools.ts')).installKafka(version);
}

async function oldKafka(version: string): Promise<void> {
  const { installRelease, kafkaRelease } = await import('./features/client/kafka-versions/release.ts');
  await installRelease(kafkaRelease(version));
}

/** The suite `image` runs other cases if the machine has a Docker engine. */
async function containers(): Promise<void> {
  const { hasDockerEngine } = await import('./operations/image/docker.ts');
  if (!hasDockerEngine()) return await (await import('./operations/image/buildah.ts')).installTools();
  await debianCommand('kcat');
  for (const language of ['go', 'java', 'node', 'python'] as const)
    await INSTALLATIONS[`testcontainers-${language}`]();
}
