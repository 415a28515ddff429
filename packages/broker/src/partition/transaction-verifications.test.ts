import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { MAX_NOTES_OF_PARTITION } from './noted-producers.ts';
import type { SequencedBatch } from './sequenced-batch.ts';
import {
  MAX_BATCHES_BEHIND_VERIFICATION,
  TransactionVerifications,
  type Verified,
} from './transaction-verifications.ts';

const soon = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A fixture in which the test acts as the coordinator. It records the outcome of each batch. */
class Transcript {
  readonly said: string[] = [];
  /** Epochs of open transactions, by producer. */
  readonly open = new Map<number, number>();
  readonly verified = new Map<string, Verified>();
  leads = true;
  bumpsEpochs = true;
  readonly #answers: ((error: ErrorCode) => void)[] = [];
  readonly verifications = new TransactionVerifications(
    (batch) => this.open.get(batch.producerId) === batch.producerEpoch,
  );

  /** How many CONCURRENT_TRANSACTIONS retries are allowed. */
  pauses = 0;
  readonly paused: (() => void)[] = [];

  get questions(): number {
    return this.#answers.length;
  }

  batch(name: string, baseSequence = 0, producerEpoch = 0, producerId = 7): void {
    const batch: SequencedBatch = {
      producerId,
      producerEpoch,
      baseSequence,
      lastOffsetDelta: 0,
      transactional: true,
    };
    const gate = {
      bumpsEpochs: this.bumpsEpochs,
      leads: () => this.leads,
      pause: () =>
        this.pauses-- > 0 ? new Promise<void>((resolve) => this.paused.push(resolve)) : undefined,
      ask: () => new Promise<ErrorCode>((resolve) => this.#answers.push(resolve)),
    };
    const settle = (error: ErrorCode, _message: string | null, verified: Verified): void => {
      this.verified.set(name, verified);
      this.said.push(error === ErrorCode.NONE ? name : `${name}: ${error}`);
    };
    this.verifications.verify({ batch, gate, settle }, 0);
  }

  async answer(error: ErrorCode = ErrorCode.NONE): Promise<string[]> {
    this.#answers.shift()!(error);
    await soon();
    return this.said.splice(0);
  }
}

test('later batches of a producer share the first batch\'s request, and other producers are independent', async () => {
  const transcript = new Transcript();
  transcript.batch('a', 0);
  transcript.batch('b', 1);
  transcript.batch('other', 0, 0, 8);
  assert.equal(transcript.questions, 2);
  assert.deepEqual(await transcript.answer(), ['a', 'b']);
  assert.deepEqual(await transcript.answer(), ['other']);
});

test('a batch that continues an open transaction needs no verification', () => {
  const transcript = new Transcript();
  transcript.open.set(7, 3);
  transcript.batch('a', 5, 3);
  assert.deepEqual(transcript.said, ['a']);
  assert.equal(transcript.questions, 0);
});

test('an error fails all queued batches, and the lowest sequence is retained until an append', async () => {
  const transcript = new Transcript();
  transcript.batch('a', 4);
  transcript.batch('b', 5);
  assert.deepEqual(await transcript.answer(ErrorCode.NOT_ENOUGH_REPLICAS), ['a: 19', 'b: 19']);
  transcript.batch('b again', 5);
  assert.deepEqual(await transcript.answer(), ['b again']);
  assert.equal(transcript.verifications.of(7)?.lowestSequence, 4);
  transcript.verifications.appended(7);
  assert.equal(transcript.verifications.of(7), undefined);
});

test('a marker invalidates the response, and later batches are verified again', async () => {
  const transcript = new Transcript();
  transcript.bumpsEpochs = false;
  transcript.batch('late', 0);
  transcript.verifications.appended(7);
  transcript.batch('next', 0);
  assert.equal(transcript.questions, 1, 'the later batch is queued');
  assert.deepEqual(await transcript.answer(), [`late: ${ErrorCode.INVALID_TXN_STATE}`]);
  assert.deepEqual(await transcript.answer(), ['next']);
});

test('a marker between the response and the append invalidates the verification', async () => {
  const transcript = new Transcript();
  transcript.batch('a', 0);
  await transcript.answer();
  const verified = transcript.verified.get('a')!;
  assert.equal(verified(), true);
  transcript.verifications.appended(7);
  assert.equal(verified(), false);
  transcript.open.set(7, 0);
  assert.equal(verified(), true, 'the first batch was appended: this one continues its transaction');
});

test('a response for one epoch does not apply to another', async () => {
  const transcript = new Transcript();
  transcript.batch('old', 3, 0);
  transcript.batch('new', 0, 1);
  assert.deepEqual(await transcript.answer(ErrorCode.INVALID_PRODUCER_EPOCH), ['old: 47']);
  assert.equal(transcript.questions, 1);
  assert.deepEqual(await transcript.answer(), ['new']);
  assert.equal(transcript.verifications.of(7)?.lowestSequence, 0);
});

test('rejects the batch if leadership moved during verification', async () => {
  const transcript = new Transcript();
  transcript.batch('a');
  transcript.leads = false;
  assert.deepEqual(await transcript.answer(), [`a: ${ErrorCode.NOT_LEADER_OR_FOLLOWER}`]);
});

test('limits the number of queued batches', () => {
  const transcript = new Transcript();
  for (let i = 0; i <= MAX_BATCHES_BEHIND_VERIFICATION + 1; i++) transcript.batch(`${i}`, i);
  assert.deepEqual(transcript.said, [
    `${MAX_BATCHES_BEHIND_VERIFICATION + 1}: ${ErrorCode.NOT_ENOUGH_REPLICAS}`,
  ]);
});

test('evicts the oldest entries of rejected producers and expires the rest', async () => {
  const transcript = new Transcript();
  for (let id = 0; id <= MAX_NOTES_OF_PARTITION; id++) {
    transcript.batch('x', 0, 0, id);
    await transcript.answer(ErrorCode.NOT_ENOUGH_REPLICAS);
  }
  assert.equal(transcript.verifications.of(0), undefined);
  assert.notEqual(transcript.verifications.of(MAX_NOTES_OF_PARTITION), undefined);
  transcript.verifications.expire(1);
  assert.equal(transcript.verifications.of(MAX_NOTES_OF_PARTITION), undefined);
});

test('retries all queued batches after CONCURRENT_TRANSACTIONS, despite the previous transaction\'s marker', async () => {
  const transcript = new Transcript();
  transcript.pauses = 2;
  transcript.batch('a', 0, 1);
  assert.deepEqual(await transcript.answer(ErrorCode.CONCURRENT_TRANSACTIONS), []);
  transcript.verifications.appended(7);
  transcript.batch('b', 1, 1);
  assert.equal(transcript.questions, 0, 'the second batch is queued');
  transcript.paused.shift()!();
  await soon();
  assert.equal(transcript.questions, 1);
  assert.deepEqual(await transcript.answer(), ['a', 'b']);
  assert.equal(transcript.verified.get('b')!(), true);
});

test('with version 2, a marker during verification causes a retry in order', async () => {
  const transcript = new Transcript();
  transcript.batch('a', 0, 1);
  transcript.batch('b', 1, 1);
  transcript.verifications.appended(7);
  transcript.batch('c', 2, 1);
  assert.deepEqual(await transcript.answer(), []);
  assert.equal(transcript.questions, 1);
  assert.deepEqual(await transcript.answer(), ['a', 'b', 'c']);
  assert.equal(transcript.verified.get('a')!(), true);
});

test('a marker during the retry invalidates its response', async () => {
  const transcript = new Transcript();
  transcript.bumpsEpochs = false;
  transcript.pauses = 1;
  transcript.batch('a', 0, 1);
  await transcript.answer(ErrorCode.CONCURRENT_TRANSACTIONS);
  transcript.paused.shift()!();
  await soon();
  transcript.verifications.appended(7);
  assert.deepEqual(await transcript.answer(), [`a: ${ErrorCode.INVALID_TXN_STATE}`]);
});

test('returns CONCURRENT_TRANSACTIONS when the retry time is used up', async () => {
  const transcript = new Transcript();
  transcript.batch('a', 0, 1);
  assert.deepEqual(await transcript.answer(ErrorCode.CONCURRENT_TRANSACTIONS), [
    `a: ${ErrorCode.CONCURRENT_TRANSACTIONS}`,
  ]);
});

test('a retry does not revalidate a batch that a marker has invalidated', async () => {
  const transcript = new Transcript();
  transcript.pauses = 1;
  transcript.batch('a', 0, 1);
  assert.deepEqual(await transcript.answer(), ['a'], 'the batch is verified but not yet appended');
  transcript.batch('b', 1, 1);
  await transcript.answer(ErrorCode.CONCURRENT_TRANSACTIONS);
  transcript.verifications.appended(7);
  transcript.paused.shift()!();
  await soon();
  assert.deepEqual(await transcript.answer(), ['b']);
  assert.deepEqual([transcript.verified.get('a')!(), transcript.verified.get('b')!()], [false, true]);
});

test('a marker after a retry invalidates all verified batches', async () => {
  const transcript = new Transcript();
  transcript.pauses = 1;
  transcript.batch('a', 0, 1);
  await transcript.answer();
  transcript.batch('b', 1, 1);
  await transcript.answer(ErrorCode.CONCURRENT_TRANSACTIONS);
  transcript.paused.shift()!();
  await soon();
  await transcript.answer();
  assert.equal(transcript.verified.get('a')!(), true);
  transcript.verifications.appended(7);
  assert.deepEqual([transcript.verified.get('a')!(), transcript.verified.get('b')!()], [false, false]);
});

test('an evicted or expired verification is invalid', async () => {
  const transcript = new Transcript();
  for (let id = 0; id <= MAX_NOTES_OF_PARTITION; id++) {
    transcript.batch(`${id}`, 0, 0, id);
    await transcript.answer();
  }
  transcript.verifications.appended(0);
  assert.equal(transcript.verified.get('0')!(), false);
  assert.equal(transcript.verified.get('1')!(), true);
  transcript.verifications.expire(1);
  transcript.verifications.appended(1);
  assert.equal(transcript.verified.get('1')!(), false);
});
