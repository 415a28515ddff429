import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setImmediate as settled } from 'node:timers/promises';

import { clientError, KafkaError } from '../errors/kafka-error.ts';
import type { Transaction } from '../producer/transaction/transactional-producer.ts';
import { ExactlyOnceFixture, FakePartition } from '../../test-support/consumer/exactly-once-fixture.ts';

describe('exactlyOnce', () => {
  test('puts the records that arrive within maxWait into one transaction, with one offset per partition', async () => {
    const b = new ExactlyOnceFixture().start();
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    await b.push(p, 4, 5);
    await b.push(q, 7);
    await b.push(p, 6, 9);
    assert.deepEqual(b.log, []);
    await b.advance(10);
    assert.deepEqual(b.log, ['offsets 0:10 1:8', 'commit']);
    b.stop.abort();
    assert.equal(await b.result, 'ended');
  });

  test('rewinds all partitions after an abort, and stops if the handler keeps throwing', async () => {
    const b = new ExactlyOnceFixture().start();
    const appError = new Error('mine');
    b.handler = () => {
      throw appError;
    };
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    await b.push(p, 4, 5);
    await b.push(q, 7);
    await b.advance(10);
    assert.deepEqual(b.log.splice(0), ['abort', 'rewind 0 4', 'rewind 1 7']);
    await b.push(p, 4, 5);
    assert.deepEqual(b.log, []);
    await b.advance(50);
    await b.advance(10);
    assert.deepEqual(b.log, ['abort', 'rewind 0 4']);
    assert.equal(await b.result, appError);
  });

  test('continues after ILLEGAL_GENERATION and stops after PRODUCER_FENCED', async () => {
    const b = new ExactlyOnceFixture().start();
    b.commitErrors = [1, 2, 3].map(() => new KafkaError('ILLEGAL_GENERATION', { abortable: true }));
    const p = new FakePartition(0);
    for (let i = 0; i < 3; i++) {
      await b.push(p, 4);
      await b.advance(10);
      assert.deepEqual(b.log.splice(0), ['offsets 0:5', 'abort', 'rewind 0 4']);
      await b.advance(1_000);
    }
    const fenced = new KafkaError('PRODUCER_FENCED', { fatal: true });
    b.commitErrors = [fenced];
    await b.push(p, 4);
    await b.advance(10);
    assert.equal(await b.result, fenced);
  });

  test('a revocation stops collecting and waits for the transaction', async () => {
    const b = new ExactlyOnceFixture().start();
    let finish = (): void => {};
    b.handler = () => new Promise<void>((resolve) => (finish = resolve));
    const p = new FakePartition(0);
    await b.push(p, 4);
    let released = false;
    const revoked = b.revoke!([p], new AbortController().signal).then(() => (released = true));
    await settled();
    assert.equal(released, false);
    finish();
    await revoked;
    assert.deepEqual(b.log, ['offsets 0:5', 'commit']);
    await b.revoke!([p], new AbortController().signal);
  });

  test('aborts at the revocation deadline or on partition loss, and rewinds only owned partitions', async () => {
    const b = new ExactlyOnceFixture().start();
    b.handler = () => new Promise<void>(() => {});
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    await b.push(p, 4);
    await b.push(q, 7);
    await b.advance(10);
    const deadline = new AbortController();
    const revoked = b.revoke!([p], deadline.signal);
    deadline.abort();
    await revoked;
    assert.deepEqual(b.log.splice(0), ['abort', 'rewind 1 7']);
    await b.advance(1_000);
    await b.push(q, 7);
    await b.advance(10);
    q.controller.abort();
    await settled();
    assert.deepEqual(b.log, ['abort']);
  });

  test('suspends auto-commit and reports transactional commits to the source', async () => {
    const b = new ExactlyOnceFixture().start();
    const p = new FakePartition(0);
    b.commitErrors = [new KafkaError('ILLEGAL_GENERATION', { abortable: true })];
    await b.push(p, 5, 6);
    await b.advance(10);
    assert.equal(b.autoCommit, false);
    assert.deepEqual(b.committed, []);
    await b.advance(1_000);
    await b.push(p, 5, 6);
    await b.advance(10);
    assert.deepEqual(b.committed, ['0:7']);
    b.stop.abort();
    assert.equal(await b.result, 'ended');
    assert.equal(b.autoCommit, true);
  });

  test('commits skipped offsets while idle, but never during a transaction', async () => {
    const b = new ExactlyOnceFixture().start();
    await b.advance(0);
    await b.advance(1_000);
    assert.equal(b.idleCommits, 1);
    let finish = (): void => {};
    b.handler = () => new Promise<void>((resolve) => (finish = resolve));
    await b.push(new FakePartition(0), 4);
    for (let second = 0; second < 5; second++) await b.advance(1_000);
    assert.equal(b.idleCommits, 1);
    finish();
    await b.advance(0);
    assert.deepEqual(b.log, ['offsets 0:5', 'commit']);
    await b.advance(1_000);
    assert.equal(b.idleCommits, 2);
    b.stop.abort();
    assert.equal(await b.result, 'ended');
  });

  test('aborts on a position change without rewinding that partition', async () => {
    const b = new ExactlyOnceFixture().start();
    b.handler = () => new Promise<void>(() => {});
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    await b.push(p, 4);
    await b.push(q, 7);
    await b.advance(10);
    p.controller.abort(clientError('POSITION_MOVED', 'a seek'));
    await b.advance(0);
    assert.deepEqual(b.log.splice(0), ['abort', 'rewind 1 7']);
    b.handler = () => {};
    await b.advance(1_000);
    await b.push(new FakePartition(0), 2);
    await b.advance(10);
    assert.deepEqual(b.log, ['offsets 0:3', 'commit']);
  });

  test('does not count transient errors as handler attempts', async () => {
    const b = new ExactlyOnceFixture().start();
    const p = new FakePartition(0);
    b.commitErrors = [1, 2, 3].map(() => new KafkaError('ILLEGAL_GENERATION', { abortable: true }));
    for (let i = 0; i < 3; i++) {
      await b.push(p, 4);
      await b.advance(10);
      await b.advance(1_000);
    }
    b.log.splice(0);
    const appError = new Error('mine');
    b.handler = () => {
      throw appError;
    };
    await b.push(p, 4);
    await b.advance(10);
    await b.advance(50);
    assert.deepEqual(b.log, ['abort', 'rewind 0 4']);
    b.handler = () => {};
    await b.push(p, 4);
    await b.advance(10);
    assert.deepEqual(b.log.slice(2), ['offsets 0:5', 'commit']);
  });
});

describe('the transactions of exactlyOnce', () => {
  test('start without waiting once they have maxRecords', async () => {
    const b = new ExactlyOnceFixture().start({ maxRecords: 2 });
    await b.push(new FakePartition(0), 4, 5);
    assert.deepEqual(b.log, ['offsets 0:6', 'commit']);
  });

  test('commit nothing for a partition that was lost while the batch was collected', async () => {
    const b = new ExactlyOnceFixture().start();
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    await b.push(p, 4);
    await b.push(q, 7);
    p.controller.abort();
    await b.advance(10);
    assert.deepEqual(b.log, ['abort', 'rewind 1 7']);
  });

  test('omit the records of a partition that was lost before they were polled', async () => {
    const b = new ExactlyOnceFixture().start();
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    b.handler = (records) => b.log.push(`handle ${records.map(({ offset }) => offset).join()}`);
    await b.push(p, 4);
    q.controller.abort();
    await b.push(q, 7);
    await b.advance(10);
    assert.deepEqual(b.log, ['handle 4', 'offsets 0:5', 'commit']);
  });

  test('abort at once for a revocation whose deadline has passed, but not for that of another partition', async () => {
    const b = new ExactlyOnceFixture().start();
    b.handler = () => new Promise<void>(() => {});
    await b.push(new FakePartition(0), 4);
    await b.advance(10);
    for (const [partition, expected] of [
      [1, []],
      [0, ['abort']],
    ] as const) {
      void b.revoke!([new FakePartition(partition)], AbortSignal.abort());
      await settled();
      assert.deepEqual(b.log, expected);
    }
  });

  test('each get all attempts, whatever has failed before the last commit', async () => {
    const b = new ExactlyOnceFixture().start();
    const p = new FakePartition(0);
    let calls = 0;
    b.handler = () => assert.ok(++calls % 2 === 0);
    for (const offset of [4, 4, 5, 5]) {
      await b.push(p, offset);
      await b.advance(10);
      await b.advance(100);
    }
    assert.deepEqual(b.committed, ['0:5', '0:6']);
  });

  test("have the leader epoch and the topic id in their offsets, and none of the producer's retries", async () => {
    const sent: unknown[] = [];
    const tx = {
      sendOffsets: (_: unknown, offsets: unknown) => sent.push(offsets),
    } as unknown as Transaction;
    const b = new ExactlyOnceFixture().start({
      maxRecords: 1,
      producer: {
        async transaction(body, options) {
          sent.push(options?.retries);
          return await body(tx);
        },
      },
    });
    const topicId = new Uint8Array(16).fill(1);
    await b.push(Object.assign(new FakePartition(0), { topicId }), 4);
    assert.deepEqual(sent, [0, [{ topic: 'in', partition: 0, offset: 5, leaderEpoch: 0, topicId }]]);
  });
});
