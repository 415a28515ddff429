// Runs the image in real containers. Docker Compose and Testcontainers use podman's Docker-compatible API.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import test, { after, type TestContext } from 'node:test';
import { eventually, ProgramProcess, waitUntil } from '@moldau/runtime/test-support';
import { MoldauContainer } from '@moldau/testcontainers';
import { cacheDirectory, root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import { Services } from '../../harness/services.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { IMAGE, produceAndConsume, runTool, toolPath } from './engine.ts';

const SOCKET = '/run/podman.sock';
const WAIT = { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 500 };
const directory = process.env['HOME']!;

Object.assign(process.env, {
  DOCKER_HOST: `unix://${SOCKET}`,
  MOLDAU_IMAGE: IMAGE,
  // The reaper is an image that would have to be pulled.
  TESTCONTAINERS_RYUK_DISABLED: 'true',
  TESTCONTAINERS_HOST_OVERRIDE: '127.0.0.1',
});
const service = new ProgramProcess({
  name: 'podman',
  command: [toolPath('podman'), 'system', 'service', '--time=0', `unix://${SOCKET}`],
});
after(() => service.kill());
await waitUntil(() => existsSync(SOCKET), WAIT);

const podman = (...args: readonly string[]): Promise<string> => runTool('podman', ...args);
const exitCode = (name: string): Promise<string> => podman('inspect', '--format={{.State.ExitCode}}', name);
/** Without systemd, podman does not schedule health checks. */
const waitUntilHealthy = (name: string): Promise<string> =>
  eventually(() => podman('healthcheck', 'run', name), WAIT);

function useCompose(t: TestContext, file: string, ...overrides: readonly string[]) {
  const files = [join(root, 'deploy', 'compose', file), ...overrides].map((path) => `--file=${path}`);
  const compose = (...args: readonly string[]): Promise<string> =>
    runTool('docker-compose', ...files, ...args);
  t.after(() => compose('down', '--volumes'));
  return compose;
}

void test('the single-node compose file keeps its records when the container is replaced', async (t) => {
  const compose = useCompose(t, 'single-node.yml');
  const name = 'moldau-kafka-1';
  await compose('up', '--detach', '--no-build');
  await waitUntilHealthy(name);
  assert.equal(await produceAndConsume('127.0.0.1:9092', 'orders', 'first'), 'first');
  await assert.rejects(podman('exec', name, 'mkdir', '/var/lib/kafka/other'), /Read-only file system/);
  await compose('stop');
  assert.equal(await exitCode(name), '0');

  await compose('up', '--detach', '--no-build', '--force-recreate');
  await waitUntilHealthy(name);
  const consume = [
    '--bootstrap-server=kafka:19092',
    '--topic=orders',
    '--from-beginning',
    '--max-messages=1',
  ];
  const client = ['run', '--rm', '--network=moldau_default', IMAGE];
  assert.equal(await podman(...client, 'kafka-console-consumer.sh', ...consume), 'first');
});

void test("stores the data in a Bitnami file's volume, as Bitnami's user", async () => {
  const run = [
    'run',
    '--user=1001',
    '--read-only',
    '--read-only-tmpfs=false',
    '--volume=bitnami:/bitnami/kafka',
  ];
  const name = await podman(...run, '--detach', '--env=KAFKA_CFG_NODE_ID=0', IMAGE);
  await waitUntilHealthy(name);
  await podman('rm', '--force', name);
  await podman(...run, '--rm', IMAGE, 'sh', '-c', '[ -f /bitnami/kafka/data/moldau.json ]');
});

void test('SIGTERM ends a broker that is PID 1 and still waits for PostgreSQL', async () => {
  const cluster = ['--cluster=postgres://moldau@127.0.0.1:1/moldau', '--bucket=s3://moldau'];
  const name = await podman('run', '--detach', IMAGE, 'serve', ...cluster);
  await eventually(() => podman('exec', name, 'moldau', 'health'), WAIT);
  await podman('stop', '--time=30', name);
  assert.equal(await exitCode(name), '143');
});

void test('Testcontainers starts a broker that works before and after a restart', async (t) => {
  const broker = await new MoldauContainer(IMAGE).withConfig({ 'num.partitions': 1 }).start();
  t.after(() => broker.stop());
  assert.equal(await produceAndConsume(broker.getBootstrapServers(), 'orders', 'first'), 'first');
  await broker.restart();
  assert.equal(await produceAndConsume(broker.getBootstrapServers(), 'orders', 'second'), 'first\nsecond');
  assert.equal((await fetch(`${broker.getHttpUrl()}/readyz`)).status, 200);
  assert.equal(await (await fetch(`${broker.getSchemaRegistryUrl()}/subjects`)).text(), '[]');
  const { output } = await broker.exec([
    'moldau',
    'brokers',
    'list',
    '-b',
    broker.getNetworkBootstrapServers(),
  ]);
  assert.ok(output.includes(broker.getNetworkBootstrapServers()), output);
});

void test('Testcontainers advertises the network alias to other containers', async (t) => {
  await podman('network', 'create', 'application');
  const broker = await new MoldauContainer(IMAGE)
    .withNetworkMode('application')
    .withNetworkAliases('events')
    .start();
  t.after(() => broker.stop());
  const client = ['run', '--rm', '--network=application', IMAGE];
  assert.match(
    await podman(...client, 'brokers', 'list', '-b', broker.getNetworkBootstrapServers()),
    /events:9092/,
  );
});

void test("Testcontainers reports the broker's error for an invalid config", async () => {
  await assert.rejects(
    new MoldauContainer(IMAGE).withConfig({ 'num.partitions': 'many' }).start(),
    /exited with status 2[^]*num\.partitions/,
  );
});

// The images of PostgreSQL and SeaweedFS cannot be pulled, so both run as processes next to the containers.
void test("the cluster compose file's brokers form one cluster that survives a stopped broker", async (t) => {
  const brokers = ['broker-1', 'broker-2', 'broker-3'];
  const override = join(directory, 'override.json');
  const hosts = { extra_hosts: ['postgres:host-gateway', 'object-store:host-gateway'] };
  writeFileSync(
    override,
    JSON.stringify({ services: Object.fromEntries(brokers.map((name) => [name, hosts])) }),
  );
  const compose = useCompose(t, 'cluster.yml', override);

  const postgres = await Services.start({ store: false, standby: false });
  t.after(() => postgres.stop());
  await postgres.query('create role moldau login');
  await postgres.query('create database moldau owner moldau');
  // The test server listens on the loopback address only.
  const proxy = createServer((socket) =>
    pipeline(socket, connect(postgres.primaryPort, '127.0.0.1'), socket, () => {}),
  );
  await once(proxy.listen(5432, '0.0.0.0'), 'listening');
  t.after(() => void proxy.close());

  const { services } = JSON.parse(await compose('config', '--format=json')) as {
    services: Record<string, { command: string[]; environment: Record<string, string> }>;
  };
  const { command, environment } = services['object-store']!;
  const data = join(directory, 'object-store');
  mkdirSync(data);
  const store = new ProgramProcess({
    name: 'SeaweedFS',
    command: [
      join(cacheDirectory, 'services', 's3', 'venv', 'bin', 'weed'),
      ...command.map((argument) => argument.replace('/data', data)),
    ],
    env: { ...process.env, ...environment },
    group: true,
  });
  t.after(() => store.kill());

  await compose('up', '--detach', '--no-build', '--no-deps', ...brokers);
  for (const name of brokers) await waitUntilHealthy(`moldau-cluster-${name}-1`);
  assert.equal(await produceAndConsume('127.0.0.1:9093', 'orders', 'first'), 'first');
  const metadata = await runCommand('kcat', ['-b', '127.0.0.1:9094', '-L', '-t', 'orders']);
  assert.match(metadata, /3 brokers[^]*replicas: \d,\d,\d/);
  const leader = Number(/leader (\d)/.exec(metadata)![1]);
  await compose('stop', `broker-${leader}`);
  const other = `127.0.0.1:${leader === 1 ? 9093 : 9092}`;
  assert.equal(await produceAndConsume(other, 'orders', 'second'), 'first\nsecond');
});
