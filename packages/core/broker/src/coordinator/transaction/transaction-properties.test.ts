// Property test for the transaction coordinator. For any sequence of requests, flushes, discards, marker
// failures, timeouts and restarts:
//
// - A fenced producer never succeeds again.
// - A Prepare record is followed only by the matching Complete record, and only after all markers are
//   written.
// - Markers match the Prepare record and are sent only after it is durable.
// - A successful response reflects durable state.
// - A restart restores the same state.
// - Every request gets a response. Once partitions accept markers, no transaction stays prepared.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newAddPartitionsToTxnRequest } from '@moldau/protocol/messages/add-partitions-to-txn';
import { newDescribeTransactionsRequest } from '@moldau/protocol/messages/describe-transactions';
import { newEndTxnRequest } from '@moldau/protocol/messages/end-txn';
import { ErrorCode } from '@moldau/protocol';
import { newInitProducerIdRequest } from '@moldau/protocol/messages/init-producer-id';
import fc from 'fast-check';
import type { MemoryCoordinatorLog } from '../../../test-support/coordinator/memory-coordinator-log.ts';
import {
  TransactionCoordinatorFixture,
  type WrittenMarker,
} from '../../../test-support/coordinator/transaction/transaction-coordinator-fixture.ts';
import type { CoordinatorRecord } from '../runtime/coordinator-log.ts';
import { isComplete, isPrepared, type TransactionMetadata } from './transaction-metadata.ts';
import { readTransactionRecord } from './transaction-records.ts';

const IDS = ['x', 'y'];
const CONFIG = { abortTimedOutIntervalMs: 1_000, idExpirationMs: 200_000, removeExpiredIntervalMs: 50_000 };

type Step =
  | { readonly kind: 'init'; readonly id: number; readonly producer: number; readonly resume: boolean }
  | {
      readonly kind: 'add';
      readonly producer: number;
      readonly partition: number;
      readonly version: 3 | 5;
    }
  | { readonly kind: 'end'; readonly producer: number; readonly committed: boolean; readonly version: 4 | 5 }
  | { readonly kind: 'flush'; readonly count: number }
  | { readonly kind: 'discard' | 'restart' | 'resign' }
  | { readonly kind: 'markers'; readonly mode: MarkerMode }
  | { readonly kind: 'advance'; readonly ms: number };

type MarkerMode = 'written' | 'rejected' | 'lost' | 'leaderless';

const producer = fc.nat({ max: 3 });
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('init' as const),
      id: fc.nat({ max: 1 }),
      producer,
      resume: fc.boolean(),
    }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('add' as const),
      producer,
      partition: fc.nat({ max: 2 }),
      version: fc.constantFrom(3 as const, 5 as const),
    }),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant('end' as const),
      producer,
      committed: fc.boolean(),
      version: fc.constantFrom(4 as const, 5 as const),
    }),
  },
  {
    weight: 8,
    arbitrary: fc.record({ kind: fc.constant('flush' as const), count: fc.integer({ min: 1, max: 4 }) }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constantFrom('discard' as const, 'restart' as const, 'resign' as const),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('markers' as const),
      mode: fc.constantFrom<MarkerMode>('written', 'written', 'rejected', 'lost', 'leaderless'),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('advance' as const),
      ms: fc.constantFrom(500, 3_000, 70_000, 250_000),
    }),
  },
);

interface ProducerHandle {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  /** Identifies the InitProducerId response, in order of arrival, that created this producer. */
  readonly generation: number;
}

/** Sends requests and checks the invariants on every record, marker and response. */
class InvariantChecker {
  readonly #fixture: TransactionCoordinatorFixture;
  readonly #held = new Map<number, ProducerHandle>();
  /** The latest generation issued, by transactional ID. */
  readonly #generations = new Map<string, number>();
  #nextGeneration = 1;
  /** The partitions that have received a marker, by transaction. */
  readonly #written = new Map<string, Set<string>>();
  /** The number of requests without a response. */
  pending = 0;
  /** Invariant violations found so far. */
  readonly violations: unknown[] = [];
  mode: MarkerMode = 'written';

  constructor(fixture: TransactionCoordinatorFixture) {
    this.#fixture = fixture;
    fixture.writeMarker = (marker) => this.#onMarker(marker);
    fixture.findLeader = () => (this.mode === 'leaderless' ? -1 : 1);
    this.watch(fixture.log);
  }

  /** Checks every record as it is appended. */
  watch(log: MemoryCoordinatorLog): void {
    const append = log.append.bind(log);
    log.append = (records, ...rest) => {
      for (const record of records) this.#check(log, record);
      return append(records, ...rest);
    };
  }

  #check(log: MemoryCoordinatorLog, record: CoordinatorRecord): void {
    const read = readTransactionRecord(record);
    assert(read.kind === 'transaction');
    const before = findLatest(log.records, read.transactionalId);
    const after = read.transaction;
    if (before === undefined) return;
    if (isPrepared(before.status)) {
      assert.equal(after?.status, before.status === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort');
      const written = this.#written.get(transactionKey(before)) ?? new Set();
      for (const [topic, partitions] of before.partitions)
        for (const partition of partitions)
          assert(written.has(`${topic}-${partition}`), 'a Complete record follows all markers');
    } else
      assert(after === undefined || !isComplete(after.status), 'a Complete record follows a Prepare record');
    if (after !== undefined) return;
    assert.notEqual(before.status, 'Ongoing');
    // Any producer may claim an expired ID.
    this.#generations.delete(read.transactionalId);
  }

  #onMarker(marker: WrittenMarker): ErrorCode | Promise<ErrorCode> {
    const prepared = durableRecords(this.#fixture.log).findLast(
      ({ status, producerId, producerEpoch }) =>
        isPrepared(status) && producerId === marker.producerId && producerEpoch === marker.producerEpoch,
    );
    this.#expectTrue(prepared !== undefined, 'a marker follows a durable Prepare record');
    this.#expectTrue(
      (prepared?.status === 'PrepareCommit') === marker.committed,
      'a marker matches the Prepare record',
    );
    if (this.mode === 'rejected' || prepared === undefined) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
    // The coordinator cannot know whether the marker was written.
    if (this.mode === 'lost') return Promise.reject(new Error('cut off'));
    const key = transactionKey(prepared);
    this.#written.set(key, (this.#written.get(key) ?? new Set()).add(`${marker.topic}-${marker.partition}`));
    return ErrorCode.NONE;
  }

  #expectTrue(condition: boolean, message: string): void {
    if (!condition) this.violations.push(message);
  }

  held(slot: number): ProducerHandle | undefined {
    return this.#held.get(slot);
  }

  init(slot: number, transactionalId: string, resume: boolean): void {
    const before = this.#held.get(slot);
    const resumed = resume && before?.transactionalId === transactionalId ? before : undefined;
    const request = newInitProducerIdRequest({
      transactionalId,
      transactionTimeoutMs: 60_000,
      producerId: resumed?.producerId ?? -1,
      producerEpoch: resumed?.producerEpoch ?? -1,
    });
    this.#expect(
      this.#fixture.coordinator.initProducerId(request, { apiVersion: 5 }),
      ({ errorCode, producerId, producerEpoch }) => {
        if (errorCode !== ErrorCode.NONE) return;
        assert(
          durableRecords(this.#fixture.log).some(
            (known) => known.producerId === producerId && known.producerEpoch === producerEpoch,
          ),
          'a successful response reflects durable state',
        );
        // A different producer ID means that the transactional ID had expired and was recreated.
        const generation = resumed?.producerId === producerId ? resumed.generation : this.#nextGeneration++;
        const newestGeneration = Math.max(generation, this.#generations.get(transactionalId) ?? 0);
        // The ID may have expired while the response was in flight.
        if (findLatest(this.#fixture.log.records, transactionalId) !== undefined)
          this.#generations.set(transactionalId, newestGeneration);
        this.#held.set(slot, { transactionalId, producerId, producerEpoch, generation });
      },
      resumed,
    );
  }

  add(slot: number, partition: number, version: 3 | 5): void {
    const held = this.#held.get(slot);
    if (held === undefined) return;
    const topics = [{ name: 'orders', partitions: [partition] }];
    const { transactionalId, producerId, producerEpoch } = held;
    const request = newAddPartitionsToTxnRequest(
      version === 3
        ? {
            v3AndBelowTransactionalId: transactionalId,
            v3AndBelowProducerId: producerId,
            v3AndBelowProducerEpoch: producerEpoch,
            v3AndBelowTopics: topics,
          }
        : { transactions: [{ transactionalId, producerId, producerEpoch, verifyOnly: false, topics }] },
    );
    this.#expect(
      this.#fixture.coordinator.addPartitionsToTxn(request, { apiVersion: version }).then((response) => ({
        errorCode:
          (response.resultsByTopicV3AndBelow[0] ?? response.resultsByTransaction[0]?.topicResults[0])
            ?.resultsByPartition[0]?.partitionErrorCode ?? -1,
      })),
      () => {},
      held,
    );
  }

  end(slot: number, committed: boolean, version: 4 | 5): void {
    const held = this.#held.get(slot);
    if (held === undefined) return;
    const { transactionalId, producerId, producerEpoch } = held;
    const request = newEndTxnRequest({ transactionalId, producerId, producerEpoch, committed });
    this.#expect(
      this.#fixture.coordinator.endTxn(request, { apiVersion: version }),
      (response) => {
        if (response.errorCode !== ErrorCode.NONE) return;
        const expectedStatuses = committed
          ? ['PrepareCommit', 'CompleteCommit']
          : ['PrepareAbort', 'CompleteAbort'];
        const durable = durableRecords(this.#fixture.log).filter(
          (t) => t.transactionalId === transactionalId,
        );
        assert(
          durable.some(({ status }) => expectedStatuses.includes(status)),
          'a successful response reflects durable state',
        );
        if (version === 5)
          this.#held.set(slot, {
            ...held,
            producerId: response.producerId,
            producerEpoch: response.producerEpoch,
          });
      },
      held,
    );
  }

  #expect<Response extends { readonly errorCode: number }>(
    response: Promise<Response>,
    onResponse: (response: Response) => void,
    sender: ProducerHandle | undefined,
  ): void {
    const fenced =
      sender !== undefined && sender.generation < (this.#generations.get(sender.transactionalId) ?? 0);
    this.pending++;
    response
      .then((value) => {
        this.pending--;
        assert(!fenced || value.errorCode !== ErrorCode.NONE, 'a fenced producer never succeeds again');
        onResponse(value);
      })
      .catch((error: unknown) => this.violations.push(error));
  }
}

/** Identifies a transaction. No two transactions start at the same time in this test. */
const transactionKey = ({ producerId, producerEpoch, startMs }: TransactionMetadata): string =>
  `${producerId}/${producerEpoch}/${startMs}`;

const durableLog = (log: MemoryCoordinatorLog): readonly CoordinatorRecord[] => log.restarted().records;

function durableRecords(log: MemoryCoordinatorLog): TransactionMetadata[] {
  return durableLog(log).flatMap((record) => {
    const read = readTransactionRecord(record);
    return read.kind === 'transaction' && read.transaction !== undefined ? [read.transaction] : [];
  });
}

function findLatest(
  records: readonly CoordinatorRecord[],
  transactionalId: string,
): TransactionMetadata | undefined {
  for (const record of records.toReversed()) {
    const read = readTransactionRecord(record);
    if (read.kind === 'transaction' && read.transactionalId === transactionalId) return read.transaction;
  }
  return undefined;
}

async function describe(fixture: TransactionCoordinatorFixture): Promise<unknown> {
  const request = newDescribeTransactionsRequest({ transactionalIds: IDS });
  const responses: unknown[] = [];
  void fixture.coordinator
    .describeTransactions(request)
    .then(({ transactionStates }) => responses.push(transactionStates));
  // The response also waits for records that completed markers append in the meantime.
  while (responses.length === 0) await fixture.flushAll();
  return responses[0];
}

async function perform(
  fixture: TransactionCoordinatorFixture,
  checker: InvariantChecker,
  next: Step,
): Promise<void> {
  fixture.clock.advance(1);
  switch (next.kind) {
    case 'init':
      checker.init(next.producer, IDS[next.id]!, next.resume);
      break;
    case 'add':
      checker.add(next.producer, next.partition, next.version);
      break;
    case 'end':
      checker.end(next.producer, next.committed, next.version);
      break;
    case 'flush':
      fixture.log.flush(next.count);
      break;
    case 'discard':
      fixture.log.discard();
      break;
    case 'restart':
      await fixture.restart();
      checker.watch(fixture.log);
      break;
    case 'resign':
      fixture.coordinator.onResignation(0);
      // The next leader finds only the durable records.
      fixture.log.discard();
      await fixture.becomeLeader();
      break;
    case 'markers':
      checker.mode = next.mode;
      break;
    case 'advance':
      fixture.clock.advance(next.ms);
  }
  await fixture.tick();
  assert.deepEqual(checker.violations, []);
}

void test('outcomes are final and fenced producers stay fenced under random failures', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(step, { maxLength: 60, size: 'max' }),
      fc.boolean(),
      fc.boolean(),
      async (steps, oldest, restarted) => {
        const fixture = await TransactionCoordinatorFixture.start(CONFIG);
        if (oldest) fixture.transactionVersion = 1;
        const checker = new InvariantChecker(fixture);
        for (const next of steps) await perform(fixture, checker, next);

        await fixture.flushAll();
        assert.equal(checker.pending, 0, 'every request gets a response');
        // Let partitions accept markers again, optionally after a restart.
        checker.mode = 'written';
        if (restarted) {
          await fixture.restart();
          checker.watch(fixture.log);
        }
        for (let second = 0; second < 5; second++) await fixture.advance(1_000);
        assert.equal(fixture.coordinator.pendingMarkers, 0);
        for (const id of IDS) {
          const status = findLatest(fixture.log.records, id)?.status;
          assert(status === undefined || !isPrepared(status), 'no transaction stays prepared');
        }
        const before = await describe(fixture);
        await fixture.restart();
        assert.deepEqual(await describe(fixture), before, 'a restart restores the same state');
        assert.deepEqual(checker.violations, []);
      },
    ),
    { numRuns: Number(process.env['TRANSACTION_PROPERTY_RUNS'] ?? 150) },
  );
});
