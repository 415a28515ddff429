// Dead letters are written only with the permissions of the client that configured them. The tests check the
// contents of the dead-letter topic, not only the responses.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { AclOperation, ResourceType, type AclBinding } from '@moldau/protocol/acls';
import { testAcl } from '@moldau/protocol/test-support';
import type { MetadataChange } from '../../metadata-image/change.ts';
import { ConfigResourceType } from '../../config/config-resource.ts';
import { DEAD_LETTER_GRANTOR } from '../../config/group-config.ts';
import { testBatch } from '../../../test-support/batches.ts';
import { createTopic, deleteTopic, produce, readAll } from '../../../test-support/requests/topics.ts';
import { getConfig, setConfig } from '../../../test-support/requests/configs.ts';
import { authenticate, handshake } from '../../../test-support/requests/sasl.ts';
import { parseAcks, ShareMember } from '../../../test-support/requests/share.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

const config = [
  'listeners=PLAINTEXT://broker:9092,SASL_PLAINTEXT://broker:9093',
  'sasl.enabled.mechanisms=PLAIN',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="pw";',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:ANONYMOUS',
  'errors.deadletterqueue.auto.create.topics.enable=true',
];
const GROUP = { resourceType: ConfigResourceType.GROUP, resourceName: 'group' };
const [DLQ, TOPIC_NAME, COPY] = [
  'dlq.pay',
  'errors.deadletterqueue.topic.name',
  'errors.deadletterqueue.copy.record.enable',
];
const ALTER_GROUP = testAcl({
  resourceType: ResourceType.GROUP,
  resourceName: 'group',
  operation: AclOperation.ALTER_CONFIGS,
});
const WRITE_DLQ = testAcl({ resourceName: DLQ, operation: AclOperation.WRITE });
const READ_SOURCE = testAcl({ resourceName: 'jobs' });

async function setUp(cluster: SimulatedCluster) {
  const [admin, alice] = [await cluster.connect(), await cluster.connect(1)];
  await handshake(alice, 'PLAIN');
  await authenticate(alice, '\0alice\0pw');
  const metadata = () => cluster.running.brokers[0]!.context.metadata;
  const commit = (change: MetadataChange) => metadata().propose(() => ({ changes: [change], response: 0 }));
  const grant = (...added: AclBinding[]) => commit({ kind: 'acls-changed', added, removed: [] });
  const revoke = (...removed: AclBinding[]) => commit({ kind: 'acls-changed', added: [], removed });
  await grant(ALTER_GROUP);
  await createTopic(admin, 'jobs');
  await createTopic(admin, DLQ, 1, { 'errors.deadletterqueue.group.enable': 'true' });
  const member = await ShareMember.create(await cluster.connect(), 'jobs');
  await member.initializeState();
  await produce(admin, 'jobs', testBatch(['a', 'b', 'c']));
  await member.fetchSummary();
  let offset = 0;
  /** Rejects the next record and returns the values in the dead-letter topic. */
  const reject = async (): Promise<unknown> => {
    await member.acknowledge(parseAcks(`${offset} ${offset++} 3`));
    // Let the broker retry the dead letters that were denied.
    await cluster.sleep(5000);
    return metadata().image.topics.has(DLQ)
      ? (await readAll(admin, DLQ)).map(({ value }) => value)
      : 'no topic';
  };
  return { admin, alice, commit, grant, revoke, reject };
}

test('ALTER_CONFIGS on a group does not allow writing to a dead-letter topic', () =>
  simulate({ config }, async (cluster) => {
    const { admin, alice, reject } = await setUp(cluster);
    assert.equal(await setConfig(alice, GROUP, TOPIC_NAME, DLQ), ErrorCode.TOPIC_AUTHORIZATION_FAILED);
    assert.deepEqual(await reject(), []);
    await setConfig(admin, GROUP, TOPIC_NAME, DLQ);
    assert.equal(await setConfig(alice, GROUP, COPY, 'true'), ErrorCode.TOPIC_AUTHORIZATION_FAILED);
    assert.equal(await setConfig(alice, GROUP, 'share.delivery.count.limit', '3'), ErrorCode.NONE);
    assert.equal(await setConfig(alice, GROUP, DEAD_LETTER_GRANTOR, '/x root'), ErrorCode.INVALID_CONFIG);
    assert.equal(await getConfig(admin, GROUP, DEAD_LETTER_GRANTOR), undefined);
    assert.deepEqual(await reject(), [''], "the administrator's config stays in effect");
  }));

test('dead letters stop when the grantor loses WRITE, until another principal takes over', () =>
  simulate({ config }, async (cluster) => {
    const { admin, alice, grant, revoke, reject } = await setUp(cluster);
    await grant(WRITE_DLQ, READ_SOURCE);
    await setConfig(alice, GROUP, COPY, 'true');
    await setConfig(alice, GROUP, TOPIC_NAME, DLQ);
    assert.deepEqual(await reject(), ['a']);
    await revoke(WRITE_DLQ);
    assert.deepEqual(await reject(), ['a']);
    assert.match(cluster.logged.join(), /User:alice has no WRITE permission on topic dlq\.pay/);
    await setConfig(admin, GROUP, TOPIC_NAME, DLQ);
    assert.deepEqual(await reject(), ['a', 'b', 'c']);
  }));

test('records are not copied out of a topic that the grantor cannot read', () =>
  simulate({ config }, async (cluster) => {
    const { alice, grant, reject } = await setUp(cluster);
    await grant(WRITE_DLQ);
    await setConfig(alice, GROUP, TOPIC_NAME, DLQ);
    await setConfig(alice, GROUP, COPY, 'true');
    assert.deepEqual(await reject(), []);
  }));

test('a dead-letter topic is created only if the grantor may create it', () =>
  simulate({ config }, async (cluster) => {
    const { admin, alice, grant, reject } = await setUp(cluster);
    await grant(WRITE_DLQ);
    await setConfig(alice, GROUP, TOPIC_NAME, DLQ);
    await deleteTopic(admin, DLQ);
    assert.equal(await reject(), 'no topic');
    await grant({ ...WRITE_DLQ, operation: AclOperation.CREATE });
    assert.deepEqual(await reject(), ['', '']);
  }));

test('a config without a grantor works only if every principal that could have set it has WRITE', () =>
  simulate({ config }, async (cluster) => {
    const { commit, grant, revoke, reject } = await setUp(cluster);
    await commit({
      kind: 'configs-changed',
      resource: 'group',
      name: 'group',
      configs: { [TOPIC_NAME]: DLQ },
    });
    assert.deepEqual(await reject(), []);
    await grant(WRITE_DLQ);
    assert.deepEqual(await reject(), ['', '']);
    await revoke(WRITE_DLQ, ALTER_GROUP);
    assert.deepEqual(await reject(), ['', '', ''], 'only a super user can have set it');
  }));
