// Runs `moldau registry serve` against a three-node Apache Kafka cluster.
//
// 1. Three processes register concurrently and are killed in turn. The topic's leader is killed too.
// 2. With --login, Kafka verifies the passwords, and its ACLs apply.
import assert from 'node:assert/strict';
import { connect, type Kafka } from '@moldau/client';
import { CLEAN_EXIT, eventually } from '@moldau/runtime/test-support';
import { KafkaCluster, PASSWORDS } from '../client/admin/full/kafka-cluster.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { Registrations } from './registrations.ts';
import { RegistryProcess } from './registry-process.ts';
import { restCall, schemaWithField } from './rest-call.ts';

const TOPIC = '_schemas';
const WAIT = { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: 500 };

export async function run({ short }: { readonly short: boolean }): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const cluster = await KafkaCluster.start();
  cleanup.defer(() => cluster.close());
  const kafka = cleanup.use(connect({ brokers: cluster.plain }));
  await registerWhileKilling(cluster, kafka, short ? 1 : 6);
  await checkLogin(cluster, kafka);
}

async function registerWhileKilling(cluster: KafkaCluster, { admin }: Kafka, kills: number): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const bootstrap = cluster.plain.join();
  const registries = [0, 1, 2].map(() => cleanup.use(new RegistryProcess(['-b', bootstrap])));
  await Promise.all(registries.map((registry) => registry.start()));
  const registrations = cleanup.use(new Registrations(registries.map(({ url }) => url)));
  for (let kill = 0; kill < kills; kill++) {
    const index = kill % registries.length;
    const registry = registries[index]!;
    await registrations.waitForProgress();
    await registry.kill();
    await registrations.waitForProgress(index);
    await registry.start();
  }
  // Node 0 is the only controller, so another node must be the leader that is killed.
  await admin.reassignments.alter({ topic: TOPIC, partition: 0, replicas: [1, 2, 0] });
  await eventually(async () => {
    await admin.reassignments.electLeaders('preferred', [{ topic: TOPIC, partition: 0 }]);
    assert.equal((await admin.topics.describe(TOPIC)).partitions[0]!.leader, 1);
  }, WAIT);
  await registrations.waitForProgress();
  await cluster.stopNode(1, 'SIGKILL');
  await registrations.waitForProgress();
  await cluster.startNode(1);
  await registrations.waitForProgress();
  console.log(await registrations.verify(bootstrap));
}

async function checkLogin(cluster: KafkaCluster, { admin }: Kafka): Promise<void> {
  const allow = (user: string, resourceType: 'topic' | 'cluster', resourceName: string) =>
    ({ principal: `User:${user}`, resourceType, resourceName, permission: 'allow' }) as const;
  // These are the ACLs that docs/operations/schema-registry.md lists for the registry's own user.
  await admin.acls.create([
    ...(['read', 'write', 'describe-configs'] as const).map((operation) => ({
      ...allow('carol', 'topic', TOPIC),
      operation,
    })),
    ...(['describe', 'describe-configs'] as const).map((operation) => ({
      ...allow('carol', 'cluster', 'kafka-cluster'),
      operation,
    })),
    { ...allow('alice', 'topic', 'orders'), operation: 'write' },
  ]);
  const sasl = ['--sasl', 'PLAIN', '--sasl-user', 'carol', '--sasl-password-env', 'PASSWORD'];
  const flags = ['-b', cluster.sasl.join(), ...sasl, '--login', '--super-user', 'bob'];
  await using registry = new RegistryProcess(flags, { PASSWORD: PASSWORDS.carol });
  await eventually(() => registry.start(), WAIT);
  const register = async (subject: string, auth: string): Promise<number> =>
    (await restCall(`${registry.url}/subjects/${subject}/versions`, { auth, body: schemaWithField('a') }))
      .status;
  assert.equal(await register('orders-value', 'alice:wrong'), 401);
  assert.equal(await register('orders-value', `alice:${PASSWORDS.alice}`), 200);
  assert.equal(await register('payments-value', `alice:${PASSWORDS.alice}`), 403);
  assert.equal(await register('payments-value', `bob:${PASSWORDS.bob}`), 200);
  assert.equal(await registry.stop(), CLEAN_EXIT);
}
