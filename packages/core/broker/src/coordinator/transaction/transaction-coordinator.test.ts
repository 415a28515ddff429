// Tests what the golden scenarios cannot check against Apache Kafka: durability, delayed markers, restarts
// and timeouts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { MemoryCoordinatorLog } from '../../../test-support/coordinator/memory-coordinator-log.ts';
import { TransactionTranscript } from '../../../test-support/coordinator/transaction/transaction-transcript.ts';
import { TransactionCoordinatorFixture } from '../../../test-support/coordinator/transaction/transaction-coordinator-fixture.ts';
import type { TransactionCoordinatorConfig } from './transaction-coordinator-config.ts';

async function setUp(config: Partial<TransactionCoordinatorConfig> = {}) {
  const fixture = await TransactionCoordinatorFixture.start(config);
  const t = new TransactionTranscript(fixture.scenarioEnv());
  return { fixture, t };
}

/** Sets up an open transaction of producer `a` in two partitions. */
async function setUpWithTransaction(config: Partial<TransactionCoordinatorConfig> = {}) {
  const setup = await setUp(config);
  await setup.t.init('a');
  await setup.t.add('a', ['orders-0', 'payments-1'], { version: 5 });
  setup.t.read();
  return setup;
}

const lines = (...text: string[]): string => text.join('\n');

void test('sends no response before its records are durable, and no marker before the prepare record is', async () => {
  const { fixture, t } = await setUp();
  await t.init('a');
  fixture.autoFlush = false;
  const { id: producerId, epoch: producerEpoch } = t.producer('a');
  const request = { transactionalId: 'x', producerId, producerEpoch };
  const responses: string[] = [];
  const { coordinator } = fixture;
  void coordinator
    .addPartitionsToTxn(
      {
        transactions: [{ ...request, verifyOnly: false, topics: [{ name: 'orders', partitions: [0] }] }],
        v3AndBelowTransactionalId: '',
        v3AndBelowProducerId: 0,
        v3AndBelowProducerEpoch: 0,
        v3AndBelowTopics: [],
      },
      { apiVersion: 5 },
    )
    .then(() => responses.push('added'));
  void coordinator
    .endTxn({ ...request, committed: true }, { apiVersion: 5 })
    .then(() => responses.push('ended'));
  await fixture.tick();
  assert.deepEqual(responses, []);
  fixture.log.flush(1);
  await fixture.tick();
  assert.deepEqual(responses, ['added']);
  assert.deepEqual(fixture.markerRequests, []);
  fixture.log.flush(1);
  await fixture.tick();
  assert.deepEqual(responses, ['added', 'ended']);
  assert.equal(fixture.written.length, 1);
});

void test('a discarded commit writes no markers and the transaction can still be aborted', async () => {
  const { fixture, t } = await setUpWithTransaction();
  fixture.autoFlush = false;
  const { id: producerId, epoch: producerEpoch } = t.producer('a');
  const commit = fixture.coordinator.endTxn(
    { transactionalId: 'x', producerId, producerEpoch, committed: true },
    { apiVersion: 5 },
  );
  fixture.log.discard();
  assert.equal((await commit).errorCode, ErrorCode.COORDINATOR_NOT_AVAILABLE);
  fixture.autoFlush = true;
  assert.deepEqual(fixture.written, []);
  await t.describe();
  await t.abort('a');
  assert.equal(
    t.read(),
    lines('describe', '  NONE Ongoing P1/0 begun orders-0 payments-1', 'a aborts', '  NONE P1/1'),
  );
  assert.deepEqual(
    fixture.written.map(({ topic, partition, committed, producerEpoch: epoch }) => [
      topic,
      partition,
      committed,
      epoch,
    ]),
    [
      ['orders', 0, false, 1],
      ['payments', 1, false, 1],
    ],
  );
});

void test('all requests get CONCURRENT_TRANSACTIONS until the markers are written', async () => {
  const { fixture, t } = await setUpWithTransaction();
  fixture.writeMarker = ({ topic }) =>
    topic === 'payments' ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.NONE;
  t.copy('a', 'before');
  await t.commit('a');
  await t.init('b');
  await t.add('a', ['orders-1'], { version: 5 });
  await t.commit('before');
  await t.abort('before');
  await t.commit('a');
  await t.abort('a');
  await t.verify('a', ['orders-0']);
  await t.describe();
  assert.equal(
    t.read(),
    lines(
      'a commits',
      '  NONE P1/1',
      'b inits',
      '  CONCURRENT_TRANSACTIONS -',
      'a adds orders-1 (version 5)',
      '  orders-1 CONCURRENT_TRANSACTIONS',
      'before commits',
      '  CONCURRENT_TRANSACTIONS -',
      'before aborts',
      '  CONCURRENT_TRANSACTIONS -',
      'a commits',
      '  CONCURRENT_TRANSACTIONS -',
      'a aborts',
      '  CONCURRENT_TRANSACTIONS -',
      "a's orders-0 verified",
      '  orders-0 CONCURRENT_TRANSACTIONS',
      'describe',
      '  NONE PrepareCommit P1/1 begun orders-0 payments-1',
    ),
  );
  fixture.writeMarker = () => ErrorCode.NONE;
  await fixture.advance(2_000);
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE CompleteCommit P1/1 begun'));
  assert.equal(fixture.written.length, 2, 'written markers are not sent again');
});

void test('a restart resumes prepared transactions with a new coordinator epoch and waits for partition leaders', async () => {
  const { fixture, t } = await setUpWithTransaction();
  fixture.writeMarker = () => Promise.reject(new Error('cut off'));
  await t.commit('a');
  fixture.writeMarker = () => ErrorCode.NONE;
  // The partitions have no leaders yet, as after a full cluster restart (KAFKA-20734).
  fixture.findLeader = () => -1;
  await fixture.restart();
  await fixture.advance(60_000);
  t.read();
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE PrepareCommit P1/1 begun orders-0 payments-1'));
  assert.equal(fixture.delays.length > 0, true, 'the delayed markers are reported');
  fixture.findLeader = (topic) => (topic === 'orders' ? 1 : 2);
  await fixture.advance(2_000);
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE CompleteCommit P1/1 begun'));
  assert.deepEqual(
    fixture.written.map(({ topic, partition, committed, coordinatorEpoch, transactionVersion }) => ({
      at: `${topic}-${partition}`,
      committed,
      coordinatorEpoch,
      transactionVersion,
    })),
    [
      { at: 'orders-0', committed: true, coordinatorEpoch: 2, transactionVersion: 2 },
      { at: 'payments-1', committed: true, coordinatorEpoch: 2, transactionVersion: 2 },
    ],
  );
});

void test('a partition of a deleted topic needs no marker', async () => {
  const { fixture, t } = await setUpWithTransaction();
  fixture.topics.delete('payments');
  await t.abort('a');
  await t.describe();
  assert.equal(t.read(), lines('a aborts', '  NONE P1/1', 'describe', '  NONE CompleteAbort P1/1 begun'));
  assert.deepEqual(
    fixture.written.map(({ topic }) => topic),
    ['orders'],
  );
});

void test('a coordinator stops sending markers when it resigns and resumes when it is elected', async () => {
  const { fixture, t } = await setUpWithTransaction();
  fixture.writeMarker = () => ErrorCode.NOT_LEADER_OR_FOLLOWER;
  await t.commit('a');
  fixture.coordinator.onResignation(0);
  const before = fixture.markerRequests.length;
  await fixture.advance(10_000);
  assert.equal(fixture.markerRequests.length, before);
  assert.equal(fixture.coordinator.pendingMarkers, 0);
  t.read();
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NOT_COORDINATOR P2/0 0'));
  fixture.writeMarker = () => ErrorCode.NONE;
  await fixture.becomeLeader();
  await fixture.flushAll();
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE CompleteCommit P1/1 begun'));
});

void test('retries writing the completion record after a failed append', async () => {
  const { fixture, t } = await setUpWithTransaction();
  let failAppends = true;
  fixture.writeMarker = () => {
    if (failAppends) fixture.log.appendError = new Error('full');
    return ErrorCode.NONE;
  };
  await t.commit('a');
  assert.equal(fixture.errors.length, 1);
  failAppends = false;
  fixture.log.appendError = undefined;
  await fixture.advance(1_000);
  t.read();
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE CompleteCommit P1/1 begun'));
});

void test('rejects requests with COORDINATOR_LOAD_IN_PROGRESS during loading', async () => {
  const { fixture, t } = await setUpWithTransaction({ loadWaitMs: 0 });
  fixture.coordinator.close();
  let loaded: () => void = () => {};
  const slow = fixture.log.restarted();
  const load = slow.load.bind(slow);
  slow.load = async (visitor) => {
    await new Promise<void>((resolve) => {
      loaded = resolve;
    });
    return load(visitor);
  };
  const leading = fixture.coordinator.onElection(0, 9, slow);
  fixture.log = slow;
  await t.init('b');
  await t.describe();
  await t.list();
  assert.equal(
    t.read(),
    lines(
      'b inits',
      '  COORDINATOR_LOAD_IN_PROGRESS -',
      'describe',
      '  COORDINATOR_LOAD_IN_PROGRESS P2/0 0',
      'list',
      '  COORDINATOR_LOAD_IN_PROGRESS',
    ),
  );
  loaded();
  await leading;
  await t.list();
  assert.equal(t.read(), lines('list', '  NONE P1 Ongoing'));
});

void test('measures the transaction timeout from its start, across a restart', async () => {
  const { fixture, t } = await setUp({ abortTimedOutIntervalMs: 1_000 });
  await t.init('a', { timeout: 60_000 });
  await t.add('a', ['orders-0'], { version: 5 });
  await fixture.advance(40_000);
  await t.add('a', ['orders-1'], { version: 5 });
  await fixture.restart();
  await fixture.advance(19_000);
  t.read();
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE Ongoing P1/0 begun orders-0 orders-1'));
  await fixture.advance(2_000);
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE CompleteAbort P1/1 begun'));
  assert.equal(
    fixture.written.every(({ committed }) => !committed),
    true,
  );
});

void test('sends markers for each timed-out transaction that is stored, even if others are discarded', async () => {
  const { fixture, t } = await setUp({ abortTimedOutIntervalMs: 1_000 });
  fixture.log.maxBatchBytes = 250;
  for (const name of ['a', 'b', 'c']) {
    await t.init(name, { transactionalId: name, timeout: 5_000 });
    await t.add(name, ['orders-0'], { version: 5, transactionalId: name });
  }
  fixture.clock.advance(6_000);
  assert.equal(fixture.log.pending, 3);
  fixture.log.flush(1);
  fixture.log.discard();
  await fixture.tick();
  assert.equal(fixture.written.length, 1, 'only the first abort is durable');
  await fixture.advance(2_000);
  assert.deepEqual(
    new Set(fixture.written.map(({ producerId }) => producerId)),
    new Set(['a', 'b', 'c'].map((name) => t.producer(name).id)),
  );
  assert.equal(fixture.coordinator.pendingMarkers, 0);
});

void test('an abort record that exceeds the batch size does not block other aborts', async () => {
  const { fixture, t } = await setUp({ abortTimedOutIntervalMs: 1_000 });
  for (const [name, partitions] of [
    ['a', Array.from({ length: 50 }, (_, partition) => `__consumer_offsets-${partition}`)],
    ['b', ['orders-0']],
  ] as const) {
    await t.init(name, { transactionalId: name, timeout: 5_000 });
    await t.add(name, partitions, { version: 5, transactionalId: name });
  }
  // Simulate a lowered `max.message.bytes` on __transaction_state.
  fixture.log.maxBatchBytes = 250;
  await fixture.advance(6_000);
  assert.deepEqual(
    fixture.written.map(({ producerId }) => producerId),
    [t.producer('b').id],
  );
  assert.match(String(fixture.errors[0]), /exceed the maximum batch size/);
  fixture.log.maxBatchBytes = 1_000_000;
  await fixture.advance(6_000);
  assert.equal(fixture.written.length, 51);
});

void test('a transaction still times out if the clock is set back during a restart', async () => {
  const { fixture, t } = await setUp({ abortTimedOutIntervalMs: 1_000 });
  await t.init('a', { timeout: 60_000 });
  await t.add('a', ['orders-0'], { version: 5 });
  fixture.clock.jump(-24 * 3_600_000);
  await fixture.restart();
  await fixture.advance(62_000);
  t.read();
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE CompleteAbort P1/1 begun'));
});

void test('a two-phase commit transaction never times out (KIP-939)', async () => {
  const { fixture, t } = await setUp({ twoPhaseCommit: true });
  await t.init('a', { version: 6, twoPhase: true });
  await t.add('a', ['orders-0'], { version: 5 });
  for (let day = 0; day < 30; day++) await fixture.advance(24 * 3_600_000);
  await fixture.restart();
  await fixture.advance(24 * 3_600_000);
  t.read();
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE Ongoing P1/0 begun orders-0'));
});

void test('expires unused IDs but not IDs with an open transaction', async () => {
  const { fixture, t } = await setUpWithTransaction({ idExpirationMs: 3_600_000 * 5, twoPhaseCommit: true });
  const other = new TransactionTranscript(fixture.scenarioEnv(), 'other');
  await other.init('b', { version: 6, twoPhase: true });
  await other.add('b', ['orders-0'], { version: 5 });
  await t.commit('a');
  await fixture.advance(3_600_000 * 4);
  t.read();
  await t.describe();
  assert.equal(t.read(), lines('describe', '  NONE CompleteCommit P1/1 begun'));
  await fixture.advance(3_600_000 * 2);
  await t.describe();
  await t.commit('a');
  other.read();
  await other.describe();
  assert.equal(
    t.read(),
    lines('describe', '  TRANSACTIONAL_ID_NOT_FOUND P2/0 0', 'a commits', '  INVALID_PRODUCER_ID_MAPPING -'),
  );
  assert.equal(other.read(), lines('describe', '  NONE Ongoing P1/0 begun orders-0'));
  await fixture.restart();
  await t.describe();
  assert.equal(
    t.read(),
    lines('describe', '  TRANSACTIONAL_ID_NOT_FOUND P2/0 0'),
    'the ID stays expired after a restart',
  );
});

void test('waits for a producer ID block when none is available', async () => {
  const { fixture, t } = await setUp();
  fixture.reservedProducerIds = 0;
  await t.init('a');
  await t.init('n', { transactionalId: null });
  assert.equal(t.read(), lines('a inits', '  NONE P1/0', 'n inits (transactionalId null)', '  NONE P2/0'));
});

for (const limit of [{ maxIdsPerPartition: 1 }, { maxStoredBytes: 600 }])
  void test(`rejects new transactional IDs beyond the limit: ${Object.keys(limit)[0]}`, async () => {
    const { fixture, t } = await setUp(limit);
    await t.init('a');
    await t.init('b', { transactionalId: 'second' });
    await t.init('a');
    assert.equal(
      t.read(),
      lines(
        'a inits',
        '  NONE P1/0',
        'b inits (transactionalId second)',
        '  COORDINATOR_NOT_AVAILABLE -',
        'a inits',
        '  NONE P1/1',
      ),
    );
    assert.deepEqual(fixture.errors, []);
  });

void test('at the memory limit, evicts unused IDs and keeps those that have or had a transaction', async () => {
  const { fixture, t } = await setUp({ maxStoredBytes: 20 * 32_600 });
  const used = new TransactionTranscript(fixture.scenarioEnv(), 'used');
  await used.init('a');
  await used.add('a', ['orders-0']);
  await used.commit('a');
  await t.init('b', { timeout: 900_000 });
  await t.add('b', ['orders-0']);
  const greedy = new TransactionTranscript(fixture.scenarioEnv());
  for (let index = 0; index < 100; index++) {
    await greedy.init('c', { transactionalId: `${index}`.padStart(32_000, 'x') });
    await fixture.advance(2_000);
  }
  assert.doesNotMatch(greedy.read(), /COORDINATOR_NOT_AVAILABLE/);
  used.read();
  t.read();
  await used.add('a', ['orders-0']);
  await t.commit('b');
  assert.match(used.read(), /NONE/);
  assert.match(t.read(), /NONE/);
  assert.deepEqual(fixture.errors, []);
});

void test('the memory limit also applies to added partitions', async () => {
  const { t } = await setUp({ maxStoredBytes: 800 });
  await t.init('a');
  await t.add('a', ['orders-0']);
  await t.add('a', ['orders-1', 'orders-2', 'payments-0', 'payments-1', 'payments-2']);
  assert.match(t.read(), /orders-0\n.*NONE[^]*COORDINATOR_NOT_AVAILABLE/);
});

void test('with transaction.version 0 and 1, a timeout abort bumps the epoch only once', async () => {
  for (const version of [0, 1]) {
    const { fixture, t } = await setUp({ abortTimedOutIntervalMs: 1_000 });
    fixture.transactionVersion = version;
    await t.init('a', { timeout: 5_000, version: 2 });
    await t.add('a', ['orders-0']);
    await fixture.advance(7_000);
    await t.describe();
    await t.commit('a', { version: 3 });
    await fixture.restart();
    await t.describe();
    assert.deepEqual(t.read().split('\n').slice(4), [
      'describe',
      '  NONE CompleteAbort P1/1 begun',
      'a commits (version 3)',
      '  PRODUCER_FENCED',
      'describe',
      '  NONE CompleteAbort P1/1 begun',
    ]);
    assert.deepEqual(
      fixture.written.map(({ producerEpoch, transactionVersion }) => [producerEpoch, transactionVersion]),
      [[1, 0]],
    );
  }
});

void test('a failed load rejects and later requests get NOT_COORDINATOR', async () => {
  const { fixture, t } = await setUp();
  const broken = new MemoryCoordinatorLog();
  broken.load = () => Promise.reject(new Error('corrupt'));
  await assert.rejects(fixture.coordinator.onElection(0, 5, broken), /corrupt/);
  await t.init('a');
  assert.equal(t.read(), lines('a inits', '  NOT_COORDINATOR -'));
});

void test('does not mistake a fenced producer for a retry (Kafka 4.3.1 gives it the epoch of its successor)', async () => {
  const { t } = await setUp();
  await t.init('zombie');
  await t.init('next');
  await t.add('next', ['orders-0']);
  await t.commit('next', { version: 4 });
  t.read();
  await t.commit('zombie');
  assert.equal(t.read(), lines('zombie commits', '  PRODUCER_FENCED -'));
});

void test('a new transaction waits for the previous one to complete, up to clientCompletionWaitMs', async () => {
  const { fixture, t } = await setUpWithTransaction({ clientCompletionWaitMs: 50 });
  const held: (() => void)[] = [];
  fixture.writeMarker = () =>
    new Promise((resolve) => {
      held.push(() => resolve(ErrorCode.NONE));
    });
  const { id: producerId, epoch } = t.producer('a');
  const ended = fixture.coordinator.endTxn(
    { transactionalId: 'x', producerId, producerEpoch: epoch, committed: true },
    { apiVersion: 4 },
  );
  await fixture.flushAll();
  assert.equal((await ended).errorCode, ErrorCode.NONE);
  const responses: number[] = [];
  const add = (): void =>
    void fixture.coordinator
      .addOffsetsToTxn(
        { transactionalId: 'x', producerId, producerEpoch: epoch, groupId: 'g' },
        { apiVersion: 4 },
      )
      .then(({ errorCode }) => responses.push(errorCode));
  add();
  await fixture.flushAll();
  assert.deepEqual(responses, []);
  await fixture.advance(50);
  assert.deepEqual(responses, [ErrorCode.CONCURRENT_TRANSACTIONS], 'the wait has timed out');
  add();
  await fixture.flushAll();
  for (const write of held) write();
  await fixture.flushAll();
  assert.deepEqual(responses, [ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.NONE]);
});

for (const transactionalId of [null, 'x'])
  void test(`InitProducerId for ${transactionalId} is retriable while no IDs can be reserved`, async () => {
    const { fixture, t } = await setUp();
    fixture.reservedProducerIds = 0;
    const error = new Error('the metadata store is unavailable');
    fixture.reserveError = error;
    await t.init('a', { transactionalId });
    assert.match(t.read(), /COORDINATOR_NOT_AVAILABLE/);
    assert.deepEqual(fixture.errors, [error]);
    fixture.reserveError = undefined;
    await t.init('a', { transactionalId });
    assert.match(t.read(), /NONE/);
  });

void test('adding and verifying a partition get NOT_COORDINATOR after a resignation', async () => {
  const { fixture, t } = await setUpWithTransaction();
  fixture.coordinator.onResignation(0);
  for (const request of ['add', 'verify'] as const) {
    await t[request]('a', ['orders-0']);
    assert.match(t.read(), /NOT_COORDINATOR/);
  }
});

void test('an eviction whose write has failed is repeated', async () => {
  const { fixture, t } = await setUp({ maxStoredBytes: 3 * 32_600 });
  /** Sends InitProducerId, lets an eviction finish, and returns the first letters of the stored IDs. */
  const init = async (letter: string): Promise<string> => {
    await t.init('a', { transactionalId: letter.repeat(32_000) });
    for (const ms of [1, 2_000]) await fixture.advance(ms);
    return Array.from(fixture.coordinator.all(), ({ transactionalId }) => transactionalId[0]).join('');
  };
  for (const letter of 'abc') await init(letter);
  fixture.log.appendError = new Error('the disk is full');
  assert.equal(await init('d'), 'abc');
  fixture.log.appendError = undefined;
  assert.equal(await init('d'), 'bc');
});
