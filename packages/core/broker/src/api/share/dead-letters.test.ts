import assert from 'node:assert/strict';
import test from 'node:test';
import { uuidToString } from '@moldau/protocol';
import { batchPositions, openBatch } from '@moldau/protocol/records';
import { ConfigResourceType } from '../../config/config-resource.ts';
import type { LocalPartitionLog } from '../../storage/local/partition/local-partition-log.ts';
import { testBatch, concatRecords } from '../../../test-support/batches.ts';
import { createTopic, fetch, findLeaderIndex, produce } from '../../../test-support/requests/topics.ts';
import { setConfig, topicResource } from '../../../test-support/requests/configs.ts';
import { parseAcks, ShareMember } from '../../../test-support/requests/share.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

const DEAD_LETTER_TOPIC = 'dlq.jobs';
const GROUP = { resourceType: ConfigResourceType.GROUP, resourceName: 'group' };

/** Returns each dead letter as `value topic-partition offset group xDELIVERIES: message`. */
async function readDeadLetters(client: SimulatedClient): Promise<string[]> {
  const bytes = concatRecords((await fetch(client, DEAD_LETTER_TOPIC, 0)).records);
  const found: string[] = [];
  for (const at of batchPositions(bytes)) {
    const cursor = openBatch(bytes, at);
    while (cursor.next()) {
      const text = (field: Uint8Array | null | undefined): string =>
        field === null || field === undefined ? '-' : Buffer.from(field).toString();
      const header = (name: string): string =>
        text(cursor.headers.find(({ key }) => key === `__dlq.errors.${name}`)?.value);
      const source = `${header('topic')}-${header('partition')} ${header('offset')}`;
      found.push(
        `${text(cursor.value)} ${source} ${header('group')} x${header('delivery.count')}: ${header('message')}`,
      );
    }
  }
  return found;
}

/** Produces jobs `a` to `d` and returns a member that has acquired them all. */
async function setUpJobs(
  cluster: SimulatedCluster,
): Promise<{ client: SimulatedClient; member: ShareMember }> {
  const client = await cluster.connect();
  await createTopic(client, 'jobs');
  await setConfig(client, GROUP, 'errors.deadletterqueue.topic.name', DEAD_LETTER_TOPIC);
  const member = await ShareMember.create(await cluster.connect(), 'jobs');
  await member.initializeState();
  await produce(client, 'jobs', testBatch(['a', 'b', 'c', 'd'], { codec: 'gzip' }));
  assert.equal(await member.fetchSummary(), 'a x1, b x1, c x1, d x1');
  return { client, member };
}

test('rejected records and records over the delivery limit go to the dead-letter topic', () =>
  simulate({}, async (cluster) => {
    const { client, member } = await setUpJobs(cluster);
    await createTopic(client, DEAD_LETTER_TOPIC);
    await setConfig(client, topicResource(DEAD_LETTER_TOPIC), 'errors.deadletterqueue.group.enable', 'true');
    await setConfig(client, GROUP, 'errors.deadletterqueue.copy.record.enable', 'true');
    await setConfig(client, GROUP, 'share.delivery.count.limit', '2');
    await member.acknowledge(parseAcks('0 3 1 3 3 2'));
    const rejected = ['b', 'c'].map(
      (value, at) => `${value} jobs-0 ${at + 1} group x1: Offset rejected by client.`,
    );
    assert.deepEqual(await readDeadLetters(client), rejected);
    assert.equal(await member.fetchSummary(), 'd x2');
    await setConfig(client, GROUP, 'errors.deadletterqueue.copy.record.enable', null);
    await member.acknowledge(parseAcks('3 3 2'));
    const exhausted = '- jobs-0 3 group x2: Offset delivery count exceeded the threshold.';
    assert.deepEqual(await readDeadLetters(client), [...rejected, exhausted]);
    assert.equal(await member.fetchSummary(), '', 'the records are not redelivered');
  }));

test('a missing or disabled dead-letter topic is logged and does not block acknowledgements', () =>
  simulate({}, async (cluster) => {
    const { client, member } = await setUpJobs(cluster);
    const reject = async (offset: number): Promise<string> => {
      const before = cluster.logged.length;
      const { responses } = await member.acknowledge(parseAcks(`${offset} ${offset} 3`));
      assert.equal(responses[0]?.partitions[0]?.errorCode, 0);
      await cluster.sleep(6000);
      return cluster.logged.slice(before).join('\n');
    };
    assert.match(await reject(0), /topic dlq\.jobs does not exist/);
    await createTopic(client, DEAD_LETTER_TOPIC);
    assert.match(await reject(1), /does not have errors\.deadletterqueue\.group\.enable=true/);
    await setConfig(client, GROUP, 'errors.deadletterqueue.topic.name', 'jobs');
    assert.match(await reject(2), /must begin with/);
    await setConfig(client, GROUP, 'errors.deadletterqueue.topic.name', '');
    assert.equal(await reject(3), '');
    assert.deepEqual(await readDeadLetters(client), []);
  }));

test('a missing dead-letter topic is created if auto-creation is enabled', () =>
  simulate({ config: ['errors.deadletterqueue.auto.create.topics.enable=true'] }, async (cluster) => {
    const { client, member } = await setUpJobs(cluster);
    await member.acknowledge(parseAcks('0 0 3'));
    assert.deepEqual(await readDeadLetters(client), ['- jobs-0 0 group x1: Offset rejected by client.']);
  }));

async function createDeadLetterTopic(client: SimulatedClient, configs = {}): Promise<void> {
  await createTopic(client, DEAD_LETTER_TOPIC, 1, {
    'errors.deadletterqueue.group.enable': 'true',
    ...configs,
  });
  await setConfig(client, GROUP, 'errors.deadletterqueue.copy.record.enable', 'true');
}

const rejected = (value: string, offset: number): string =>
  `${value} jobs-0 ${offset} group x1: Offset rejected by client.`;

test('a record that is rejected on a full disk gets its dead letter later, although its member has left', () =>
  simulate({}, async (cluster) => {
    const { client, member } = await setUpJobs(cluster);
    await createDeadLetterTopic(client);
    await (await cluster.disk.open('/other', { mode: 'create' })).allocate(2 ** 30);
    const { free, total } = await cluster.disk.space('/data');
    cluster.disk.setCapacity(total - free);
    while ((await produce(client, 'jobs', testBatch(['x'.repeat(500_000)]))).errorCode === 0);
    await member.acknowledge(parseAcks('0 3 3 1 1 1'), true);
    await cluster.sleep(60_000);
    assert.deepEqual(await readDeadLetters(client), []);
    cluster.disk.setCapacity(total);
    await cluster.sleep(15_000);
    assert.deepEqual(await readDeadLetters(client), [rejected('a', 0)]);
  }));

test('a dead letter keeps its content if the source partition is inaccessible for a while', () =>
  simulate({}, async (cluster) => {
    const { client, member } = await setUpJobs(cluster);
    // The dead letter is pending, because its topic does not exist yet.
    await member.acknowledge(parseAcks('0 3 3 1 1 1'));
    cluster.disk.faults.deny('/jobs-0');
    const { partitions } = cluster.running.brokers[0]!.context;
    const { log } = [...partitions.all()].find(({ id }) => id.topic === 'jobs')!;
    await (log as LocalPartitionLog).flush();
    await createDeadLetterTopic(client);
    await cluster.sleep(6000);
    cluster.disk.faults.clear();
    await cluster.sleep(10_000);
    await member.fetchSummary();
    await cluster.sleep(1000);
    assert.deepEqual(await readDeadLetters(client), [rejected('a', 0)]);
    cluster.logged.length = 0;
  }));

test('pending dead letters survive a power failure, also those of expired locks', () =>
  simulate({}, async (cluster) => {
    const { client, member } = await setUpJobs(cluster);
    await setConfig(client, GROUP, 'share.delivery.count.limit', '2');
    await member.acknowledge(parseAcks('0 3 3 1 1 2'));
    assert.equal(await member.fetchSummary(), 'd x2');
    await cluster.sleep(40_000);
    cluster.powerCut();
    await cluster.start();
    const restarted = await cluster.connect();
    await createDeadLetterTopic(restarted);
    const next = await ShareMember.create(await cluster.connect(), 'jobs');
    assert.equal(await next.fetchSummary(), '', 'the records are not redelivered');
    await cluster.sleep(1000);
    const exhausted = 'd jobs-0 3 group x2: Offset delivery count exceeded the threshold.';
    assert.deepEqual(await readDeadLetters(restarted), [rejected('a', 0), exhausted]);
  }));

test('only a record that is too large for the dead-letter topic loses its content', () =>
  simulate({}, async (cluster) => {
    const { client, member } = await setUpJobs(cluster);
    await createDeadLetterTopic(client, { 'max.message.bytes': '1000' });
    await member.acknowledge(parseAcks('0 3 1'));
    await produce(client, 'jobs', testBatch(['e', 'x'.repeat(2000), 'g']));
    await member.fetch();
    await member.acknowledge(parseAcks('4 6 3'));
    assert.deepEqual(await readDeadLetters(client), [rejected('e', 4), rejected('-', 5), rejected('g', 6)]);
  }));

for (const [name, broken, repaired, reason] of [
  ['errors.deadletterqueue.group.enable', 'false', 'true', /does not have errors\.deadletterqueue/],
  ['max.message.bytes', '100', '1000', /MESSAGE_TOO_LARGE: .* Increase the topic's max\.message\.bytes/],
  ['cleanup.policy', 'compact', 'delete', /INVALID_RECORD: .*compacted topic/],
] as const)
  test(`a group that ${name}=${broken} has stalled logs why, and resumes after the repair`, () =>
    simulate({}, async (cluster) => {
      const { client, member } = await setUpJobs(cluster);
      await createDeadLetterTopic(client, { [name]: broken });
      await setConfig(client, GROUP, 'share.partition.max.record.locks', '100');
      await produce(client, 'jobs', testBatch(Array.from({ length: 96 }, () => 'x')));
      await member.fetch();
      await member.acknowledge(parseAcks('0 99 3'));
      await produce(client, 'jobs', testBatch(['next']));
      await cluster.sleep(15_000);
      assert.equal(await member.fetchSummary(), '');
      assert.match(cluster.logged.join('\n'), reason);
      await setConfig(client, topicResource(DEAD_LETTER_TOPIC), name, repaired);
      await cluster.sleep(11_000);
      assert.equal(await member.fetchSummary(), 'next x1');
      const written = await readDeadLetters(client);
      assert.deepEqual([written.length, written[0]], [100, rejected('a', 0)]);
    }));

test('a record that exceeds socket.request.max.bytes when it is decompressed does not stall the group', () =>
  simulate({ brokers: 2, config: ['socket.request.max.bytes=100000'] }, async (cluster) => {
    const admin = await cluster.connect();
    await createTopic(admin, 'jobs');
    await createDeadLetterTopic(admin);
    await setConfig(admin, GROUP, 'errors.deadletterqueue.topic.name', DEAD_LETTER_TOPIC);
    const leaders = await Promise.all(
      ['jobs', DEAD_LETTER_TOPIC].map((topic) => findLeaderIndex(cluster, admin, topic, 0)),
    );
    assert.notEqual(leaders[0], leaders[1], 'the dead letter must cross the network');
    const client = await cluster.connect(leaders[0]);
    const member = await ShareMember.create(client, 'jobs');
    const id = { groupId: 'group', topicId: uuidToString(member.topicId), partition: 0 };
    const { persister } = cluster.running.brokers[0]!.context.shares;
    assert.equal(await persister.initializeState({ ...id, stateEpoch: 1, startOffset: 0 }), 0);
    await produce(client, 'jobs', testBatch(['x'.repeat(200_000), 'b'], { codec: 'gzip' }));
    await member.fetch();
    await member.acknowledge(parseAcks('0 1 3'));
    const written = await readDeadLetters(await cluster.connect(leaders[1]));
    assert.deepEqual(written, [rejected('-', 0), rejected('b', 1)]);
  }));
