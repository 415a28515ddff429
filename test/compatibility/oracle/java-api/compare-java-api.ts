// Starts a new Kafka and a new Moldau with the same configs, and runs CompareJavaApi.java against both.
// Reports each method that was not called, and each difference that intended.ts does not list.
import { freePort } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../../harness/broker-process.ts';
import { JavaPrograms } from '../../../robustness/crash/java-programs.ts';
import { KafkaProcess, NODE_CONFIGS, SHARE_GROUP_CONFIGS } from '../../../harness/kafka-process.ts';
import { installKafka } from '../../interop/java/tools.ts';
import { securedConfigs } from '../secured-server.ts';
import type { Comparison, Resources } from '../servers.ts';
import { INTENDED, type IntendedDifference } from './intended.ts';
import { configFlags } from '../../../harness/serve-command.ts';

const RUN_TIMEOUT_MS = 600_000;

/** Short heartbeats and no assignment delays keep the run short. */
const CONFIGS = [
  ...['consumer', 'share', 'streams'].flatMap((type) => [
    `group.${type}.min.heartbeat.interval.ms=100`,
    `group.${type}.heartbeat.interval.ms=100`,
    `group.${type}.assignment.interval.ms=0`,
  ]),
  'group.streams.initial.rebalance.delay.ms=0',
  'group.streams.topology.description.plugin.class=org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin',
  ...SHARE_GROUP_CONFIGS,
  'auto.create.topics.enable=false',
];

export async function compareJavaApi(resources: Resources): ReturnType<Comparison> {
  const programs = await JavaPrograms.install('java-api', import.meta.dirname);
  const addresses = [await startKafkaServer(resources), await startMoldauServer(resources)];
  const lines = (await programs.run('CompareJavaApi', addresses, '', RUN_TIMEOUT_MS)).split('\n');
  const linesOfKind = (kind: string): string[] =>
    lines.filter((line) => line.startsWith(`${kind}\t`)).map((line) => line.slice(kind.length + 1));

  const matched = new Set<IntendedDifference>();
  const violations = linesOfKind('NOT_CALLED').map((name) => `${name}: not called`);
  for (const difference of linesOfKind('DIFFERS')) {
    const intended = INTENDED.find(({ pattern }) => pattern.test(difference));
    const [name = '', kafka, moldau] = difference.split('\t');
    if (intended === undefined) violations.push(`${name}: Kafka ${kafka}, Moldau ${moldau}`);
    else matched.add(intended);
  }
  for (const intended of INTENDED)
    if (!matched.has(intended)) violations.push(`${intended.reason}: no longer differs`);
  return { summary: `${linesOfKind('SUMMARY').join('')}: ${matched.size} intended differences`, violations };
}

const freeAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`;

/** Returns the address of the SASL listener. */
async function startKafkaServer(resources: Resources): Promise<string> {
  const installation = await installKafka();
  const [plain, sasl, controller] = [await freeAddress(), await freeAddress(), await freeAddress()];
  const kafka = await KafkaProcess.start(installation, resources.scratchDirectory(), [
    ...securedConfigs(plain, sasl),
    ...CONFIGS,
    `listeners=IN://${sasl},PLAINTEXT://${plain},CONTROLLER://${controller}`,
    `advertised.listeners=IN://${sasl},PLAINTEXT://${plain}`,
    `controller.quorum.voters=0@${controller}`,
  ]);
  resources.cleanup.defer(() => kafka.stop('SIGKILL'));
  return sasl;
}

/** Returns the address of the SASL listener. */
async function startMoldauServer(resources: Resources): Promise<string> {
  const [plain, sasl] = [await freeAddress(), await freeAddress()];
  const configs = ['node.id=0', ...NODE_CONFIGS, ...securedConfigs(plain, sasl), ...CONFIGS];
  const broker = new BrokerProcess(
    resources.scratchDirectory(),
    Number(sasl.split(':')[1]),
    configFlags(configs),
  );
  resources.cleanup.defer(async () => void (await broker.stop()));
  await broker.start();
  return sasl;
}
