import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Fault } from '../../../test-support/producer/model-broker.ts';
import { SenderFixture } from '../../../test-support/producer/sender-fixture.ts';

/** Describes each request by its time, broker and batch count. */
function requests(fixture: SenderFixture): string[] {
  return fixture.brokers.requests.map(({ broker, batches, at }) => `${at} ms: broker ${broker}, ${batches}`);
}

function faultSequence(...faults: Fault[]): () => Fault {
  return () => faults.shift() ?? { kind: 'fine' };
}

const rejectWith = (errorCode: number): Fault => ({ kind: 'rejected', errorCode });

test('sends a single record at the end of the tick, regardless of linger', () => {
  const fixture = new SenderFixture({ linger: 1000, partitions: 1 });
  fixture.send(0);
  assert.deepEqual(requests(fixture), []);
  fixture.clock.advance(0);
  assert.deepEqual(requests(fixture), ['0 ms: broker 0, 1']);
});

test('batches records while a request is in flight, until the response or linger', () => {
  const fixture = new SenderFixture({ linger: 5, delay: () => 3 });
  fixture.send(0);
  fixture.clock.advance(1);
  fixture.send(0);
  fixture.send(0);
  fixture.clock.advance(10);
  assert.deepEqual(requests(fixture), ['0 ms: broker 0, 1', '3 ms: broker 0, 1']);
  let delay = 1;
  const slow = new SenderFixture({ linger: 5, delay: () => delay });
  slow.send(0);
  slow.clock.advance(10);
  delay = 50;
  slow.send(0);
  slow.clock.advance(1);
  slow.send(0);
  slow.clock.advance(10);
  assert.deepEqual(requests(slow).slice(1), ['10 ms: broker 0, 1', '16 ms: broker 0, 1']);
});

test('with eager: false waits for linger unless flushed or short of memory', () => {
  const fixture = new SenderFixture({ linger: 20, eager: false });
  fixture.send(0);
  fixture.clock.advance(30);
  assert.deepEqual(requests(fixture), ['20 ms: broker 0, 1']);
  fixture.send(0);
  fixture.sender.beginFlush();
  fixture.clock.advance(0);
  fixture.sender.endFlush();
  fixture.clock.advance(5);
  fixture.send(0);
  fixture.memoryShort = true;
  fixture.clock.advance(0);
  assert.deepEqual(requests(fixture).slice(1), ['30 ms: broker 0, 1', '35 ms: broker 0, 1']);
});

test("combines a broker's partitions in one request, up to maxRequestSize", () => {
  const fixture = new SenderFixture({ partitions: 4, brokers: 2, maxRequestSize: 1000 });
  for (let partition = 0; partition < 4; partition++) fixture.send(partition, 100);
  fixture.clock.advance(0);
  assert.deepEqual(requests(fixture), ['0 ms: broker 0, 2', '0 ms: broker 1, 2']);
  fixture.clock.advance(10);
  for (let partition = 0; partition < 4; partition += 2) fixture.send(partition, 800);
  fixture.clock.advance(10);
  assert.deepEqual(requests(fixture).slice(2), ['10 ms: broker 0, 1', '10 ms: broker 0, 1']);
});

test('limits in-flight requests to five and sends full batches without lingering', () => {
  const fixture = new SenderFixture({ batchSize: 300, delay: () => 100 });
  fixture.send(0);
  fixture.clock.advance(100);
  for (let count = 0; count < 20; count++) fixture.send(0, 200);
  fixture.clock.advance(0);
  assert.equal(fixture.brokers.requests.length, 1 + 5);
  fixture.clock.advance(1000);
  assert.equal(fixture.log().length, 21);
});

test('sends one batch at a time until the partition knows the producer id', () => {
  const fixture = new SenderFixture({ batchSize: 300, fault: faultSequence(rejectWith(3)) });
  for (let count = 0; count < 4; count++) fixture.send(0, 200);
  fixture.clock.advance(0);
  assert.equal(fixture.brokers.requests.length, 1);
  fixture.clock.advance(1000);
  assert.deepEqual(fixture.log(), [0, 1, 2, 3]);
  fixture.topic.queues[0]!.resetBrokerState();
  const { length } = fixture.brokers.requests;
  for (let count = 0; count < 4; count++) fixture.send(0, 200);
  fixture.clock.advance(0);
  assert.equal(fixture.brokers.requests.length, length + 1);
});

test('sends the full batches of a tick together, and early if they fill a request', () => {
  const fixture = new SenderFixture({ partitions: 4, batchSize: 300, maxRequestSize: 700 });
  for (const partition of [0, 0, 1]) fixture.send(partition, 200);
  assert.deepEqual(requests(fixture), []);
  fixture.send(1, 200);
  assert.deepEqual(requests(fixture), ['0 ms: broker 0, 2']);
  for (const partition of [2, 2]) fixture.send(partition, 200);
  assert.equal(fixture.brokers.requests.length, 1);
  fixture.clock.advance(0);
  assert.deepEqual(requests(fixture).slice(1), ['0 ms: broker 0, 1']);
});

test('resends batches one by one after a lost request, in order and without duplicates', () => {
  const fixture = new SenderFixture({
    batchSize: 300,
    fault: faultSequence({ kind: 'lost-after' }, { kind: 'lost-before' }, { kind: 'fine' }),
  });
  for (let count = 0; count < 4; count++) fixture.send(0, 200);
  fixture.clock.advance(1000);
  assert.deepEqual(fixture.log(), [0, 1, 2, 3]);
  assert.deepEqual(
    fixture.results.map(({ stored }) => stored?.offset),
    [0, 1, 2, 3],
  );
  assert.ok(fixture.sender.counters.retries > 0);
});

test('does not duplicate batches that a crashed broker stored but forgot', () => {
  let crashed = false;
  const fixture: SenderFixture = new SenderFixture({
    batchSize: 300,
    delay: () => 5,
    fault: () => (crashed || fixture.brokers.requests.length < 2 ? { kind: 'fine' } : { kind: 'lost-after' }),
  });
  fixture.send(0, 200);
  fixture.clock.advance(10);
  for (let count = 0; count < 4; count++) fixture.send(0, 200);
  fixture.clock.advance(9);
  crashed = true;
  fixture.brokers.crash();
  fixture.clock.advance(1000);
  assert.deepEqual(fixture.log(), [0, 1, 2, 3, 4]);
  assert.deepEqual(
    fixture.results.map(({ stored }) => stored?.offset),
    [0, -1, -1, 3, 4],
  );
});

test('fails only a permanently rejected batch and resequences later ones', () => {
  const fixture = new SenderFixture({ batchSize: 300, fault: faultSequence(rejectWith(87)) });
  for (let count = 0; count < 4; count++) fixture.send(0, 200);
  fixture.clock.advance(1000);
  assert.equal(fixture.results[0]?.error?.code, 'INVALID_RECORD');
  assert.match(fixture.results[0]?.error?.hint ?? '', /needs a key/);
  assert.deepEqual(fixture.log(), [1, 2, 3]);
});

test("bumps the epoch when the broker has lost the producer's state", () => {
  const fixture = new SenderFixture({
    fault: faultSequence({ kind: 'fine' }, rejectWith(59), rejectWith(47)),
  });
  fixture.send(0);
  fixture.clock.advance(10);
  fixture.send(0);
  fixture.clock.advance(1000);
  assert.deepEqual(fixture.log(), [0, 1]);
});

test('fails a batch that may be stored instead of resending it after UNKNOWN_PRODUCER_ID', () => {
  const fixture = new SenderFixture({
    fault: faultSequence({ kind: 'fine' }, { kind: 'lost-after' }, rejectWith(59)),
  });
  for (let count = 0; count < 3; count++) {
    fixture.send(0);
    fixture.clock.advance(1000);
  }
  assert.deepEqual(fixture.log(), [0, 1, 2]);
  assert.match(fixture.results[1]?.error?.message ?? '', /may have stored/);
  assert.equal(fixture.results[2]?.stored?.offset, 2);
});

test('refreshes metadata on NOT_LEADER and retries on the new leader without backoff', () => {
  const fixture = new SenderFixture({
    brokers: 2,
    retryBackoff: { initial: 500, max: 500 },
    fault: faultSequence(rejectWith(6)),
  });
  fixture.send(0);
  fixture.clock.advance(5);
  assert.equal(fixture.refreshCount, 1);
  fixture.setLeaders([1], 1);
  fixture.clock.advance(5);
  assert.deepEqual(requests(fixture), ['0 ms: broker 0, 1', '5 ms: broker 1, 1']);
  assert.deepEqual(fixture.log(), [0]);
});

test('holds batches until the partition has a leader', () => {
  const fixture = new SenderFixture({ brokers: 1 });
  fixture.setLeaders([-1], 1);
  fixture.send(0);
  fixture.clock.advance(50);
  assert.equal(fixture.brokers.requests.length, 0);
  assert.equal(fixture.sender.leaderless, true);
  fixture.setLeaders([0], 2);
  fixture.clock.advance(5);
  assert.deepEqual(fixture.log(), [0]);
  assert.equal(fixture.sender.leaderless, false);
});

test('fails batches at deliveryTimeout and reports whether they may be stored', () => {
  const fixture = new SenderFixture({ deliveryTimeout: 100, delay: () => 500 });
  fixture.send(0);
  fixture.clock.advance(100);
  const error = fixture.results[0]?.error;
  assert.equal(error?.code, 'TIMED_OUT');
  assert.match(error?.message ?? '', /may have stored/);
  fixture.clock.advance(1000);
  assert.equal(fixture.results[0]?.notifications, 1);
  fixture.setLeaders([-1], 1);
  fixture.send(0);
  fixture.clock.advance(100);
  assert.doesNotMatch(fixture.results[1]?.error?.message ?? '', /may have stored/);
});

test('stores a batch once although it and an expired predecessor are delayed in a broken connection', () => {
  const delayed: Fault = { kind: 'lost-late', after: Infinity };
  const dropped: Fault = { kind: 'lost-before' };
  let delay = 1;
  const fixture: SenderFixture = new SenderFixture({
    linger: 0,
    deliveryTimeout: 100,
    retryBackoff: { initial: 10, max: 10 },
    delay: () => delay,
    fault: () => faults.shift() ?? (fixture.results[1]?.error === undefined ? dropped : { kind: 'fine' }),
  });
  const faults: Fault[] = [{ kind: 'fine' }, delayed, delayed];
  fixture.send(0);
  fixture.clock.advance(10);
  delay = 30;
  fixture.send(0);
  fixture.clock.advance(20);
  fixture.send(0);
  fixture.clock.advance(5);
  assert.equal(fixture.brokers.requests.length, 3, 'both requests were in flight together');
  delay = 1;
  while (fixture.results[1]!.error === undefined) fixture.clock.advance(1);
  const { length } = fixture.brokers.requests;
  while (fixture.brokers.requests.length === length) fixture.clock.advance(1);
  fixture.clock.advance(1);
  fixture.brokers.processAllDelayed();
  fixture.clock.advance(1000);
  assert.equal(fixture.results[1]?.error?.code, 'TIMED_OUT');
  assert.equal(fixture.results[2]?.stored?.offset, 2);
  assert.deepEqual(fixture.log(), [0, 1, 2]);
  assert.equal(fixture.memory.used, 0);
});

test('splits a batch on MESSAGE_TOO_LARGE, repeatedly if needed, and fails a single record', () => {
  const fixture = new SenderFixture({ fault: faultSequence(rejectWith(10), rejectWith(10)) });
  for (let count = 0; count < 8; count++) fixture.send(0, 100);
  fixture.clock.advance(1000);
  assert.deepEqual(fixture.log(), [0, 1, 2, 3, 4, 5, 6, 7]);
  assert.equal(fixture.sender.counters.splits, 2);
  const singleRecord = new SenderFixture({ fault: faultSequence(rejectWith(10)) });
  singleRecord.send(0, 100);
  singleRecord.clock.advance(1000);
  assert.equal(singleRecord.results[0]?.error?.code, 'MESSAGE_TOO_LARGE');
  assert.equal(singleRecord.memory.used, 0);
});

test('without idempotence, holds later batches during a retry', () => {
  const fixture = new SenderFixture({ idempotent: false, acks: 1, fault: faultSequence(rejectWith(19)) });
  fixture.send(0);
  fixture.clock.advance(1);
  fixture.send(0);
  fixture.clock.advance(1000);
  assert.deepEqual(fixture.log(), [0, 1]);
});

test('does not create tiny batches under memory pressure', () => {
  const fixture = new SenderFixture({ batchSize: 2048, bufferMemory: 5000, delay: () => 5 });
  let sent = 0;
  while (sent < 300) {
    if (fixture.send(0, 100)) sent++;
    else fixture.clock.advance(1);
  }
  fixture.clock.advance(100);
  assert.ok(fixture.brokers.requests.length < 30, `${fixture.brokers.requests.length} requests`);
  assert.equal(fixture.log().length, 300);
});
