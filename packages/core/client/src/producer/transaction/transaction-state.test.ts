import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { ErrorCode } from '@moldau/protocol';

import { brokerError } from '../../errors/kafka-error.ts';
import type { IdAndEpoch } from '../producer-identity.ts';
import { classifyTransactionError, classifyBatchFailure } from './transaction-errors.ts';
import { TransactionState, type OffsetsJob } from './transaction-state.ts';

const ID: IdAndEpoch = { producerId: 7, producerEpoch: 0 };
const NEXT: IdAndEpoch = { producerId: 7, producerEpoch: 1 };

/** Plays the coordinator for a TransactionState, and describes its requests as text. */
class CoordinatorDriver {
  readonly state = new TransactionState();

  begin(protocol: 1 | 2): this {
    this.state.begin(protocol);
    return this;
  }

  next(): string {
    const request = this.state.next();
    if (request === undefined) return 'nothing';
    if (request.kind === 'init')
      return request.id === undefined ? 'init' : `init ${request.id.producerId}/${request.id.producerEpoch}`;
    const id = `${request.id.producerId}/${request.id.producerEpoch}`;
    if (request.kind === 'end') return `end ${id} ${request.committed ? 'commit' : 'abort'}`;
    if (request.kind === 'add-partitions')
      return `add-partitions ${id} ${request.partitions.map(({ topic, partition }) => `${topic}-${partition}`).join(' ')}`;
    return `${request.kind} ${id} ${request.job.group.groupId}`;
  }

  /** Responds to the next request and returns its description. */
  respond(errorCode: number = ErrorCode.NONE, id?: IdAndEpoch): string {
    const description = this.next();
    const request = this.state.next();
    assert(request !== undefined);
    this.state.onRequestSent(request);
    if (request.kind === 'commit-offsets' && errorCode === 0) request.job.offsets = [];
    this.state.handleResponse(
      request,
      classifyTransactionError(request.kind, errorCode, { transactionalId: 'tx' }),
      id,
    );
    return description;
  }

  batchFails(errorCode: number): void {
    this.state.fail(classifyBatchFailure(brokerError(errorCode), 'tx'));
  }
}

function job(): OffsetsJob {
  return {
    group: { groupId: 'g', generationId: 1, memberId: 'm', groupInstanceId: null },
    offsets: [{ topic: 'in', partition: 0, offset: 5, leaderEpoch: 0 }],
    added: false,
  };
}

/** Returns an open transaction that includes `t-0`. */
function opened(protocol: 1 | 2): CoordinatorDriver {
  const driver = new CoordinatorDriver().begin(protocol);
  driver.respond(0, ID);
  driver.state.ensurePartitionAdded('t', 0);
  if (protocol === 1) driver.respond();
  else driver.state.produced();
  return driver;
}

describe('transaction protocol V1', () => {
  test('adds each partition once before its first batch, several per request', () => {
    const driver = new CoordinatorDriver().begin(1);
    assert.equal(driver.state.ensurePartitionAdded('t', 0), false);
    assert.equal(driver.respond(0, ID), 'init');
    assert.equal(driver.state.ensurePartitionAdded('t', 0), false);
    assert.equal(driver.state.ensurePartitionAdded('t', 1), false);
    assert.equal(driver.respond(), 'add-partitions 7/0 t-0 t-1');
    assert.equal(driver.state.ensurePartitionAdded('t', 0), true);
    assert.equal(driver.next(), 'nothing');
    driver.state.commit();
    assert.equal(driver.respond(), 'end 7/0 commit');
    assert.equal(driver.state.phase, 'idle');
    driver.begin(1);
    assert.equal(driver.state.phase, 'open', 'the id and epoch are reused');
    assert.equal(
      driver.state.ensurePartitionAdded('t', 0),
      false,
      'partitions are added again in each transaction',
    );
  });

  test('adds the group before committing its offsets', () => {
    const driver = opened(1);
    driver.state.addOffsets(job());
    assert.equal(driver.respond(), 'add-offsets 7/0 g');
    assert.equal(driver.respond(), 'commit-offsets 7/0 g');
    driver.state.commit();
    assert.equal(driver.respond(), 'end 7/0 commit');
  });

  test('sends no EndTxn for an empty transaction', () => {
    const driver = new CoordinatorDriver().begin(1);
    driver.respond(0, ID);
    driver.state.commit();
    assert.equal(driver.state.phase, 'idle');
  });

  test('after a failed batch, aborts once drained and bumps the epoch', () => {
    const driver = opened(1);
    driver.batchFails(ErrorCode.MESSAGE_TOO_LARGE);
    assert.equal(driver.state.phase, 'failed');
    assert.equal(driver.next(), 'nothing');
    driver.state.abort();
    assert.equal(driver.next(), 'nothing', 'a batch may still be in flight');
    driver.state.drained();
    assert.equal(driver.respond(), 'end 7/0 abort');
    driver.begin(1);
    assert.equal(driver.respond(0, NEXT), 'init 7/0');
    assert.deepEqual(driver.state.id, NEXT);
  });

  test('treats INVALID_TXN_STATE as a completed abort if the transaction never started', () => {
    const driver = new CoordinatorDriver().begin(1);
    driver.respond(0, ID);
    driver.state.ensurePartitionAdded('t', 0);
    const request = driver.state.next()!;
    driver.state.onRequestSent(request);
    driver.state.abort();
    driver.state.drained();
    assert.equal(driver.respond(ErrorCode.INVALID_TXN_STATE), 'end 7/0 abort');
    assert.equal(driver.state.phase, 'idle');
  });
});

describe('transaction protocol V2', () => {
  test('adds nothing explicitly and gets a new epoch from EndTxn', () => {
    const driver = new CoordinatorDriver().begin(2);
    driver.respond(0, ID);
    assert.equal(driver.state.ensurePartitionAdded('t', 0), true);
    driver.state.produced();
    driver.state.addOffsets(job());
    assert.equal(driver.respond(), 'commit-offsets 7/0 g');
    driver.state.commit();
    assert.equal(driver.respond(0, NEXT), 'end 7/0 commit');
    driver.begin(2);
    assert.deepEqual([driver.state.phase, driver.state.id], ['open', NEXT]);
  });

  test('needs no InitProducerId after a failed batch', () => {
    const driver = opened(2);
    driver.batchFails(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
    driver.state.abort();
    driver.state.drained();
    assert.equal(driver.respond(0, NEXT), 'end 7/0 abort');
    driver.begin(2);
    assert.equal(driver.state.phase, 'open');
  });
});

describe('transaction errors', () => {
  test('fencing is fatal', () => {
    for (const code of [ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH]) {
      const driver = opened(1);
      driver.state.commit();
      driver.respond(code);
      assert.deepEqual(
        [driver.state.phase, driver.state.error?.code, driver.state.error?.fatal],
        ['fatal', 'PRODUCER_FENCED', true],
      );
      assert.equal(driver.next(), 'nothing');
    }
  });

  test('INVALID_PRODUCER_EPOCH on a batch is abortable, and PRODUCER_FENCED is fatal', () => {
    const driver = opened(1);
    driver.batchFails(ErrorCode.INVALID_PRODUCER_EPOCH);
    assert.equal(driver.state.phase, 'failed');
    driver.batchFails(ErrorCode.PRODUCER_FENCED);
    assert.equal(driver.state.phase, 'fatal');
  });

  test('a membership error on TxnOffsetCommit is abortable', () => {
    for (const code of [
      ErrorCode.ILLEGAL_GENERATION,
      ErrorCode.UNKNOWN_MEMBER_ID,
      ErrorCode.FENCED_INSTANCE_ID,
      ErrorCode.TRANSACTION_ABORTABLE,
    ]) {
      const driver = opened(2);
      driver.state.addOffsets(job());
      driver.respond(code);
      assert.deepEqual([driver.state.phase, driver.state.error?.abortable], ['failed', true]);
    }
  });

  test('a commit that returns TRANSACTION_ABORTABLE can be aborted', () => {
    const driver = opened(2);
    driver.state.commit();
    assert.equal(driver.respond(ErrorCode.TRANSACTION_ABORTABLE), 'end 7/0 commit');
    assert.equal(driver.state.phase, 'failed');
    driver.state.abort();
    driver.state.drained();
    assert.equal(driver.respond(0, NEXT), 'end 7/0 abort');
    assert.equal(driver.state.phase, 'idle');
  });

  test('a commit is retried on retriable errors', () => {
    const driver = opened(1);
    driver.state.commit();
    for (const code of [
      ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
      ErrorCode.NOT_COORDINATOR,
      ErrorCode.CONCURRENT_TRANSACTIONS,
    ])
      assert.equal(driver.respond(code), 'end 7/0 commit');
    assert.equal(driver.respond(), 'end 7/0 commit');
    assert.equal(driver.state.phase, 'idle');
  });

  test('an expired id skips EndTxn and reinitializes', () => {
    const driver = opened(1);
    driver.state.ensurePartitionAdded('t', 1);
    driver.respond(ErrorCode.INVALID_PRODUCER_ID_MAPPING);
    assert.equal(driver.state.phase, 'failed');
    driver.state.abort();
    driver.state.drained();
    assert.equal(driver.state.phase, 'idle');
    driver.begin(1);
    assert.equal(driver.next(), 'init 7/0');
  });

  test('an unauthorized transactional id or an invalid state is fatal', () => {
    for (const code of [ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, ErrorCode.INVALID_TXN_STATE]) {
      const driver = opened(1);
      driver.state.ensurePartitionAdded('t', 1);
      driver.respond(code);
      assert.equal(driver.state.phase, 'fatal');
    }
  });

  test('TOPIC_AUTHORIZATION_FAILED is abortable', () => {
    const driver = opened(1);
    driver.state.ensurePartitionAdded('secret', 0);
    driver.respond(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
    assert.equal(driver.state.phase, 'failed');
  });
});
