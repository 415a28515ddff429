// Starts the image with @moldau/testcontainers, and with the Kafka modules of four languages.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { MoldauContainer } from '@moldau/testcontainers';
import {
  buildGoProgram,
  cacheDirectory,
  INSTALL_TIMEOUT_MS,
  installJava,
  installOnce,
  installPythonEnvironment,
  SHORT_LIVED_JVM,
} from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import { produceAndConsume } from './clients.ts';
import { docker, type EngineCases, IMAGE, IMAGE_NAME } from './docker.ts';

const MODULES = join(import.meta.dirname, 'modules');
const NODE_MODULE = '@testcontainers/kafka';
const NODE_MODULE_VERSION = '12.2.0';
/** The modules of Python and Node.js use KRaft only if the tag is a recent version of Confluent's image. */
const KRAFT_IMAGE = `${IMAGE_NAME}:8.0.0`;
/** The programs in modules/ run this script with the broker's address as `$0`. */
const SCRIPT =
  'echo first | kcat -b "$0" -P -t orders && kcat -b "$0" -q -e -X auto.offset.reset=earliest -G readers orders';

interface NodeModule {
  readonly KafkaContainer: new (image: string) => {
    start(): Promise<AsyncDisposable & { getHost(): string; getMappedPort(port: number): number }>;
  };
}

export const TESTCONTAINERS_CASES: EngineCases = {
  async '@moldau/testcontainers starts a broker that works before and after a restart'() {
    await using broker = await new MoldauContainer(IMAGE).withConfig({ 'num.partitions': 1 }).start();
    assert.equal(await produceAndConsume(broker.getBootstrapServers(), 'orders', 'first'), 'first');
    await broker.restart();
    assert.equal(await produceAndConsume(broker.getBootstrapServers(), 'orders', 'second'), 'first\nsecond');
    assert.equal((await fetch(`${broker.getHttpUrl()}/readyz`)).status, 200);
    assert.equal(await (await fetch(`${broker.getSchemaRegistryUrl()}/subjects`)).text(), '[]');
    const address = broker.getNetworkBootstrapServers();
    const { output } = await broker.exec(['moldau', 'brokers', 'list', '-b', address]);
    assert.ok(output.includes(address), output);
  },

  async '@moldau/testcontainers advertises the network alias to other containers'({ cleanup }) {
    const network = await docker('network', 'create', IMAGE_NAME);
    cleanup.defer(async () => void (await docker('network', 'rm', network)));
    await using broker = await new MoldauContainer(IMAGE)
      .withNetworkMode(IMAGE_NAME)
      .withNetworkAliases('events')
      .start();
    const list = ['brokers', 'list', '-b', broker.getNetworkBootstrapServers()];
    assert.match(await docker('run', '--rm', `--network=${network}`, IMAGE, ...list), /events:9092/);
  },

  async "@moldau/testcontainers reports the broker's error for an invalid config"() {
    await assert.rejects(
      new MoldauContainer(IMAGE).withConfig({ 'num.partitions': 'many' }).start(),
      /exited with status 2[^]*num\.partitions/,
    );
  },

  async "Java's three Kafka modules start a broker"() {
    const { java, classPath } = await installJavaModules();
    for (const module of ['apache', 'confluent', 'deprecated'])
      await checkProgram(java, ...SHORT_LIVED_JVM, '-cp', classPath, 'StartKafka', IMAGE, SCRIPT, module);
  },

  async "Python's Kafka module starts a broker in both modes"({ cleanup }) {
    const python = await installPythonEnvironment('testcontainers-python', join(MODULES, 'requirements.txt'));
    const program = join(MODULES, 'start_kafka.py');
    await checkProgram(python, program, IMAGE, SCRIPT, 'zookeeper');
    await checkProgram(python, program, await tagForKraft(cleanup), SCRIPT, 'kraft');
  },

  async "Go's Kafka module starts a broker"() {
    await checkProgram(await buildGoProgram('testcontainers-go', join(MODULES, 'go')), IMAGE, SCRIPT);
  },

  async "Node.js's Kafka module starts a broker in both modes"({ cleanup }) {
    const { KafkaContainer } = await loadNodeModule();
    for (const image of [IMAGE, await tagForKraft(cleanup)]) {
      await using kafka = await new KafkaContainer(image).start();
      const address = `${kafka.getHost()}:${kafka.getMappedPort(9093)}`;
      assert.equal(await produceAndConsume(address, 'orders', 'first'), 'first');
    }
  },
};

async function checkProgram(command: string, ...args: readonly string[]): Promise<void> {
  assert.match(await runCommand(command, args), /^first$/m);
}

async function tagForKraft(cleanup: AsyncDisposableStack): Promise<string> {
  await docker('tag', IMAGE, KRAFT_IMAGE);
  cleanup.defer(async () => void (await docker('rmi', KRAFT_IMAGE)));
  return KRAFT_IMAGE;
}

/** @throws MissingToolError if a JDK or Maven is not installed */
export function installJavaModules(): ReturnType<typeof installJava> {
  return installJava('testcontainers-java', join(MODULES, 'pom.xml'), [join(MODULES, 'StartKafka.java')]);
}

async function loadNodeModule(): Promise<NodeModule> {
  return createRequire(join(await installNodeModule(), 'package.json'))(NODE_MODULE) as NodeModule;
}

/** Returns the directory that has the module in node_modules. */
export async function installNodeModule(): Promise<string> {
  const directory = join(cacheDirectory, 'testcontainers-node');
  // The module allows later versions of `testcontainers`, but with 12.2.2 it waits for no broker.
  const packages = [NODE_MODULE, 'testcontainers'].map((each) => `${each}@${NODE_MODULE_VERSION}`);
  const install = ['install', '--prefix', directory, '--ignore-scripts', ...packages];
  await installOnce('testcontainers-node', directory, [Buffer.from(NODE_MODULE_VERSION)], () =>
    runCommand('npm', install, { deadlineMs: INSTALL_TIMEOUT_MS }),
  );
  return directory;
}
