import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { MAX_PENDING_PER_PARTITION } from './pending-producers.ts';
import type { SequencedBatch } from './producer-validation.ts';
import { MAX_QUEUED_BATCHES, TransactionVerifications, type Verified } from './transaction-verifications.ts';

const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A fixture in which the test acts as the coordinator. It records the outcome of each batch. */
class Transcript {
  readonly outcomes: string[] = [];
  /** Epochs of open transactions, by producer. */
  readonly open = new Map<number, number>();
  readonly verified = new Map<string, Verified>();
  isLeader = true;
  bumpsEpochs = true;
  readonly #resolvers: ((error: ErrorCode) => void)[] = [];
  readonly verifications = new TransactionVerifications(
    (batch) => this.open.get(batch.producerId) === batch.producerEpoch,
  );

  /** How many CONCURRENT_TRANSACTIONS retries are allowed. */
  retriesLeft = 0;
  readonly backoffs: (() => void)[] = [];

  get pendingRequests(): number {
    return this.#resolvers.length;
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
      isLeader: () => this.isLeader,
      backoff: () =>
        this.retriesLeft-- > 0 ? new Promise<void>((resolve) => this.backoffs.push(resolve)) : undefined,
      verify: () => new Promise<ErrorCode>((resolve) => this.#resolvers.push(resolve)),
    };
    const onVerified = (error: ErrorCode, _message: string | null, verified: Verified): void => {
      this.verified.set(name, verified);
      this.outcomes.push(error === ErrorCode.NONE ? name : `${name}: ${error}`);
    };
    this.verifications.verify({ batch, gate, onVerified }, 0);
  }

  async respond(error: ErrorCode = ErrorCode.NONE): Promise<string[]> {
    this.#resolvers.shift()!(error);
    await tick();
    return this.outcomes.splice(0);
  }
}

test("later batches of a producer share the first batch's request, and other producers are independent", async () => {
  const transcript = new Transcript();
  transcript.batch('a', 0);
  transcript.batch('b', 1);
  transcript.batch('other', 0, 0, 8);
  assert.equal(transcript.pendingRequests, 2);
  assert.deepEqual(await transcript.respond(), ['a', 'b']);
  assert.deepEqual(await transcript.respond(), ['other']);
});

test('a batch that continues an open transaction needs no verification', () => {
  const transcript = new Transcript();
  transcript.open.set(7, 3);
  transcript.batch('a', 5, 3);
  assert.deepEqual(transcript.outcomes, ['a']);
  assert.equal(transcript.pendingRequests, 0);
});

test('an error fails all queued batches, and the lowest sequence is retained until an append', async () => {
  const transcript = new Transcript();
  transcript.batch('a', 4);
  transcript.batch('b', 5);
  assert.deepEqual(await transcript.respond(ErrorCode.NOT_ENOUGH_REPLICAS), ['a: 19', 'b: 19']);
  transcript.batch('b again', 5);
  assert.deepEqual(await transcript.respond(), ['b again']);
  assert.equal(transcript.verifications.get(7)?.lowestSequence, 4);
  transcript.verifications.onAppended(7);
  assert.equal(transcript.verifications.get(7), undefined);
});

test('a marker invalidates the response, and later batches are verified again', async () => {
  const transcript = new Transcript();
  transcript.bumpsEpochs = false;
  transcript.batch('late', 0);
  transcript.verifications.onAppended(7);
  transcript.batch('next', 0);
  assert.equal(transcript.pendingRequests, 1, 'the later batch is queued');
  assert.deepEqual(await transcript.respond(), [`late: ${ErrorCode.INVALID_TXN_STATE}`]);
  assert.deepEqual(await transcript.respond(), ['next']);
});

test('a marker between the response and the append invalidates the verification', async () => {
  const transcript = new Transcript();
  transcript.batch('a', 0);
  await transcript.respond();
  const verified = transcript.verified.get('a')!;
  assert.equal(verified(), true);
  transcript.verifications.onAppended(7);
  assert.equal(verified(), false);
  transcript.open.set(7, 0);
  assert.equal(verified(), true, 'the first batch was appended: this one continues its transaction');
});

test('a response for one epoch does not apply to another', async () => {
  const transcript = new Transcript();
  transcript.batch('old', 3, 0);
  transcript.batch('new', 0, 1);
  assert.deepEqual(await transcript.respond(ErrorCode.INVALID_PRODUCER_EPOCH), ['old: 47']);
  assert.equal(transcript.pendingRequests, 1);
  assert.deepEqual(await transcript.respond(), ['new']);
  assert.equal(transcript.verifications.get(7)?.lowestSequence, 0);
});

test('rejects the batch if leadership moved during verification', async () => {
  const transcript = new Transcript();
  transcript.batch('a');
  transcript.isLeader = false;
  assert.deepEqual(await transcript.respond(), [`a: ${ErrorCode.NOT_LEADER_OR_FOLLOWER}`]);
});

test('limits the number of queued batches', () => {
  const transcript = new Transcript();
  for (let i = 0; i <= MAX_QUEUED_BATCHES + 1; i++) transcript.batch(`${i}`, i);
  assert.deepEqual(transcript.outcomes, [`${MAX_QUEUED_BATCHES + 1}: ${ErrorCode.NOT_ENOUGH_REPLICAS}`]);
});

test('evicts the oldest entries of rejected producers and expires the rest', async () => {
  const transcript = new Transcript();
  for (let id = 0; id <= MAX_PENDING_PER_PARTITION; id++) {
    transcript.batch('x', 0, 0, id);
    await transcript.respond(ErrorCode.NOT_ENOUGH_REPLICAS);
  }
  assert.equal(transcript.verifications.get(0), undefined);
  assert.notEqual(transcript.verifications.get(MAX_PENDING_PER_PARTITION), undefined);
  transcript.verifications.expire(1);
  assert.equal(transcript.verifications.get(MAX_PENDING_PER_PARTITION), undefined);
});

test("retries all queued batches after CONCURRENT_TRANSACTIONS, despite the previous transaction's marker", async () => {
  const transcript = new Transcript();
  transcript.retriesLeft = 2;
  transcript.batch('a', 0, 1);
  assert.deepEqual(await transcript.respond(ErrorCode.CONCURRENT_TRANSACTIONS), []);
  transcript.verifications.onAppended(7);
  transcript.batch('b', 1, 1);
  assert.equal(transcript.pendingRequests, 0, 'the second batch is queued');
  transcript.backoffs.shift()!();
  await tick();
  assert.equal(transcript.pendingRequests, 1);
  assert.deepEqual(await transcript.respond(), ['a', 'b']);
  assert.equal(transcript.verified.get('b')!(), true);
});

test('with version 2, a marker during verification causes a retry in order', async () => {
  const transcript = new Transcript();
  transcript.batch('a', 0, 1);
  transcript.batch('b', 1, 1);
  transcript.verifications.onAppended(7);
  transcript.batch('c', 2, 1);
  assert.deepEqual(await transcript.respond(), []);
  assert.equal(transcript.pendingRequests, 1);
  assert.deepEqual(await transcript.respond(), ['a', 'b', 'c']);
  assert.equal(transcript.verified.get('a')!(), true);
});

test('a marker during the retry invalidates its response', async () => {
  const transcript = new Transcript();
  transcript.bumpsEpochs = false;
  transcript.retriesLeft = 1;
  transcript.batch('a', 0, 1);
  await transcript.respond(ErrorCode.CONCURRENT_TRANSACTIONS);
  transcript.backoffs.shift()!();
  await tick();
  transcript.verifications.onAppended(7);
  assert.deepEqual(await transcript.respond(), [`a: ${ErrorCode.INVALID_TXN_STATE}`]);
});

test('returns CONCURRENT_TRANSACTIONS when the retry time is used up', async () => {
  const transcript = new Transcript();
  transcript.batch('a', 0, 1);
  assert.deepEqual(await transcript.respond(ErrorCode.CONCURRENT_TRANSACTIONS), [
    `a: ${ErrorCode.CONCURRENT_TRANSACTIONS}`,
  ]);
});

test('a retry does not revalidate a batch that a marker has invalidated', async () => {
  const transcript = new Transcript();
  transcript.retriesLeft = 1;
  transcript.batch('a', 0, 1);
  assert.deepEqual(await transcript.respond(), ['a'], 'the batch is verified but not yet appended');
  transcript.batch('b', 1, 1);
  await transcript.respond(ErrorCode.CONCURRENT_TRANSACTIONS);
  transcript.verifications.onAppended(7);
  transcript.backoffs.shift()!();
  await tick();
  assert.deepEqual(await transcript.respond(), ['b']);
  assert.deepEqual([transcript.verified.get('a')!(), transcript.verified.get('b')!()], [false, true]);
});

test('a marker after a retry invalidates all verified batches', async () => {
  const transcript = new Transcript();
  transcript.retriesLeft = 1;
  transcript.batch('a', 0, 1);
  await transcript.respond();
  transcript.batch('b', 1, 1);
  await transcript.respond(ErrorCode.CONCURRENT_TRANSACTIONS);
  transcript.backoffs.shift()!();
  await tick();
  await transcript.respond();
  assert.equal(transcript.verified.get('a')!(), true);
  transcript.verifications.onAppended(7);
  assert.deepEqual([transcript.verified.get('a')!(), transcript.verified.get('b')!()], [false, false]);
});

test('an evicted or expired verification is invalid', async () => {
  const transcript = new Transcript();
  for (let id = 0; id <= MAX_PENDING_PER_PARTITION; id++) {
    transcript.batch(`${id}`, 0, 0, id);
    await transcript.respond();
  }
  transcript.verifications.onAppended(0);
  assert.equal(transcript.verified.get('0')!(), false);
  assert.equal(transcript.verified.get('1')!(), true);
  transcript.verifications.expire(1);
  transcript.verifications.onAppended(1);
  assert.equal(transcript.verified.get('1')!(), false);
});
