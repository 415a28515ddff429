import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, uuidToString } from '@moldau/protocol';
import { buildBatch, checkBatch, concatRecords } from '@moldau/protocol/records';
import { produceRequest, produceResponse } from '@moldau/protocol/messages/produce';
import { ConfigResourceType } from '../../config/config-resource.ts';
import { RemoteShareStateStore } from '../../share/share-state-store.ts';
import { recordsIn, testBatch } from '../../../test-support/batches.ts';
import {
  createTopic,
  produce,
  PRODUCE_BY_NAME,
  buildProduceRequest,
} from '../../../test-support/requests/topics.ts';
import { setConfig } from '../../../test-support/requests/configs.ts';
import { sendForErrorCodes } from '../../../test-support/requests/send-request.ts';
import { summarizeShareFetch, parseAcks, ShareMember } from '../../../test-support/requests/share.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate, type SimulatedCluster } from '../../../test-support/simulation/simulated-cluster.ts';
import {
  addPartitions,
  endTransaction,
  initProducerWithRetry,
  transactional,
  connectToTxnCoordinator,
} from '../../../test-support/requests/transactions.ts';
import { isAborted } from './acquire-records.ts';

interface Fixture {
  readonly cluster: SimulatedCluster;
  readonly producer: SimulatedClient;
  readonly first: ShareMember;
  readonly second: ShareMember;
}

/** Runs `body` against one broker, with two members of a group that starts at the beginning of `jobs`. */
function withMembers(
  body: (fixture: Fixture) => Promise<void>,
  config: readonly string[] = [],
): Promise<void> {
  return simulate({ config }, async (cluster) => {
    const producer = await cluster.connect();
    await createTopic(producer, 'jobs');
    const first = await ShareMember.create(await cluster.connect(), 'jobs', 1);
    const second = await ShareMember.create(await cluster.connect(), 'jobs', 2);
    assert.equal(await first.initializeState(), ErrorCode.NONE);
    await body({ cluster, producer, first, second });
  });
}

test('an accepted record is never redelivered, even after a crash', () =>
  withMembers(async ({ cluster, producer, first, second }) => {
    await produce(producer, 'jobs', testBatch(['a', 'b']));
    await produce(producer, 'jobs', testBatch(['c']));
    assert.equal(await first.fetchSummary([], { maxRecords: 1 }), 'a x1, b x1');
    assert.equal(await second.fetchSummary(), 'c x1');
    const response = await first.fetch(parseAcks('0 0 1', '1 1 2'));
    assert.equal(response.responses[0]?.partitions[0]?.acknowledgeErrorCode, ErrorCode.NONE);
    assert.equal(summarizeShareFetch(response), 'b x2');
    cluster.processCrash();
    await cluster.start();
    const third = await ShareMember.create(await cluster.connect(), 'jobs', 3);
    assert.equal(await third.fetchSummary(), 'b x2, c x1', 'in-flight records are redelivered');
  }));

test('each new record goes to exactly one waiting member', () =>
  withMembers(async ({ producer, first, second }) => {
    const waiting = [first, second].map((member) =>
      member.fetchSummary([], { maxWaitMs: 60_000, maxRecords: 1 }),
    );
    await produce(producer, 'jobs', testBatch(['a']));
    await produce(producer, 'jobs', testBatch(['b']));
    assert.deepEqual((await Promise.all(waiting)).toSorted(), ['a x1', 'b x1']);
    assert.equal(await first.fetchSummary([], { maxWaitMs: 100 }), '', 'the wait times out');
  }));

test('a waiting member gets records that another member released or whose lock expired', () =>
  withMembers(async ({ cluster, producer, first, second }) => {
    await produce(producer, 'jobs', testBatch(['a', 'b']));
    assert.equal(await first.fetchSummary(), 'a x1, b x1');
    const waiting = second.fetchSummary([], { maxWaitMs: 60_000 });
    await first.acknowledge(parseAcks('1 1 2'));
    assert.equal(await waiting, 'b x2');
    // The first record's acquisition lock lasts 30 seconds.
    const before = cluster.now();
    assert.equal(await second.fetchSummary([], { maxWaitMs: 60_000 }), 'a x2');
    assert.ok(cluster.now() - before > 25_000);
    const late = await first.acknowledge(parseAcks('0 0 1'));
    assert.equal(late.responses[0]?.partitions[0]?.errorCode, ErrorCode.INVALID_RECORD_STATE);
  }));

test('closing a session or its connection releases the acquired records', () =>
  withMembers(async ({ cluster, producer, first, second }) => {
    await produce(producer, 'jobs', testBatch(['a']));
    await first.fetchSummary();
    await first.acknowledge([], true);
    assert.equal(await second.fetchSummary(), 'a x2');
    second.client.disconnect();
    const third = await ShareMember.create(await cluster.connect(), 'jobs', 3);
    assert.equal(await third.fetchSummary([], { maxWaitMs: 1000 }), 'a x3');
  }));

test('record_limit acquires at most maxRecords, even within a batch', () =>
  withMembers(async ({ producer, first, second }) => {
    await produce(producer, 'jobs', testBatch(['a', 'b', 'c']));
    assert.equal(await first.fetchSummary([], { maxBytes: 0 }), '', 'maxBytes=0 acquires nothing');
    assert.equal(await first.fetchSummary([], { maxRecords: 2, shareAcquireMode: 1 }), 'a x1, b x1');
    assert.equal(await second.fetchSummary([], { maxRecords: 2, shareAcquireMode: 1 }), 'c x1');
  }));

test('a record is archived and logged when it reaches the delivery limit', () =>
  withMembers(async ({ cluster, producer, first }) => {
    await produce(producer, 'jobs', testBatch(['poison']));
    await produce(producer, 'jobs', testBatch(['good']));
    assert.equal(await first.fetchSummary([], { maxRecords: 1 }), 'poison x1');
    for (const count of [2, 3, 4, 5])
      assert.equal(await first.fetchSummary(parseAcks('0 0 2'), { maxRecords: 1 }), `poison x${count}`);
    assert.equal(await first.fetchSummary(parseAcks('0 0 2')), 'good x1');
    assert.match(cluster.logged.join('\n'), /delivery limit reached/);
  }));

test('rejects invalid requests, unknown sessions and wrong epochs', () =>
  withMembers(async ({ first }) => {
    const errorAtEpoch = async (epoch: number, overrides = {}): Promise<number> => {
      first.epoch = epoch;
      return (await first.fetch([], overrides)).errorCode;
    };
    assert.equal(await errorAtEpoch(0, { memberId: '' }), ErrorCode.INVALID_REQUEST);
    assert.equal(await errorAtEpoch(1), ErrorCode.SHARE_SESSION_NOT_FOUND);
    assert.equal(await errorAtEpoch(0), ErrorCode.NONE);
    assert.equal(await errorAtEpoch(2), ErrorCode.INVALID_SHARE_SESSION_EPOCH);
    first.epoch = 1;
    for (const invalid of ['1 0 1', '0 1 1 1 1', '0 0 4', '0 0 9', '0 0']) {
      const response = await first.fetch(parseAcks(invalid));
      assert.equal(
        response.responses[0]?.partitions[0]?.acknowledgeErrorCode,
        ErrorCode.INVALID_REQUEST,
        invalid,
      );
    }
    first.epoch = 0;
    assert.equal((await first.acknowledge([])).errorCode, ErrorCode.INVALID_SHARE_SESSION_EPOCH);
  }));

test('the last entry wins if a partition is listed twice', () =>
  withMembers(async ({ producer, first }) => {
    await produce(producer, 'jobs', testBatch(['a', 'b']));
    await first.fetchSummary();
    const topic = (type: number) => ({
      topicId: first.topicId,
      partitions: [{ partitionIndex: 0, acknowledgementBatches: parseAcks(`0 1 ${type}`), claims: [] }],
    });
    const response = await first.fetch([], { topics: [topic(1), topic(2)] });
    assert.equal(response.responses[0]?.partitions[0]?.acknowledgeErrorCode, ErrorCode.NONE);
    assert.equal(summarizeShareFetch(response), 'a x2, b x2', 'released, not accepted');
  }));

test('a read_committed group waits for transactions to end and skips aborted records', () =>
  withMembers(async ({ cluster, producer: client, first, second }) => {
    const group = { resourceType: ConfigResourceType.GROUP, resourceName: first.groupId };
    assert.equal(await setConfig(client, group, 'share.isolation.level', 'read_committed'), ErrorCode.NONE);
    const coordinator = await connectToTxnCoordinator(cluster, client, 'x');
    let producer = await initProducerWithRetry(cluster, coordinator, 'x');
    const write = async (value: string): Promise<void> => {
      await addPartitions(coordinator, producer, 'jobs', [0]);
      const message = {
        ...buildProduceRequest('jobs', 0, transactional([value], producer)),
        transactionalId: 'x',
      };
      await client.request(produceRequest, produceResponse, message, PRODUCE_BY_NAME);
    };
    await write('aborted');
    await produce(client, 'jobs', testBatch(['behind']));
    assert.equal(await first.fetchSummary(), '');
    const waiting = second.fetchSummary([], { maxWaitMs: 60_000 });
    ({ producer } = await endTransaction(coordinator, producer, false));
    assert.equal(await waiting, 'behind x1');
    await write('committed');
    await endTransaction(coordinator, producer, true);
    assert.equal(await first.fetchSummary([], { maxWaitMs: 60_000 }), 'committed x1');
    const state = cluster.running.brokers[0]?.context.shares.partitions.find({
      groupId: first.groupId,
      topicId: uuidToString(first.topicId),
      partition: 0,
    });
    // Markers are delivered, and clients acknowledge them as gaps.
    await first.acknowledge(parseAcks('3 4 1 0'));
    await second.acknowledge(parseAcks('1 2 1 0'));
    assert.equal(state?.state.startOffset, 5, 'aborted records need no acknowledgement');
  }));

test('lists a partition without records only in the response that adds it to the session', () =>
  withMembers(async ({ first }) => {
    const listed = async (overrides = {}): Promise<number[]> =>
      (await first.fetch([], overrides)).responses.flatMap(({ partitions }) =>
        partitions.map(({ errorCode }) => errorCode),
      );
    const topics = [
      { topicId: first.topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [], claims: [] }] },
    ];
    assert.deepEqual(await listed(), [ErrorCode.NONE]);
    assert.deepEqual(await listed({ topics }), []);
    await listed({ forgottenTopicsData: [{ topicId: first.topicId, partitions: [0] }] });
    assert.deepEqual(await listed({ topics }), [ErrorCode.NONE]);
  }));

test('lists no partition if the request that opens the session has maxRecords 0', () =>
  withMembers(async ({ first }) => {
    const { errorCode, responses } = await first.fetch([], { maxRecords: 0 });
    assert.deepEqual([errorCode, responses], [ErrorCode.NONE, []]);
  }));

test('returns INVALID_RECORD_STATE for a renewal when the group has disabled renewals', () =>
  withMembers(async ({ producer, first }) => {
    const group = { resourceType: ConfigResourceType.GROUP, resourceName: first.groupId };
    await setConfig(producer, group, 'share.renew.acknowledge.enable', 'false');
    await produce(producer, 'jobs', testBatch(['a']));
    await first.fetchSummary();
    const response = await first.acknowledge(parseAcks('0 0 4'));
    assert.equal(response.responses[0]?.partitions[0]?.errorCode, ErrorCode.INVALID_RECORD_STATE);
  }));

test("confirms a worker's renewal or claim only if its lock is stored", (t) =>
  withMembers(async ({ producer, first }) => {
    await produce(producer, 'jobs', testBatch(['a']));
    assert.equal(await first.fetchSummary([], { isWorker: true }), 'a x1');
    const renew = async () =>
      (await first.acknowledge(parseAcks('0 0 4'))).responses[0]?.partitions[0]?.errorCode;
    const claim = async () => {
      const claims = [{ offset: 0, leaderEpoch: 0, deliveryCount: 1, isFinished: false }];
      const topics = [
        { topicId: first.topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [], claims }] },
      ];
      const response = await first.fetch([], { isWorker: true, maxRecords: 0, topics });
      return response.responses[0]?.partitions[0]?.errorCode;
    };
    const unavailable = ErrorCode.COORDINATOR_NOT_AVAILABLE;
    const failWrites = () =>
      t.mock.method(RemoteShareStateStore.prototype, 'write', async () => unavailable).mock;
    const outage = failWrites();
    assert.deepEqual([await renew(), await claim()], [unavailable, unavailable]);
    outage.restore();
    assert.equal(await claim(), ErrorCode.NONE);
    // A job whose lock is stored survives an outage of the share coordinator.
    failWrites();
    assert.equal(await renew(), ErrorCode.NONE);
  }));

test('rejects a negative by_duration', () =>
  withMembers(async ({ producer, first }) => {
    const group = { resourceType: ConfigResourceType.GROUP, resourceName: first.groupId };
    const error = await setConfig(producer, group, 'share.auto.offset.reset', 'by_duration:-PT1H');
    assert.equal(error, ErrorCode.INVALID_CONFIG);
  }));

for (const codec of ['none', 'gzip'] as const)
  test(`sends only the acquired records of a batch to a member that asks for that (${codec})`, () =>
    simulate({}, async (cluster) => {
      const client = await cluster.connect();
      await createTopic(client, 'photos');
      const member = await ShareMember.create(client, 'photos');
      await member.initializeState();
      const values = Array.from({ length: 100 }, () =>
        Buffer.from(cluster.random.bytes(100)).toString('hex'),
      );
      await produce(client, 'photos', testBatch(values, { codec }));
      const download = async (trimsBatches: boolean) => {
        const { responses } = await member.fetch([], { shareAcquireMode: 1, maxRecords: 2, trimsBatches });
        const bytes = concatRecords(responses[0]!.partitions[0]!.records);
        assert.equal(checkBatch(bytes, 0, bytes.length, 'log'), undefined);
        return recordsIn(bytes).map(({ offset, value }) => `${offset} ${value}`);
      };
      assert.equal((await download(false)).length, 100);
      assert.deepEqual(await download(true), [`2 ${values[2]}`, `3 ${values[3]}`]);
    }));

test('a session does not visit a partition whose records are finished, until the next append', (t) =>
  withMembers(async ({ cluster, producer, first, second }) => {
    await produce(producer, 'jobs', testBatch(['a']));
    await first.fetch();
    await first.fetch(parseAcks('0 0 1'));
    await second.fetch();
    const visits = t.mock.method(cluster.running.brokers[0]!.context.shares.partitions, 'get');
    for (const member of [first, second]) await member.fetch([], { maxWaitMs: 100 });
    assert.equal(visits.mock.callCount(), 0);
    await produce(producer, 'jobs', testBatch(['b']));
    assert.equal(await first.fetchSummary(), 'b x1');
    await first.acknowledge(parseAcks('1 1 2'));
    assert.equal(await second.fetchSummary(), 'b x2');
  }));

test('rejects overlapping acknowledgements, and any in the request that opens a session', () =>
  withMembers(async ({ producer, first }) => {
    await produce(producer, 'jobs', testBatch(['a', 'b']));
    await first.fetch();
    const { responses } = await first.acknowledge(parseAcks('0 1 1', '1 1 2'));
    assert.equal(responses[0]?.partitions[0]?.errorCode, ErrorCode.INVALID_REQUEST);
    first.epoch = 0;
    assert.equal((await first.fetch(parseAcks('0 1 1'))).errorCode, ErrorCode.INVALID_REQUEST);
  }));

test('an acknowledgement that is not stored fails, and its record is delivered again', (t) =>
  withMembers(async ({ producer, first, second }) => {
    await produce(producer, 'jobs', testBatch(['a']));
    await first.fetch();
    const unavailable = ErrorCode.COORDINATOR_NOT_AVAILABLE;
    t.mock.method(RemoteShareStateStore.prototype, 'write', async () => unavailable, { times: 1 });
    const { responses } = await first.acknowledge(parseAcks('0 0 1'));
    assert.equal(responses[0]?.partitions[0]?.errorCode, unavailable);
    assert.equal(await second.fetchSummary([], { maxWaitMs: 60_000 }), 'a x2');
  }));

test('a leader whose write is fenced by a reset continues from the new start offset', () =>
  withMembers(async ({ producer, first, second }) => {
    for (const value of ['a', 'b', 'c']) await produce(producer, 'jobs', testBatch([value]));
    assert.equal(await first.fetchSummary([], { maxRecords: 1 }), 'a x1');
    await second.initializeState(2, 2);
    const { responses } = await first.acknowledge(parseAcks('0 0 1'));
    assert.equal(responses[0]?.partitions[0]?.errorCode, ErrorCode.FENCED_STATE_EPOCH);
    assert.equal(await first.fetchSummary(), 'c x1');
  }));

test('skips the records that were deleted before their delivery, and warns', () =>
  withMembers(async ({ cluster, producer, first }) => {
    for (const value of ['a', 'b']) await produce(producer, 'jobs', testBatch([value]));
    const topics = [{ name: 'jobs', partitions: [{ partitionIndex: 0, offset: 1 }] }];
    await sendForErrorCodes(producer, 'DeleteRecords', { topics });
    assert.equal(await first.fetchSummary(), 'b x1');
    assert.match(cluster.logged.join(), /deleted before a share group had finished them/);
  }));

for (const [reset, expected] of [
  ['by_duration:PT1M', ''],
  ['by_duration:PT31M', '30 x1'],
  ['by_duration:PT1H31M', '90 x1, 30 x1'],
  ['by_duration:P1D', '600 x1, 90 x1, 30 x1'],
] as const)
  test(`share.auto.offset.reset=${reset} starts at the first record of that period`, () =>
    withMembers(async ({ cluster, producer }) => {
      for (const minutes of [2000, 600, 90, 30]) {
        const timestamp = cluster.now() - minutes * 60_000;
        await produce(
          producer,
          'jobs',
          buildBatch({ records: [{ timestamp, key: null, value: Buffer.from(`${minutes}`) }] }),
        );
      }
      const member = await ShareMember.create(producer, 'jobs', 3, 'new');
      const group = { resourceType: ConfigResourceType.GROUP, resourceName: 'new' };
      await setConfig(producer, group, 'share.auto.offset.reset', reset);
      await member.initializeState(-1);
      assert.equal(await member.fetchSummary(), expected);
    }));

test('an abort hides only the batches of its own producer and transaction', () => {
  const aborted = [{ producerId: 1, firstOffset: 5, lastOffset: 8, lastStableOffset: 9 }];
  const isHidden = (producerId: number, offset: number): boolean =>
    isAborted(
      transactional(['a'], { transactionalId: 'x', producerId, producerEpoch: 0 }),
      0,
      offset,
      aborted,
    );
  assert.deepEqual(
    [isHidden(1, 4), isHidden(1, 5), isHidden(2, 6), isHidden(1, 9)],
    [false, true, false, false],
  );
});
