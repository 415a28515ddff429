import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Fault } from './model-broker.ts';
import { SenderUnderTest } from './sender-under-test.ts';

/** Describes each request by its time, broker and batch count. */
function requests(world: SenderUnderTest): string[] {
  return world.brokers.requests.map(({ broker, batches, at }) => `${at} ms: broker ${broker}, ${batches}`);
}

function faultsInTurn(...faults: Fault[]): () => Fault {
  return () => faults.shift() ?? { kind: 'fine' };
}

const REFUSED = (errorCode: number): Fault => ({ kind: 'refused', errorCode });

test('sends a single record at the end of the tick, regardless of linger', () => {
  const world = new SenderUnderTest({ linger: 1000, partitions: 1 });
  world.send(0);
  assert.deepEqual(requests(world), []);
  world.clock.advance(0);
  assert.deepEqual(requests(world), ['0 ms: broker 0, 1']);
});

test('batches records while a request is in flight, until the response or linger', () => {
  const world = new SenderUnderTest({ linger: 5, delay: () => 3 });
  world.send(0);
  world.clock.advance(1);
  world.send(0);
  world.send(0);
  world.clock.advance(10);
  assert.deepEqual(requests(world), ['0 ms: broker 0, 1', '3 ms: broker 0, 1']);
  let delay = 1;
  const slow = new SenderUnderTest({ linger: 5, delay: () => delay });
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
  const world = new SenderUnderTest({ linger: 20, eager: false });
  world.send(0);
  world.clock.advance(30);
  assert.deepEqual(requests(world), ['20 ms: broker 0, 1']);
  world.send(0);
  world.sender.beginFlush();
  world.clock.advance(0);
  world.sender.endFlush();
  world.clock.advance(5);
  world.send(0);
  world.short = true;
  world.clock.advance(0);
  assert.deepEqual(requests(world).slice(1), ['30 ms: broker 0, 1', '35 ms: broker 0, 1']);
});

test('combines a broker\'s partitions in one request, up to maxRequestSize', () => {
  const world = new SenderUnderTest({ partitions: 4, brokers: 2, maxRequestSize: 1000 });
  for (let partition = 0; partition < 4; partition++) world.send(partition, 100);
  world.clock.advance(0);
  assert.deepEqual(requests(world), ['0 ms: broker 0, 2', '0 ms: broker 1, 2']);
  world.clock.advance(10);
  for (let partition = 0; partition < 4; partition += 2) world.send(partition, 800);
  world.clock.advance(10);
  assert.deepEqual(requests(world).slice(2), ['10 ms: broker 0, 1', '10 ms: broker 0, 1']);
});

test('limits in-flight requests to five and sends full batches without lingering', () => {
  const world = new SenderUnderTest({ batchSize: 300, delay: () => 100 });
  world.send(0);
  world.clock.advance(100);
  for (let count = 0; count < 20; count++) world.send(0, 200);
  world.clock.advance(0);
  assert.equal(world.brokers.requests.length, 1 + 5);
  world.clock.advance(1000);
  assert.equal(world.log().length, 21);
});

test('sends one batch at a time until the partition knows the producer id', () => {
  const world = new SenderUnderTest({ batchSize: 300, fault: faultsInTurn(REFUSED(3)) });
  for (let count = 0; count < 4; count++) world.send(0, 200);
  world.clock.advance(0);
  assert.equal(world.brokers.requests.length, 1);
  world.clock.advance(1000);
  assert.deepEqual(world.log(), [0, 1, 2, 3]);
  world.topic.queues[0]!.logBeginsAnew();
  const { length } = world.brokers.requests;
  for (let count = 0; count < 4; count++) world.send(0, 200);
  world.clock.advance(0);
  assert.equal(world.brokers.requests.length, length + 1);
});

test('sends the full batches of a tick together, and early if they fill a request', () => {
  const world = new SenderUnderTest({ partitions: 4, batchSize: 300, maxRequestSize: 700 });
  for (const partition of [0, 0, 1]) world.send(partition, 200);
  assert.deepEqual(requests(world), []);
  world.send(1, 200);
  assert.deepEqual(requests(world), ['0 ms: broker 0, 2']);
  for (const partition of [2, 2]) world.send(partition, 200);
  assert.equal(world.brokers.requests.length, 1);
  world.clock.advance(0);
  assert.deepEqual(requests(world).slice(1), ['0 ms: broker 0, 1']);
});

test('resends batches one by one after a lost request, in order and without duplicates', () => {
  const world = new SenderUnderTest({
    batchSize: 300,
    fault: faultsInTurn({ kind: 'lost-after' }, { kind: 'lost-before' }, { kind: 'fine' }),
  });
  for (let count = 0; count < 4; count++) world.send(0, 200);
  world.clock.advance(1000);
  assert.deepEqual(world.log(), [0, 1, 2, 3]);
  assert.deepEqual(
    world.fates.map(({ stored }) => stored?.offset),
    [0, 1, 2, 3],
  );
  assert.ok(world.sender.counters.retries > 0);
});

test('does not duplicate batches that a crashed broker stored but forgot', () => {
  let crashed = false;
const world: SenderUnderTest = new SenderUnderTest({
    batchSize: 300,
    delay: () => 5,
    fault: () => (crashed || world.brokers.requests.length < 2 ? { kind: 'fine' } : { kind: 'lost-after' }),
  });
  world.send(0, 200);
  world.clock.advance(10);
  for (let count = 0; count < 4; count++) world.send(0, 200);
  world.clock.advance(9);
  crashed = true;
  world.brokers.crash();
  world.clock.advance(1000);
  assert.deepEqual(world.log(), [0, 1, 2, 3, 4]);
  assert.deepEqual(
    world.fates.map(({ stored }) => stored?.offset),
    [0, -1, -1, 3, 4],
  );
});

test('fails only a permanently rejected batch and resequences later ones', () => {
  const world = new SenderUnderTest({ batchSize: 300, fault: faultsInTurn(REFUSED(87)) });
  for (let count = 0; count < 4; count++) world.send(0, 200);
  world.clock.advance(1000);
  assert.equal(world.fates[0]?.error?.code, 'INVALID_RECORD');
  assert.match(world.fates[0]?.error?.hint ?? '', /needs a key/);
  assert.deepEqual(world.log(), [1, 2, 3]);
});

test('bumps the epoch when the broker has lost the producer\'s state', () => {
  const world = new SenderUnderTest({ fault: faultsInTurn({ kind: 'fine' }, REFUSED(59), REFUSED(47)) });
  world.send(0);
  world.clock.advance(10);
  world.send(0);
  world.clock.advance(1000);
  assert.deepEqual(world.log(), [0, 1]);
});

test('refreshes metadata on NOT_LEADER and retries on the new leader without backoff', () => {
  const world = new SenderUnderTest({
    brokers: 2,
    retryBackoff: { initial: 500, max: 500 },
    fault: faultsInTurn(REFUSED(6)),
  });
  world.send(0);
  world.clock.advance(5);
  assert.equal(world.stale.length, 1);
  world.lead([1], 1);
  world.clock.advance(5);
  assert.deepEqual(requests(world), ['0 ms: broker 0, 1', '5 ms: broker 1, 1']);
  assert.deepEqual(world.log(), [0]);
});

test('holds batches until the partition has a leader', () => {
  const world = new SenderUnderTest({ brokers: 1 });
  world.lead([-1], 1);
  world.send(0);
  world.clock.advance(50);
  assert.equal(world.brokers.requests.length, 0);
  assert.equal(world.sender.leaderless, true);
  world.lead([0], 2);
  world.clock.advance(5);
  assert.deepEqual(world.log(), [0]);
  assert.equal(world.sender.leaderless, false);
});

test('fails batches at deliveryTimeout and reports whether they may be stored', () => {
  const world = new SenderUnderTest({ deliveryTimeout: 100, delay: () => 500 });
  world.send(0);
  world.clock.advance(100);
  const error = world.fates[0]?.error;
  assert.equal(error?.code, 'TIMED_OUT');
  assert.match(error?.message ?? '', /may have stored/);
  world.clock.advance(1000);
  assert.equal(world.fates[0]?.times, 1);
  world.lead([-1], 1);
  world.send(0);
  world.clock.advance(100);
  assert.doesNotMatch(world.fates[1]?.error?.message ?? '', /may have stored/);
});

test('stores a batch once although it and an expired predecessor are delayed in a broken connection', () => {
  const lingers: Fault = { kind: 'lost-late', behind: Infinity };
  const cut: Fault = { kind: 'lost-before' };
  let delay = 1;
  const world: SenderUnderTest = new SenderUnderTest({ linger: 0,
    deliveryTimeout: 100,
    retryBackoff: { initial: 10, max: 10 },
    delay: () => delay,
    fault: () => faults.shift() ?? (world.fates[1]?.error === undefined ? cut : { kind: 'fine' }),
  });
  const faults: Fault[] = [{ kind: 'fine' }, lingers, lingers];
  world.send(0);
  world.clock.advance(10);
  delay = 30;
  world.send(0);
  world.clock.advance(20);
  world.send(0);
  world.clock.advance(5);
  assert.equal(world.brokers.requests.length, 3, 'both requests were in flight together');
  delay = 1;
  while (world.fates[1]!.error === undefined) world.clock.advance(1);
  const { length } = world.brokers.requests;
  while (world.brokers.requests.length === length) world.clock.advance(1);
  world.clock.advance(1);
  world.brokers.processAllLate();
  world.clock.advance(1000);
  assert.equal(world.fates[1]?.error?.code, 'TIMED_OUT');
  assert.equal(world.fates[2]?.stored?.offset, 2);
  assert.deepEqual(world.log(), [0, 1, 2]);
  assert.equal(world.memory.used, 0);
});

test('splits a batch on MESSAGE_TOO_LARGE, repeatedly if needed, and fails a single record', () => {
  const world = new SenderUnderTest({ fault: faultsInTurn(REFUSED(10), REFUSED(10)) });
  for (let count = 0; count < 8; count++) world.send(0, 100);
  world.clock.advance(1000);
  assert.deepEqual(world.log(), [0, 1, 2, 3, 4, 5, 6, 7]);
  assert.equal(world.sender.counters.splits, 2);
  const alone = new SenderUnderTest({ fault: faultsInTurn(REFUSED(10)) });
  alone.send(0, 100);
  alone.clock.advance(1000);
  assert.equal(alone.fates[0]?.error?.code, 'MESSAGE_TOO_LARGE');
  assert.equal(alone.memory.used, 0);
});

test('without idempotence, holds later batches during a retry', () => {
  const world = new SenderUnderTest({ idempotent: false, acks: 1, fault: faultsInTurn(REFUSED(19)) });
  world.send(0);
  world.clock.advance(1);
  world.send(0);
  world.clock.advance(1000);
  assert.deepEqual(world.log(), [0, 1]);
});

test('does not create tiny batches under memory pressure', () => {
  const world = new SenderUnderTest({ batchSize: 2048, bufferMemory: 5000, delay: () => 5 });
  let sent = 0;
  while (sent < 300) {
    if (world.send(0, 100)) sent++;
    else world.clock.advance(1);
  }
  world.clock.advance(100);
  assert.ok(world.brokers.requests.length < 30, `${world.brokers.requests.length} requests`);
  assert.equal(world.log().length, 300);
});
