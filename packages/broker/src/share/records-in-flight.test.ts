import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import fc from 'fast-check';
import { AcknowledgeType, type Acquisition, type DeliveryLimits, type StateChange } from './delivery.ts';
import { RecordsInFlight } from './records-in-flight.ts';

const { ACCEPT, RELEASE, REJECT, RENEW, GAP } = AcknowledgeType;
const LIMITS: DeliveryLimits = { maxRecordLocks: 100, deliveryCountLimit: 5 };
const LOCK_MS = 30;

/** Simulates a log with batches of `size` records, from which members acquire at the state's next offset. */
class Scene {
  state = new RecordsInFlight(0);
  nowMs = 0;
  writes = 0;
  limits = LIMITS;
  readonly size: number;
  readonly end: number;

  constructor(end: number, size = 10) {
    this.end = end;
    this.size = size;
  }

  take(memberId: string, maxRecords: number, how: Partial<Acquisition> = {}): string {
    const fromOffset = this.state.nextOffset(this.limits);
    if (fromOffset === undefined || fromOffset >= this.end) return 'nothing';
    const batches = [];
    for (let first = fromOffset - (fromOffset % this.size); first < this.end; first += this.size)
      batches.push({
        firstOffset: first,
        lastOffset: Math.min(this.end, first + this.size) - 1,
        delivered: true,
      });
    const lockedUntilMs = this.nowMs + LOCK_MS;
    const acquisition = {
      memberId,
      lockedUntilMs,
      maxRecords,
      strict: false,
      batchSize: 1000,
      fromOffset,
      batches,
    };
    return this.state
      .acquire({ ...acquisition, ...how }, this.limits)
      .map(({ firstOffset, lastOffset, deliveryCount }) => `${firstOffset}-${lastOffset} x${deliveryCount}`)
      .join(', ');
  }

  /** Acknowledges the records and completes the write. */
  say(memberId: string, firstOffset: number, lastOffset: number, ...types: number[]): unknown {
    const said = this.begin(memberId, firstOffset, lastOffset, ...types);
    this.state.settled(this.writes, true);
    return 'error' in said ? said.error : said.stored.map((batch) => Object.values(batch).join(' '));
  }

  begin(memberId: string, firstOffset: number, lastOffset: number, ...acknowledgeTypes: number[]) {
    const by = { write: ++this.writes, renewedUntilMs: this.nowMs + LOCK_MS };
    return this.state.acknowledge(memberId, [{ firstOffset, lastOffset, acknowledgeTypes }], by, this.limits);
  }

  expire(ms: number): StateChange {
    this.nowMs += ms;
    return this.state.expire(this.nowMs, this.limits);
  }
}

test('members acquire available records, and accepting them advances the start offset', () => {
  const scene = new Scene(30);
  assert.equal(scene.take('a', 10), '0-9 x1');
  assert.equal(scene.take('b', 5), '10-19 x1', 'acquires the full batch');
  assert.equal(scene.take('b', 5, { strict: true }), '20-24 x1');
  assert.deepEqual(scene.say('b', 10, 19, ACCEPT), ['10 19 2 1']);
  assert.equal(scene.state.describe(), 'from 0, 0-9 acquired by a x1, 10-19 done, 20-24 acquired by b x1');
  assert.equal(scene.state.doneCount, 10);
  assert.deepEqual(scene.say('a', 0, 9, ACCEPT), ['0 9 2 1']);
  assert.equal(scene.state.describe(), 'from 20, 20-24 acquired by b x1');
  assert.equal(scene.take('a', 100), '25-29 x1');
  assert.equal(scene.take('a', 100), 'nothing');
});

test('redelivers released records but not rejected ones, per record', () => {
  const scene = new Scene(5);
  scene.take('a', 10);
  assert.deepEqual(scene.say('a', 0, 4, ACCEPT, RELEASE, REJECT, GAP, RELEASE), [
    '0 0 2 1',
    '1 1 0 1',
    '2 3 4 1',
    '4 4 0 1',
  ]);
  assert.equal(scene.take('b', 10), '1-1 x2, 4-4 x2');
});

test('an acknowledgement takes effect only when persisted and is undone if the write fails', () => {
  const scene = new Scene(10);
  scene.take('a', 10);
  scene.begin('a', 0, 4, RELEASE);
  assert.equal(scene.state.describe(), 'from 0, 0-4 acquired by a x1 -> available, 5-9 acquired by a x1');
  assert.equal(scene.take('b', 10), 'nothing');
  assert.equal(scene.say('a', 0, 0, ACCEPT), ErrorCode.INVALID_RECORD_STATE, 'a pending record cannot be acknowledged again');
  scene.state.settled(1, false);
  assert.equal(scene.state.describe(), 'from 0, 0-9 acquired by a x1');
});

test('rejects the whole acknowledgement if the member has not acquired one of its records', () => {
  const scene = new Scene(20);
  scene.take('a', 10);
  const before = scene.state.describe();
  assert.equal(scene.say('b', 0, 9, ACCEPT), ErrorCode.INVALID_RECORD_STATE);
  assert.equal(scene.say('a', 5, 10, ACCEPT), ErrorCode.INVALID_REQUEST);
  assert.equal(scene.state.describe(), before);
  scene.expire(LOCK_MS);
  assert.equal(scene.say('a', 0, 9, ACCEPT), ErrorCode.INVALID_RECORD_STATE);
});

test('a lock expires unless it is renewed', () => {
  const scene = new Scene(10);
  scene.take('a', 10);
  assert.deepEqual(scene.expire(LOCK_MS - 1), { stored: [], givenUp: [] });
  assert.deepEqual(scene.say('a', 0, 4, RENEW), [], 'a renewal is not persisted');
  assert.equal(scene.state.nextExpiryMs, LOCK_MS);
  scene.expire(1);
  assert.equal(scene.state.describe(), 'from 0, 0-4 acquired by a x1, 5-9 available x1');
  assert.equal(scene.take('b', 10), '5-9 x2');
});

test('isolates a poison record with smaller deliveries and archives only that record', () => {
  const scene = new Scene(100, 100);
  const sizes: number[] = [];
  const givenUp: string[] = [];
  const bad = 37;
  for (let round = 0; round < 1000 && scene.state.startOffset < 100; round++) {
    const taken = scene.take('a', 100);
    for (const range of taken.split(', ')) {
      const [first = 0, last = 0] = range.split(' x')[0]?.split('-').map(Number) ?? [];
      sizes.push(last - first + 1);
      // The poison record fails every record delivered with it.
      if (first <= bad && bad <= last) {
        const said = scene.begin('a', first, last, RELEASE);
        assert.ok('givenUp' in said);
        givenUp.push(
          ...said.givenUp.map(
            (one) => `${one.firstOffset}-${one.lastOffset} ${one.reason} x${one.deliveryCount}`,
          ),
        );
        scene.state.settled(scene.writes, true);
      } else scene.say('a', first, last, ACCEPT);
    }
  }
  assert.deepEqual(sizes.slice(0, 5), [100, 100, 100, 50, 1]);
  assert.deepEqual(givenUp, [`${bad}-${bad} exhausted x5`]);
});

test('releases the records of a departed member and counts the delivery', () => {
  const scene = new Scene(20);
  scene.take('a', 10);
  scene.take('b', 10);
  scene.state.release('a', ++scene.writes, LIMITS);
  scene.state.settled(scene.writes, true);
  assert.equal(scene.state.describe(), 'from 0, 0-9 available x1, 10-19 acquired by b x1');
});

for (const logBatchSize of [64, 5]) {
  test(`throttles relative to the first delivery when log batches have ${logBatchSize} records`, () => {
    const scene = new Scene(64, logBatchSize);
    scene.limits = { ...LIMITS, deliveryCountLimit: 6 };
    const deliveries: string[] = [];
    for (let taken = scene.take('a', 64); taken !== 'nothing'; taken = scene.take('a', 64)) {
      const [first = 0, last = 0] = taken.split(/[- ]/).map(Number);
      if (last > first) deliveries.push(taken);
      scene.say('a', first, last, RELEASE);
    }
    assert.equal(
      deliveries.join(', '),
      '0-63 x1, 0-63 x2, 0-63 x3, 0-31 x4, 0-15 x5, 16-31 x5, 32-63 x4, 32-47 x5, 48-63 x5',
    );
  });
}

test('ends an acquired range at the first log batch boundary after batchSize records', () => {
  const scene = new Scene(12, 3);
  assert.equal(scene.take('a', 12, { batchSize: 4 }), '0-5 x1, 6-11 x1');
});

test('limits the number of records in flight', () => {
  const scene = new Scene(1000);
  scene.limits = { ...LIMITS, maxRecordLocks: 15 };
  assert.equal(scene.take('a', 1000), '0-19 x1', 'the batch that reaches the limit is acquired in full');
  assert.equal(scene.state.nextOffset(scene.limits), undefined);
  scene.say('a', 0, 9, ACCEPT);
  assert.equal(scene.take('a', 3, { strict: true }), '20-22 x1');
});

test('marks log gaps and undeliverable batches as done', () => {
  const scene = new Scene(0);
  const batch = (firstOffset: number, lastOffset: number, delivered = true) => ({
    firstOffset,
    lastOffset,
    delivered,
  });
  const batches = [batch(3, 5), batch(6, 6, false), batch(9, 9)];
  const how = { memberId: 'a', lockedUntilMs: 9, maxRecords: 99, strict: false, batchSize: 99 };
  const acquired = scene.state.acquire({ ...how, fromOffset: 0, batches }, LIMITS);
  assert.deepEqual(
    acquired.map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset]),
    [
      [3, 5],
      [9, 9],
    ],
  );
  assert.equal(scene.state.describe(), 'from 3, 3-5 acquired by a x1, 6-8 done, 9-9 acquired by a x1');
  scene.state.deletedBefore(5);
  assert.equal(scene.state.startOffset, 5);
  assert.deepEqual(scene.say('a', 3, 5, ACCEPT), ['5 5 2 1'], 'deleted offsets are omitted');
  assert.equal(scene.state.startOffset, 9);
});

test('restores persisted state and redelivers records that have none', () => {
  const stored = (firstOffset: number, lastOffset: number, deliveryState: number) => ({
    firstOffset,
    lastOffset,
    deliveryState,
    deliveryCount: 2,
  });
  const state = new RecordsInFlight(5, [stored(5, 6, 2), stored(8, 9, 0), stored(10, 12, 4)]);
  assert.equal(state.describe(), 'from 7, 7-7 available x0, 8-9 available x2, 10-12 done');
});

test('never delivers an acquired or done record and eventually completes all records', () => {
  const step = fc.record({
    member: fc.constantFrom('a', 'b', 'c'),
    act: fc.constantFrom('take', 'say', 'settle', 'fail', 'time', 'leave'),
    at: fc.nat(59),
    count: fc.integer({ min: 1, max: 12 }),
    type: fc.constantFrom(ACCEPT, RELEASE, REJECT, RENEW),
    strict: fc.boolean(),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
      const scene = new Scene(60, 7);
      const owner = new Map<number, string>();
      const done = new Set<number>();
      const open = new Map<number, { offsets: number[]; isDone: boolean }>();
      const settle = (isStored: boolean): void => {
        for (const [write, { offsets, isDone }] of open) {
          scene.state.settled(write, isStored);
          if (!isStored) continue;
          for (const offset of offsets) {
            owner.delete(offset);
            if (isDone) done.add(offset);
          }
        }
        open.clear();
      };
      const take = (member: string, count: number, strict: boolean): void => {
        const taken = scene.take(member, count, { strict });
        if (taken === 'nothing' || taken === '') return;
        for (const range of taken.split(', ')) {
          const [first = 0, last = 0] = range.split(' x')[0]?.split('-').map(Number) ?? [];
          for (let offset = first; offset <= last; offset++) {
            assert.ok(!owner.has(offset), `${offset} is acquired by another member`);
            assert.ok(!done.has(offset), `${offset} is done`);
            owner.set(offset, member);
          }
        }
      };
      scene.limits = { maxRecordLocks: 30, deliveryCountLimit: 1000 };
      for (const { member, act, at, count, type, strict } of steps) {
        if (act === 'take') take(member, count, strict);
        else if (act === 'settle' || act === 'fail') settle(act === 'settle');
        else if (act === 'time') {
          settle(true);
          scene.expire(LOCK_MS);
          owner.clear();
        } else if (act === 'leave') {
          settle(true);
          scene.state.release(member, ++scene.writes, scene.limits);
          open.set(scene.writes, {
            offsets: [...owner].flatMap(([offset, by]) => (by === member ? [offset] : [])),
            isDone: false,
          });
          settle(true);
        } else {
          const offsets = Array.from({ length: count }, (_, i) => at + i);
          const said = scene.begin(member, at, at + count - 1, type);
          if ('error' in said) continue;
          for (const offset of offsets) assert.ok(done.has(offset) || owner.get(offset) === member);
          if (type !== RENEW) open.set(scene.writes, { offsets, isDone: type !== RELEASE });
        }
        assert.ok(scene.state.size <= 2 * scene.state.inFlight + 1);
      }
      settle(true);
      scene.expire(LOCK_MS);
      owner.clear();
      while (scene.take('last', 1000) !== 'nothing')
        for (let offset = scene.state.startOffset; offset < scene.state.endOffset; offset++)
          scene.say('last', offset, offset, ACCEPT);
      assert.equal(scene.state.startOffset, 60, 'every record is done');
    }),
    { numRuns: 200 },
  );
});
