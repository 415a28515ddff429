import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setImmediate as settled } from 'node:timers/promises';

import { clientError, KafkaError } from '../errors/kafka-error.ts';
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
