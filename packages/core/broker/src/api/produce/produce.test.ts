import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, uuidToString } from '@moldau/protocol';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/messages/produce';
import { BATCH_CRC_AT, batchTimestampType } from '@moldau/protocol/records';
import { testBatch, concatRecords, idempotentBatch, TEST_TIMESTAMP } from '../../../test-support/batches.ts';
import {
  createTopic,
  describeTopic,
  fetch,
  findLeaderIndex,
  newProducerId,
  produce,
  buildProduceRequest,
  readAll,
  PRODUCE_BY_NAME,
} from '../../../test-support/requests/topics.ts';
import { findCoordinator } from '../../../test-support/requests/groups.ts';
import { encodeRequest, type SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';

/** Runs `body` against one broker with a single-partition topic. */
function withTopic(
  configs: Record<string, string>,
  body: (client: SimulatedClient, cluster: SimulatedCluster) => Promise<void>,
): Promise<void> {
  return simulate({}, async (cluster) => {
    const client = await cluster.connect();
    assert.equal((await createTopic(client, 'topic', 1, configs)).errorCode, ErrorCode.NONE);
    await body(client, cluster);
  });
}

const values = async (client: SimulatedClient): Promise<string[]> =>
  (await readAll(client, 'topic')).map(({ value }) => value);

test('acks=1 and acks=all return the base offset once the batch is durable', () =>
  withTopic({}, async (client, cluster) => {
    for (const [i, acks] of [1, -1].entries()) {
      const response = await produce(client, 'topic', testBatch(['a', 'b']), { acks });
      assert.deepEqual(
        [response.errorCode, response.baseOffset, response.logAppendTimeMs, response.logStartOffset],
        [ErrorCode.NONE, 2 * i, -1, 0],
      );
      cluster.powerCut();
      await cluster.start();
      client = await cluster.connect();
      assert.equal((await values(client)).length, 2 * (i + 1));
    }
  }));

test('a request with very many partitions is not overtaken by the next request', () =>
  withTopic({}, async (client) => {
    const texts = Array.from({ length: 350 }, (_, index) => `${index}`);
    const partitionData = texts.map((text) => newPartitionProduceData({ records: testBatch([text]) }));
    const topicData = [newTopicProduceData({ name: 'topic', partitionData })];
    const requests = [
      newProduceRequest({ acks: 0, timeoutMs: 1000, topicData }),
      buildProduceRequest('topic', 0, testBatch(['behind']), 0),
    ];
    // Send both requests in one write.
    client.sendBytes(
      Buffer.concat(requests.map((request) => encodeRequest(produceRequest, request, PRODUCE_BY_NAME, 1))),
    );
    assert.deepEqual(await values(client), [...texts, 'behind']);
  }));

test('acks=0 gets no response and does not affect the next request', () =>
  withTopic({}, async (client) => {
    client.send(produceRequest, buildProduceRequest('topic', 0, testBatch(['silent']), 0), PRODUCE_BY_NAME);
    client.send(produceRequest, buildProduceRequest('none', 0, testBatch(['refused']), 0), PRODUCE_BY_NAME);
    assert.equal((await produce(client, 'topic', testBatch(['loud']))).baseOffset, 1);
    assert.deepEqual(await values(client), ['silent', 'loud']);
  }));

test('rejects invalid acks values', () =>
  withTopic({}, async (client) => {
    for (const acks of [2, -2])
      assert.equal(
        (await produce(client, 'topic', testBatch(['a']), { acks })).errorCode,
        ErrorCode.INVALID_REQUIRED_ACKS,
      );
    assert.deepEqual(await values(client), []);
  }));

test('pipelined requests are appended and acknowledged in order', () =>
  withTopic({}, async (client) => {
    const responses = await Promise.all(
      Array.from({ length: 30 }, (_, i) => produce(client, 'topic', testBatch([`${i}`]))),
    );
    assert.deepEqual(
      responses.map(({ baseOffset }) => baseOffset),
      [...responses.keys()],
    );
    assert.deepEqual(
      await values(client),
      responses.map((_, i) => `${i}`),
    );
  }));

test('a duplicate batch returns its original offset and is not stored again, even after a power failure', () =>
  withTopic({}, async (client, cluster) => {
    const id = await newProducerId(client);
    for (let i = 0; i < 5; i++)
      assert.equal(
        (await produce(client, 'topic', idempotentBatch(['x', 'y'], id, 2 * i))).baseOffset,
        2 * i,
      );
    for (let i = 0; i < 5; i++)
      assert.deepEqual(pick(await produce(client, 'topic', idempotentBatch(['x', 'y'], id, 2 * i))), [
        ErrorCode.NONE,
        2 * i,
      ]);
    cluster.powerCut();
    await cluster.start();
    client = await cluster.connect();
    for (let i = 0; i < 5; i++)
      assert.deepEqual(pick(await produce(client, 'topic', idempotentBatch(['x', 'y'], id, 2 * i))), [
        ErrorCode.NONE,
        2 * i,
      ]);
    assert.equal((await values(client)).length, 10);
  }));

test('a concurrent duplicate is acknowledged only once the original is durable', () =>
  withTopic({}, async (client, cluster) => {
    const id = await newProducerId(client);
    const other = await cluster.connect();
    cluster.disk.faults.slowDown(100);
    let durable = false;
    const first = produce(client, 'topic', idempotentBatch(['x'], id, 0)).finally(() => (durable = true));
    await cluster.sleep(2);
    const again = await produce(other, 'topic', idempotentBatch(['x'], id, 0));
    await cluster.sleep(2);
    assert.deepEqual([pick(again), durable], [[ErrorCode.NONE, 0], true]);
    assert.equal((await first).baseOffset, 0);
    cluster.disk.faults.clear();
    assert.deepEqual(await values(client), ['x']);
  }));

test('rejects a sequence gap, an old epoch, and a new epoch that does not start at sequence 0', () =>
  withTopic({}, async (client) => {
    const id = await newProducerId(client);
    await produce(client, 'topic', idempotentBatch(['a'], id, 0));
    assert.equal(
      (await produce(client, 'topic', idempotentBatch(['c'], id, 2))).errorCode,
      ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    );
    assert.equal((await produce(client, 'topic', idempotentBatch(['b'], id, 1))).baseOffset, 1);
    assert.equal(
      (await produce(client, 'topic', idempotentBatch(['n'], id, 5, 1))).errorCode,
      ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    );
    assert.equal((await produce(client, 'topic', idempotentBatch(['n'], id, 0, 1))).baseOffset, 2);
    assert.equal(
      (await produce(client, 'topic', idempotentBatch(['o'], id, 2, 0))).errorCode,
      ErrorCode.INVALID_PRODUCER_EPOCH,
    );
    assert.deepEqual(await values(client), ['a', 'b', 'n']);
  }));

test('a non-retriable rejection of the first batch does not block the next sequence of a new producer', () =>
  withTopic({ 'max.message.bytes': '200' }, async (client) => {
    const id = await newProducerId(client);
    const [large, next] = await Promise.all([
      produce(client, 'topic', idempotentBatch(['x'.repeat(300)], id, 0)),
      produce(client, 'topic', idempotentBatch(['ok'], id, 1)),
    ]);
    assert.equal(large.errorCode, ErrorCode.MESSAGE_TOO_LARGE);
    // As in Kafka, an unknown producer may start at any sequence, so the second batch is accepted.
    assert.equal(next.errorCode, ErrorCode.NONE);
  }));

test('rejects corrupt, multiple, empty, oversized and control batches with a message and stores nothing', () =>
  withTopic({ 'max.message.bytes': '1000' }, async (client) => {
    const one = testBatch(['a']);
    const corrupt = testBatch(['a']);
    corrupt[corrupt.length - 1]! ^= 1;
    const crc = testBatch(['a']);
    crc[BATCH_CRC_AT]! ^= 1;
    const cases: [string, Uint8Array | null, ErrorCode][] = [
      ['corrupt value', corrupt, ErrorCode.CORRUPT_MESSAGE],
      ['corrupt CRC', crc, ErrorCode.CORRUPT_MESSAGE],
      ['two batches', Buffer.concat([one, one]), ErrorCode.INVALID_RECORD],
      ['no bytes', new Uint8Array(0), ErrorCode.INVALID_RECORD],
      ['null', null, ErrorCode.INVALID_RECORD],
      ['too large', testBatch(['x'.repeat(1000)]), ErrorCode.MESSAGE_TOO_LARGE],
      ['truncated batch', one.subarray(0, 40), ErrorCode.INVALID_RECORD],
      [
        'control batch',
        testBatch(['a'], { control: true, producerId: 1, producerEpoch: 0, baseSequence: 0 }),
        ErrorCode.INVALID_RECORD,
      ],
      [
        'LogAppendTime set by the client',
        testBatch(['a'], { logAppendTime: TEST_TIMESTAMP }),
        ErrorCode.INVALID_TIMESTAMP,
      ],
    ];
    for (const [description, records, error] of cases) {
      const response = await produce(client, 'topic', records);
      assert.deepEqual([description, response.errorCode, response.baseOffset], [description, error, -1]);
      assert.ok((response.errorMessage ?? '').length > 10, description);
    }
    assert.deepEqual(await values(client), []);
  }));

test('LogAppendTime is stored, returned, and repeated for a duplicate', () =>
  withTopic({ 'message.timestamp.type': 'LogAppendTime' }, async (client, cluster) => {
    const id = await newProducerId(client);
    const before = cluster.now();
    const response = await produce(client, 'topic', idempotentBatch(['a'], id, 0));
    assert.ok(response.logAppendTimeMs >= before && response.logAppendTimeMs <= cluster.now());
    const data = await fetch(client, 'topic', 0);
    assert.equal(batchTimestampType(concatRecords(data.records), 0), 'LogAppendTime');
    assert.equal((await readAll(client, 'topic'))[0]!.timestamp, response.logAppendTimeMs);
    await cluster.sleep(50);
    assert.equal(
      (await produce(client, 'topic', idempotentBatch(['a'], id, 0))).logAppendTimeMs,
      response.logAppendTimeMs,
    );
  }));

test('rejects a batch if any timestamp is outside the bounds of the topic', () =>
  withTopic(
    { 'message.timestamp.before.max.ms': '1000', 'message.timestamp.after.max.ms': '2000' },
    async (client, cluster) => {
      const at = (...offsets: number[]) =>
        testBatch(offsets.map(String), { timestamps: offsets.map((offset) => cluster.now() + offset) });
      for (const offsets of [[-1500], [2500], [0, -1500, 0], [0, 2500]]) {
        assert.deepEqual(
          [offsets, (await produce(client, 'topic', at(...offsets))).errorCode],
          [offsets, ErrorCode.INVALID_TIMESTAMP],
        );
      }
      assert.equal((await produce(client, 'topic', at(-900, 1900))).errorCode, ErrorCode.NONE);
    },
  ));

test('a compacted topic requires keys', () =>
  withTopic({ 'cleanup.policy': 'compact' }, async (client) => {
    assert.equal((await produce(client, 'topic', testBatch(['a']))).errorCode, ErrorCode.INVALID_RECORD);
    assert.equal(
      (await produce(client, 'topic', testBatch(['a', 'b'], { keys: ['k'] }))).errorCode,
      ErrorCode.INVALID_RECORD,
    );
    assert.equal(
      (await produce(client, 'topic', testBatch(['a'], { keys: ['k'] }))).errorCode,
      ErrorCode.NONE,
    );
  }));

test('recordErrors lists the invalid records in versions that support it', () =>
  withTopic(
    {
      'cleanup.policy': 'compact',
      'message.timestamp.before.max.ms': '1000',
      'message.timestamp.after.max.ms': '2000',
    },
    async (client, cluster) => {
      const keys: string[] = [];
      keys[0] = 'k';
      keys[2] = 'k';
      keys[4] = 'k';
      const now = cluster.now();
      const response = await produce(
        client,
        'topic',
        testBatch(['a', 'b', 'c', 'd', 'e'], { keys, timestamps: Array.from({ length: 5 }, () => now) }),
      );
      assert.equal(response.errorCode, ErrorCode.INVALID_RECORD);
      assert.match(response.errorMessage ?? '', /^2 of the records .* with a key/);
      assert.deepEqual(
        response.recordErrors.map(({ batchIndex }) => batchIndex),
        [1, 3],
      );
      assert.match(response.recordErrors[0]!.batchIndexErrorMessage ?? '', /with a key/);
      const late = await produce(
        client,
        'topic',
        testBatch(['a', 'b', 'c', 'd', 'e'], { keys, timestamps: [now, now, now + 5000, now, now - 5000] }),
      );
      assert.equal(late.errorCode, ErrorCode.INVALID_TIMESTAMP);
      assert.deepEqual(
        late.recordErrors.map(({ batchIndex }) => batchIndex),
        [1, 2, 3, 4],
      );
      const old = await produce(client, 'topic', testBatch(['a']), { version: 7 });
      assert.deepEqual([old.errorCode, old.recordErrors], [ErrorCode.INVALID_RECORD, []]);
    },
  ));

test('unknown topics, partitions and topic IDs return errors, and Produce does not create topics', () =>
  withTopic({}, async (client) => {
    assert.equal(
      (await produce(client, 'none', testBatch(['a']))).errorCode,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    );
    assert.equal(
      (await produce(client, 'topic', testBatch(['a']), { partition: 1 })).errorCode,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    );
    assert.equal(
      (await produce(client, 'topic', testBatch(['a']), { partition: -1 })).errorCode,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    );
    assert.equal((await describeTopic(client, 'none')).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    const { topicId } = await describeTopic(client, 'topic');
    for (const [id, error] of [
      [topicId, ErrorCode.NONE],
      [new Uint8Array(16).fill(9), ErrorCode.UNKNOWN_TOPIC_ID],
      [new Uint8Array(16), ErrorCode.UNKNOWN_TOPIC_ID],
    ] as const) {
      const partitionData = [newPartitionProduceData({ index: 0, records: testBatch(['by id']) })];
      const message = newProduceRequest({
        acks: -1,
        topicData: [newTopicProduceData({ topicId: id, partitionData })],
      });
      const response = await client.request(produceRequest, produceResponse, message, 13);
      assert.equal(response.responses[0]!.partitionResponses[0]!.errorCode, error);
      assert.deepEqual([...response.responses[0]!.topicId], [...id]);
    }
  }));

test('a batch does not overtake one that was rejected before the broker knew the topic ID', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const topicId = new Uint8Array(16).fill(9);
    const send = async (value: string, sequence: number): Promise<number> => {
      const partitionData = [newPartitionProduceData({ records: idempotentBatch([value], 7, sequence) })];
      const topicData = [newTopicProduceData({ topicId, partitionData })];
      const message = newProduceRequest({ acks: -1, topicData });
      const response = await client.request(produceRequest, produceResponse, message, 13);
      return response.responses[0]!.partitionResponses[0]!.errorCode;
    };
    assert.equal(await send('a', 0), ErrorCode.UNKNOWN_TOPIC_ID);
    // In a cluster, a client can learn of a new topic before the topic's leader does.
    const { id, context } = cluster.running.brokers[0]!;
    const partitions = [{ leader: id, leaderEpoch: 0, replicas: [id], isr: [id] }];
    const topic = { name: 'topic', id: uuidToString(topicId), internal: false, partitions, configs: {} };
    await context.metadata.propose(() => ({
      changes: [{ kind: 'topic-created', ...topic }],
      response: undefined,
    }));
    assert.equal(await send('b', 1), ErrorCode.UNKNOWN_TOPIC_ID);
    assert.deepEqual([await send('a', 0), await send('b', 1)], [ErrorCode.NONE, ErrorCode.NONE]);
    assert.deepEqual(await values(client), ['a', 'b']);
  }));

test('an error in one partition does not affect the others in the request', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 3);
    const corrupt = testBatch(['bad']);
    corrupt[corrupt.length - 1]! ^= 1;
    const partitionData = [testBatch(['good']), corrupt, testBatch(['good'])].map((records, index) =>
      newPartitionProduceData({ index, records }),
    );
    const message = newProduceRequest({
      acks: -1,
      topicData: [newTopicProduceData({ name: 'topic', partitionData })],
    });
    const response = await client.request(produceRequest, produceResponse, message, PRODUCE_BY_NAME);
    const errors = response.responses[0]!.partitionResponses.map(({ errorCode }) => errorCode);
    assert.deepEqual(errors, [ErrorCode.NONE, ErrorCode.CORRUPT_MESSAGE, ErrorCode.NONE]);
  }));

test('rejects writes to internal topics', () =>
  withTopic({}, async (client) => {
    await findCoordinator(client, 'g');
    assert.equal(
      (await produce(client, '__consumer_offsets', testBatch(['a'], { keys: ['k'] }))).errorCode,
      ErrorCode.INVALID_TOPIC_EXCEPTION,
    );
  }));

test('a non-leader returns NOT_LEADER_OR_FOLLOWER with the current leader', () =>
  simulate({ brokers: 3 }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1, {}, 3);
    const leader = await findLeaderIndex(cluster, client, 'topic', 0);
    const { id } = cluster.running.brokers[leader]!;
    const wrong = await cluster.connect((leader + 1) % 3);
    const response = await wrong.request(
      produceRequest,
      produceResponse,
      buildProduceRequest('topic', 0, testBatch(['a'])),
      PRODUCE_BY_NAME,
    );
    const partition = response.responses[0]!.partitionResponses[0]!;
    assert.equal(partition.errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.deepEqual([partition.currentLeader.leaderId, partition.currentLeader.leaderEpoch], [id, 0]);
    assert.deepEqual(
      response.nodeEndpoints.map(({ nodeId, port }) => [nodeId, port]),
      [[id, cluster.address(leader).port]],
    );
    assert.equal(
      (await produce(await cluster.connect(leader), 'topic', testBatch(['a']))).errorCode,
      ErrorCode.NONE,
    );
  }));

test('a full disk returns KAFKA_STORAGE_ERROR, and writes resume once there is space', () =>
  withTopic({}, async (client, cluster) => {
    const id = await newProducerId(client);
    await produce(client, 'topic', idempotentBatch(['before'], id, 0));
    cluster.disk.setCapacity(0);
    let failed = 0;
    const big = 'x'.repeat(700_000);
    let sequence = 1;
    // Space that the write-ahead log has preallocated must fill up first.
    while (failed === 0 && sequence < 500) {
      const response = await produce(client, 'topic', idempotentBatch([big], id, sequence));
      if (response.errorCode === ErrorCode.NONE) sequence += 1;
      else {
        assert.equal(response.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
        failed += 1;
      }
    }
    assert.equal(failed, 1);
    cluster.disk.setCapacity(2 ** 40);
    for (let attempts = 0; attempts < 100; attempts++) {
      const response = await produce(client, 'topic', idempotentBatch(['after'], id, sequence));
      if (response.errorCode === ErrorCode.NONE) break;
      assert.equal(response.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
      await cluster.sleep(100);
    }
    const read = await values(client);
    assert.deepEqual([read.length, read[0], read.at(-1)], [sequence + 1, 'before', 'after']);
    assert.equal(cluster.fatal, undefined);
  }));

test('batches that failed for lack of space are stored exactly once when retried', () =>
  withTopic({}, async (client, cluster) => {
    const id = await newProducerId(client);
    await produce(client, 'topic', idempotentBatch(['a'], id, 0));
    for (const operation of ['write', 'resize'] as const)
      cluster.disk.faults.fail({ operation, path: '/logs', code: 'NO_SPACE', times: Infinity });
    const send = () =>
      Promise.all(
        ['b', 'c'].map((value, i) => produce(client, 'topic', idempotentBatch([value], id, 1 + i))),
      );
    const rejected = await send();
    assert.deepEqual(
      rejected.map(({ errorCode }) => errorCode),
      [ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.KAFKA_STORAGE_ERROR],
    );
    cluster.disk.faults.clear();
    let responses = await send();
    for (
      let attempts = 0;
      attempts < 100 && responses.some(({ errorCode }) => errorCode !== ErrorCode.NONE);
      attempts++
    ) {
      await cluster.sleep(100);
      responses = await send();
    }
    assert.deepEqual(responses.map(pick), [
      [ErrorCode.NONE, 1],
      [ErrorCode.NONE, 2],
    ]);
    assert.deepEqual(await values(client), ['a', 'b', 'c']);
    assert.equal(cluster.fatal, undefined);
  }));

test('a failed fsync acknowledges nothing and stops the broker', () =>
  withTopic({}, async (client, cluster) => {
    await produce(client, 'topic', testBatch(['kept']));
    cluster.disk.faults.fail({ operation: 'sync', times: Infinity });
    const response = await produce(client, 'topic', testBatch(['lost']));
    assert.equal(response.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    assert.match(cluster.fatal?.message ?? '', /sync/i);
    cluster.disk.faults.clear();
    cluster.powerCut();
    await cluster.start();
    assert.equal((await values(await cluster.connect()))[0], 'kept');
  }));

function pick(response: { errorCode: number; baseOffset: number }): [number, number] {
  return [response.errorCode, response.baseOffset];
}

test('min.insync.replicas applies to acks=all but not to acks=1', () =>
  withTopic({ 'min.insync.replicas': '2' }, async (client) => {
    const rejected = await produce(client, 'topic', testBatch(['all']), { acks: -1 });
    assert.equal(rejected.errorCode, ErrorCode.NOT_ENOUGH_REPLICAS);
    assert.equal((await produce(client, 'topic', testBatch(['one']), { acks: 1 })).errorCode, ErrorCode.NONE);
    assert.deepEqual(await values(client), ['one']);
  }));
