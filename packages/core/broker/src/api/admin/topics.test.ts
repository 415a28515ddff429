import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  createPartitionsRequest,
  createPartitionsResponse,
} from '@moldau/protocol/messages/create-partitions';
import {
  createTopicsRequest,
  createTopicsResponse,
  type CreatableTopic,
} from '@moldau/protocol/messages/create-topics';
import { deleteTopicsRequest, deleteTopicsResponse } from '@moldau/protocol/messages/delete-topics';
import { sendRequest, type Fields } from '../../../test-support/requests/send-request.ts';
import { testBatch } from '../../../test-support/batches.ts';
import {
  createTopic,
  deleteTopic,
  describeTopic,
  fetch,
  produce,
  readAll,
} from '../../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

const minimal = { numPartitions: 1, replicationFactor: 1 };

async function create(
  client: SimulatedClient,
  topics: readonly Fields<CreatableTopic>[],
  validateOnly = false,
) {
  return (
    await sendRequest(client, createTopicsRequest, createTopicsResponse, {
      topics,
      timeoutMs: 1000,
      validateOnly,
    })
  ).topics;
}

async function addPartitions(client: SimulatedClient, name: string, count: number, validateOnly = false) {
  const topics = [{ name, count, assignments: null }];
  return (
    await sendRequest(client, createPartitionsRequest, createPartitionsResponse, {
      topics,
      timeoutMs: 1000,
      validateOnly,
    })
  ).results[0]!;
}

test('CreateTopics returns the topic ID, partition count and configs, and the topic survives a power failure', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const [created] = await create(client, [
      {
        name: 'topic',
        numPartitions: 3,
        replicationFactor: 1,
        configs: [{ name: 'retention.ms', value: '1000' }],
      },
    ]);
    assert.deepEqual(
      [created!.errorCode, created!.numPartitions, created!.replicationFactor, created!.errorMessage],
      [ErrorCode.NONE, 3, 1, null],
    );
    assert.ok(created!.configs!.length > 20);
    const retention = created!.configs!.find(({ name }) => name === 'retention.ms')!;
    assert.deepEqual([retention.value, retention.configSource], ['1000', 1]);
    cluster.powerCut();
    await cluster.start();
    const found = await describeTopic(await cluster.connect(), 'topic');
    assert.deepEqual([found.topicId, found.partitions.length], [created!.topicId, 3]);
  }));

test('-1 selects the broker defaults', () =>
  simulate({ config: ['num.partitions=4'] }, async (cluster) => {
    const [created] = await create(await cluster.connect(), [
      { name: 'topic', numPartitions: -1, replicationFactor: -1 },
    ]);
    assert.deepEqual(
      [created!.errorCode, created!.numPartitions, created!.replicationFactor],
      [ErrorCode.NONE, 4, 1],
    );
  }));

test('an invalid topic is rejected with a message and does not affect the others in the request', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'there');
    const results = await create(client, [
      { name: 'good', ...minimal },
      { name: 'there', ...minimal },
      { name: 'not/a/name', ...minimal },
      { name: '', ...minimal },
      { name: 'x'.repeat(250), ...minimal },
      { name: 'none', numPartitions: 0, replicationFactor: 1 },
      { name: 'copies', numPartitions: 1, replicationFactor: 2 },
      { name: 'setting', ...minimal, configs: [{ name: 'no.such.setting', value: '1' }] },
      { name: 'value', ...minimal, configs: [{ name: 'retention.ms', value: 'long' }] },
      { name: 'collides.with', ...minimal },
      { name: 'twice', ...minimal },
      { name: 'twice', ...minimal },
    ]);
    const errors = new Map(results.map((result) => [result.name, result.errorCode]));
    assert.deepEqual(Object.fromEntries(errors), {
      good: ErrorCode.NONE,
      there: ErrorCode.TOPIC_ALREADY_EXISTS,
      'not/a/name': ErrorCode.INVALID_TOPIC_EXCEPTION,
      '': ErrorCode.INVALID_TOPIC_EXCEPTION,
      ['x'.repeat(250)]: ErrorCode.INVALID_TOPIC_EXCEPTION,
      none: ErrorCode.INVALID_PARTITIONS,
      copies: ErrorCode.INVALID_REPLICATION_FACTOR,
      setting: ErrorCode.INVALID_CONFIG,
      value: ErrorCode.INVALID_CONFIG,
      'collides.with': ErrorCode.NONE,
      twice: ErrorCode.INVALID_REQUEST,
    });
    for (const result of results)
      assert.equal(result.errorMessage === null, result.errorCode === ErrorCode.NONE, result.name);
    assert.equal(
      (await create(client, [{ name: 'collides_with', ...minimal }]))[0]!.errorCode,
      ErrorCode.INVALID_TOPIC_EXCEPTION,
    );
  }));

test('validateOnly reports the result and creates nothing', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const [created] = await create(client, [{ name: 'topic', ...minimal }], true);
    assert.deepEqual([created!.errorCode, created!.configs === null], [ErrorCode.NONE, false]);
    assert.equal(
      (await create(client, [{ name: 'topic', numPartitions: 0, replicationFactor: 1 }], true))[0]!.errorCode,
      ErrorCode.INVALID_PARTITIONS,
    );
    assert.equal((await describeTopic(client, 'topic')).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  }));

test('CreatePartitions can only increase the count, and new partitions accept records', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 2);
    const fewer = await addPartitions(client, 'topic', 1);
    assert.equal(fewer.errorCode, ErrorCode.INVALID_PARTITIONS);
    assert.match(fewer.errorMessage ?? '', /2/);
    assert.equal((await addPartitions(client, 'topic', 2)).errorCode, ErrorCode.INVALID_PARTITIONS);
    assert.equal((await addPartitions(client, 'none', 2)).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    assert.equal((await addPartitions(client, 'topic', 3, true)).errorCode, ErrorCode.NONE);
    assert.equal(
      (await produce(client, 'topic', testBatch(['a']), { partition: 2 })).errorCode,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    );
    assert.equal((await addPartitions(client, 'topic', 3)).errorCode, ErrorCode.NONE);
    assert.equal(
      (await produce(client, 'topic', testBatch(['a']), { partition: 2 })).errorCode,
      ErrorCode.NONE,
    );
  }));

test('a recreated topic has a new ID and none of the old records, even after a power failure', () =>
  simulate({}, async (cluster) => {
    let client = await cluster.connect();
    const first = await createTopic(client, 'topic');
    await produce(client, 'topic', testBatch(['old', 'old']));
    assert.equal(await deleteTopic(client, 'topic'), ErrorCode.NONE);
    assert.equal((await fetch(client, 'topic', 0)).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    const second = await createTopic(client, 'topic');
    assert.notDeepEqual(second.topicId, first.topicId);
    assert.equal((await produce(client, 'topic', testBatch(['new']))).baseOffset, 0);
    for (const again of [false, true]) {
      assert.deepEqual(
        (await readAll(client, 'topic')).map(({ value }) => value),
        ['new'],
        `${again}`,
      );
      cluster.powerCut();
      await cluster.start();
      client = await cluster.connect();
    }
  }));

test('a topic deletion interrupted by a power failure is completed at the next startup', async () => {
  let interrupted = 0;
  for (let seed = 1; seed <= 30; seed++) {
    await simulate({ seed, config: ['moldau.deleted.topic.retention.ms=0'] }, async (cluster) => {
      const client = await cluster.connect();
      await createTopic(client, 'topic', 3);
      for (const partition of [0, 1, 2]) await produce(client, 'topic', testBatch(['a']), { partition });
      const deleted = deleteTopic(client, 'topic').catch(() => undefined);
      await cluster.sleep(cluster.random.integer(300) / 100);
      cluster.powerCut();
      await deleted;
      await cluster.start();
      const { context: broker } = cluster.running.brokers[0]!;
      const known = broker.metadata.image.topics.has('topic');
      assert.equal((await broker.logs.listPartitions()).length, known ? 3 : 0, `seed ${seed}`);
      if (!known) interrupted += 1;
    });
  }
  assert.ok(interrupted > 3 && interrupted < 30, `${interrupted} of 30 deletions had been committed`);
});

test('DeleteTopics accepts names and IDs, and reports unknown ones', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const { topicId } = await createTopic(client, 'a');
    await createTopic(client, 'b');
    const topics = [
      { name: null, topicId },
      { name: 'b' },
      { name: 'none' },
      { name: null, topicId: new Uint8Array(16).fill(4) },
    ];
    const response = await sendRequest(client, deleteTopicsRequest, deleteTopicsResponse, {
      topics,
      timeoutMs: 1000,
    });
    const errors = response.responses.map(({ errorCode }) => errorCode).sort((a, b) => a - b);
    assert.deepEqual(
      errors,
      [0, 0, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID].sort((a, b) => a - b),
    );
    assert.equal((await describeTopic(client, 'a')).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    assert.equal(await deleteTopic(client, 'a'), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  }));

test('DeleteTopics fails if delete.topic.enable is false', () =>
  simulate({ config: ['delete.topic.enable=false'] }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    assert.equal(await deleteTopic(client, 'topic'), ErrorCode.TOPIC_DELETION_DISABLED);
  }));
