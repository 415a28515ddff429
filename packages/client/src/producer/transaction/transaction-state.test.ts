import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { ErrorCode } from '@moldau/protocol';

import { brokerError } from '../../errors/kafka-error.ts';
import type { IdAndEpoch } from '../producer-identity.ts';
import { verdictOf, verdictOfBatch } from './transaction-errors.ts';
import { TransactionState, type OffsetsJob } from './transaction-state.ts';

const ID: IdAndEpoch = { producerId: 7, producerEpoch: 0 };
const NEXT: IdAndEpoch = { producerId: 7, producerEpoch: 1 };

/** Plays the coordinator for a TransactionState, and describes its requests as text. */
class Play {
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
  answer(errorCode: number = ErrorCode.NONE, id?: IdAndEpoch): string {
    const asked = this.next();
    const request = this.state.next();
    assert(request !== undefined);
    this.state.asking(request);
    if (request.kind === 'commit-offsets' && errorCode === 0) request.job.offsets = [];
    this.state.answered(request, verdictOf(request.kind, errorCode, { transactionalId: 'tx' }), id);
    return asked;
  }

  batchFails(errorCode: number): void {
    this.state.fail(verdictOfBatch(brokerError(errorCode), 'tx'));
  }
}

function job(): OffsetsJob {
  return {
    group: { groupId: 'g', generationId: 1, memberId: 'm', groupInstanceId: null },
    offsets: [{ topic: 'in', partition: 0, offset: 5, leaderEpoch: 0 }],
    joined: false,
  };
}

/** Returns an open transaction that includes `t-0`. */
function opened(protocol: 1 | 2): Play {
  const play = new Play().begin(protocol);
  play.answer(0, ID);
  play.state.mayProduce('t', 0);
  if (protocol === 1) play.answer();
  else play.state.produced();
  return play;
}

describe('transaction protocol V1', () => {
  test('adds each partition once before its first batch, several per request', () => {
    const play = new Play().begin(1);
    assert.equal(play.state.mayProduce('t', 0), false);
    assert.equal(play.answer(0, ID), 'init');
    assert.equal(play.state.mayProduce('t', 0), false);
    assert.equal(play.state.mayProduce('t', 1), false);
    assert.equal(play.answer(), 'add-partitions 7/0 t-0 t-1');
    assert.equal(play.state.mayProduce('t', 0), true);
    assert.equal(play.next(), 'nothing');
    play.state.commit();
    assert.equal(play.answer(), 'end 7/0 commit');
    assert.equal(play.state.phase, 'idle');
    play.begin(1);
    assert.equal(play.state.phase, 'open', 'the id and epoch are reused');
    assert.equal(play.state.mayProduce('t', 0), false, 'partitions are added again in each transaction');
  });

  test('adds the group before committing its offsets', () => {
    const play = opened(1);
    play.state.addOffsets(job());
    assert.equal(play.answer(), 'add-offsets 7/0 g');
    assert.equal(play.answer(), 'commit-offsets 7/0 g');
    play.state.commit();
    assert.equal(play.answer(), 'end 7/0 commit');
  });

  test('sends no EndTxn for an empty transaction', () => {
    const play = new Play().begin(1);
    play.answer(0, ID);
    play.state.commit();
    assert.equal(play.state.phase, 'idle');
  });

  test('after a failed batch, aborts once drained and bumps the epoch', () => {
    const play = opened(1);
    play.batchFails(ErrorCode.MESSAGE_TOO_LARGE);
    assert.equal(play.state.phase, 'failed');
    assert.equal(play.next(), 'nothing');
    play.state.abort();
    assert.equal(play.next(), 'nothing', 'a batch may still be in flight');
    play.state.drained();
    assert.equal(play.answer(), 'end 7/0 abort');
    play.begin(1);
    assert.equal(play.answer(0, NEXT), 'init 7/0');
    assert.deepEqual(play.state.id, NEXT);
  });

  test('treats INVALID_TXN_STATE as a completed abort if the transaction never started', () => {
    const play = new Play().begin(1);
    play.answer(0, ID);
    play.state.mayProduce('t', 0);
    const request = play.state.next()!;
    play.state.asking(request);
    play.state.abort();
    play.state.drained();
    assert.equal(play.answer(ErrorCode.INVALID_TXN_STATE), 'end 7/0 abort');
    assert.equal(play.state.phase, 'idle');
  });
});

describe('transaction protocol V2', () => {
  test('adds nothing explicitly and gets a new epoch from EndTxn', () => {
    const play = new Play().begin(2);
    play.answer(0, ID);
    assert.equal(play.state.mayProduce('t', 0), true);
    play.state.produced();
    play.state.addOffsets(job());
    assert.equal(play.answer(), 'commit-offsets 7/0 g');
    play.state.commit();
    assert.equal(play.answer(0, NEXT), 'end 7/0 commit');
    play.begin(2);
    assert.deepEqual([play.state.phase, play.state.id], ['open', NEXT]);
  });

  test('needs no InitProducerId after a failed batch', () => {
    const play = opened(2);
    play.batchFails(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER);
    play.state.abort();
    play.state.drained();
    assert.equal(play.answer(0, NEXT), 'end 7/0 abort');
    play.begin(2);
    assert.equal(play.state.phase, 'open');
  });
});

describe('transaction errors', () => {
  test('fencing is fatal', () => {
    for (const code of [ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH]) {
      const play = opened(1);
      play.state.commit();
      play.answer(code);
      assert.deepEqual(
        [play.state.phase, play.state.error?.code, play.state.error?.fatal],
        ['fatal', 'PRODUCER_FENCED', true],
      );
      assert.equal(play.next(), 'nothing');
    }
  });

  test('INVALID_PRODUCER_EPOCH on a batch is abortable, and PRODUCER_FENCED is fatal', () => {
    const play = opened(1);
    play.batchFails(ErrorCode.INVALID_PRODUCER_EPOCH);
    assert.equal(play.state.phase, 'failed');
    play.batchFails(ErrorCode.PRODUCER_FENCED);
    assert.equal(play.state.phase, 'fatal');
  });

  test('a membership error on TxnOffsetCommit is abortable', () => {
    for (const code of [
      ErrorCode.ILLEGAL_GENERATION,
      ErrorCode.UNKNOWN_MEMBER_ID,
      ErrorCode.FENCED_INSTANCE_ID,
      ErrorCode.TRANSACTION_ABORTABLE,
    ]) {
      const play = opened(2);
      play.state.addOffsets(job());
      play.answer(code);
      assert.deepEqual([play.state.phase, play.state.error?.abortable], ['failed', true]);
    }
  });

  test('a commit that returns TRANSACTION_ABORTABLE can be aborted', () => {
    const play = opened(2);
    play.state.commit();
    assert.equal(play.answer(ErrorCode.TRANSACTION_ABORTABLE), 'end 7/0 commit');
    assert.equal(play.state.phase, 'failed');
    play.state.abort();
    play.state.drained();
    assert.equal(play.answer(0, NEXT), 'end 7/0 abort');
    assert.equal(play.state.phase, 'idle');
  });

  test('a commit is retried on retriable errors', () => {
    const play = opened(1);
    play.state.commit();
    for (const code of [
      ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
      ErrorCode.NOT_COORDINATOR,
      ErrorCode.CONCURRENT_TRANSACTIONS,
    ])
      assert.equal(play.answer(code), 'end 7/0 commit');
    assert.equal(play.answer(), 'end 7/0 commit');
    assert.equal(play.state.phase, 'idle');
  });

  test('an expired id skips EndTxn and reinitializes', () => {
    const play = opened(1);
    play.state.mayProduce('t', 1);
    play.answer(ErrorCode.INVALID_PRODUCER_ID_MAPPING);
    assert.equal(play.state.phase, 'failed');
    play.state.abort();
    play.state.drained();
    assert.equal(play.state.phase, 'idle');
    play.begin(1);
    assert.equal(play.next(), 'init 7/0');
  });

  test('an unauthorized transactional id or an invalid state is fatal', () => {
    for (const code of [ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, ErrorCode.INVALID_TXN_STATE]) {
      const play = opened(1);
      play.state.mayProduce('t', 1);
      play.answer(code);
      assert.equal(play.state.phase, 'fatal');
    }
  });

  test('TOPIC_AUTHORIZATION_FAILED is abortable', () => {
    const play = opened(1);
    play.state.mayProduce('secret', 0);
    play.answer(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
    assert.equal(play.state.phase, 'failed');
  });
});
