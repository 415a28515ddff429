import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import fc from 'fast-check';
import { AcknowledgeType, type Acquisition, type DeliveryLimits, type StateChange } from './delivery.ts';
import { InFlightRecords } from './in-flight-records.ts';

const { ACCEPT, RELEASE, REJECT, RENEW, GAP } = AcknowledgeType;
const LIMITS: DeliveryLimits = { maxRecordLocks: 100, deliveryCountLimit: 5 };
const LOCK_MS = 30;

/** Simulates a log with batches of `size` records, from which members acquire at the state's next offset. */
class Fixture {
  state = new InFlightRecords(0);
  nowMs = 0;
  writes = 0;
  limits = LIMITS;
  readonly size: number;
  readonly end: number;

  constructor(end: number, size = 10) {
    this.end = end;
    this.size = size;
  }

  acquire(memberId: string, maxRecords: number, overrides: Partial<Acquisition> = {}): string {
    const fromOffset = this.state.nextOffset(this.limits);
    if (fromOffset === undefined || fromOffset >= this.end) return 'nothing';
    const batches = [];
    for (let first = fromOffset - (fromOffset % this.size); first < this.end; first += this.size)
      batches.push({
        firstOffset: first,
        lastOffset: Math.min(this.end, first + this.size) - 1,
        deliverable: true,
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
      .acquire({ ...acquisition, ...overrides }, this.limits)
      .map(({ firstOffset, lastOffset, deliveryCount }) => `${firstOffset}-${lastOffset} x${deliveryCount}`)
      .join(', ');
  }

  /** Acknowledges the records and completes the write. */
  acknowledge(memberId: string, firstOffset: number, lastOffset: number, ...types: number[]): unknown {
    const result = this.beginAcknowledge(memberId, firstOffset, lastOffset, ...types);
    this.state.completeWrite(this.writes, true);
    return 'error' in result ? result.error : result.stored.map((batch) => Object.values(batch).join(' '));
  }

  beginAcknowledge(memberId: string, firstOffset: number, lastOffset: number, ...acknowledgeTypes: number[]) {
    const by = { writeId: ++this.writes, renewedUntilMs: this.nowMs + LOCK_MS };
    return this.state.acknowledge(memberId, [{ firstOffset, lastOffset, acknowledgeTypes }], by, this.limits);
  }

  expire(ms: number): StateChange {
    this.nowMs += ms;
    return this.state.expire(this.nowMs, this.limits);
  }
}

test('members acquire available records, and accepting them advances the start offset', () => {
  const fixture = new Fixture(30);
  assert.equal(fixture.acquire('a', 10), '0-9 x1');
  assert.equal(fixture.acquire('b', 5), '10-19 x1', 'acquires the full batch');
  assert.equal(fixture.acquire('b', 5, { strict: true }), '20-24 x1');
  assert.deepEqual(fixture.acknowledge('b', 10, 19, ACCEPT), ['10 19 2 1']);
  assert.equal(fixture.state.describe(), 'from 0, 0-9 acquired by a x1, 10-19 done, 20-24 acquired by b x1');
  assert.equal(fixture.state.doneCount, 10);
  assert.deepEqual(fixture.acknowledge('a', 0, 9, ACCEPT), ['0 9 2 1']);
  assert.equal(fixture.state.describe(), 'from 20, 20-24 acquired by b x1');
  assert.equal(fixture.acquire('a', 100), '25-29 x1');
  assert.equal(fixture.acquire('a', 100), 'nothing');
});

test('redelivers released records but not rejected ones, per record', () => {
  const fixture = new Fixture(5);
  fixture.acquire('a', 10);
  assert.deepEqual(fixture.acknowledge('a', 0, 4, ACCEPT, RELEASE, REJECT, GAP, RELEASE), [
    '0 0 2 1',
    '1 1 0 1',
    '2 3 4 1',
    '4 4 0 1',
  ]);
  assert.equal(fixture.acquire('b', 10), '1-1 x2, 4-4 x2');
});

test('an acknowledgement takes effect only when persisted and is undone if the write fails', () => {
  const fixture = new Fixture(10);
  fixture.acquire('a', 10);
  fixture.beginAcknowledge('a', 0, 4, RELEASE);
  assert.equal(fixture.state.describe(), 'from 0, 0-4 acquired by a x1 -> available, 5-9 acquired by a x1');
  assert.equal(fixture.acquire('b', 10), 'nothing');
  assert.equal(
    fixture.acknowledge('a', 0, 0, ACCEPT),
    ErrorCode.INVALID_RECORD_STATE,
    'a pending record cannot be acknowledged again',
  );
  fixture.state.completeWrite(1, false);
  assert.equal(fixture.state.describe(), 'from 0, 0-9 acquired by a x1');
});

test('rejects the whole acknowledgement if the member has not acquired one of its records', () => {
  const fixture = new Fixture(20);
  fixture.acquire('a', 10);
  const before = fixture.state.describe();
  assert.equal(fixture.acknowledge('b', 0, 9, ACCEPT), ErrorCode.INVALID_RECORD_STATE);
  assert.equal(fixture.acknowledge('a', 5, 10, ACCEPT), ErrorCode.INVALID_REQUEST);
  assert.equal(fixture.state.describe(), before);
  fixture.expire(LOCK_MS);
  assert.equal(fixture.acknowledge('a', 0, 9, ACCEPT), ErrorCode.INVALID_RECORD_STATE);
});

test('a lock expires unless it is renewed', () => {
  const fixture = new Fixture(10);
  fixture.acquire('a', 10);
  assert.deepEqual(fixture.expire(LOCK_MS - 1), { stored: [], archived: [] });
  assert.deepEqual(fixture.acknowledge('a', 0, 4, RENEW), [], 'a renewal is not persisted');
  assert.equal(fixture.state.nextExpiryMs, LOCK_MS);
  fixture.expire(1);
  assert.equal(fixture.state.describe(), 'from 0, 0-4 acquired by a x1, 5-9 available x1');
  assert.equal(fixture.acquire('b', 10), '5-9 x2');
});

test('isolates a poison record with smaller deliveries and archives only that record', () => {
  const fixture = new Fixture(100, 100);
  const sizes: number[] = [];
  const givenUp: string[] = [];
  const bad = 37;
  for (let round = 0; round < 1000 && fixture.state.startOffset < 100; round++) {
    const acquiredText = fixture.acquire('a', 100);
    for (const range of acquiredText.split(', ')) {
      const [first = 0, last = 0] = range.split(' x')[0]?.split('-').map(Number) ?? [];
      sizes.push(last - first + 1);
      // The poison record fails every record delivered with it.
      if (first <= bad && bad <= last) {
        const result = fixture.beginAcknowledge('a', first, last, RELEASE);
        assert.ok('archived' in result);
        givenUp.push(
          ...result.archived.map(
            (range) => `${range.firstOffset}-${range.lastOffset} ${range.reason} x${range.deliveryCount}`,
          ),
        );
        fixture.state.completeWrite(fixture.writes, true);
      } else fixture.acknowledge('a', first, last, ACCEPT);
    }
  }
  assert.deepEqual(sizes.slice(0, 5), [100, 100, 100, 50, 1]);
  assert.deepEqual(givenUp, [`${bad}-${bad} exhausted x5`]);
});

test('releases the records of a departed member and counts the delivery', () => {
  const fixture = new Fixture(20);
  fixture.acquire('a', 10);
  fixture.acquire('b', 10);
  fixture.state.release('a', ++fixture.writes, LIMITS);
  fixture.state.completeWrite(fixture.writes, true);
  assert.equal(fixture.state.describe(), 'from 0, 0-9 available x1, 10-19 acquired by b x1');
});

for (const logBatchSize of [64, 5]) {
  test(`throttles relative to the first delivery when log batches have ${logBatchSize} records`, () => {
    const fixture = new Fixture(64, logBatchSize);
    fixture.limits = { ...LIMITS, deliveryCountLimit: 6 };
    const deliveries: string[] = [];
    for (
      let acquiredText = fixture.acquire('a', 64);
      acquiredText !== 'nothing';
      acquiredText = fixture.acquire('a', 64)
    ) {
      const [first = 0, last = 0] = acquiredText.split(/[- ]/).map(Number);
      if (last > first) deliveries.push(acquiredText);
      fixture.acknowledge('a', first, last, RELEASE);
    }
    assert.equal(
      deliveries.join(', '),
      '0-63 x1, 0-63 x2, 0-63 x3, 0-31 x4, 0-15 x5, 16-31 x5, 32-63 x4, 32-47 x5, 48-63 x5',
    );
  });
}

test('ends an acquired range at the first log batch boundary after batchSize records', () => {
  const fixture = new Fixture(12, 3);
  assert.equal(fixture.acquire('a', 12, { batchSize: 4 }), '0-5 x1, 6-11 x1');
});

test('limits the number of records in flight', () => {
  const fixture = new Fixture(1000);
  fixture.limits = { ...LIMITS, maxRecordLocks: 15 };
  assert.equal(fixture.acquire('a', 1000), '0-19 x1', 'the batch that reaches the limit is acquired in full');
  assert.equal(fixture.state.nextOffset(fixture.limits), undefined);
  fixture.acknowledge('a', 0, 9, ACCEPT);
  assert.equal(fixture.acquire('a', 3, { strict: true }), '20-22 x1');
});

test('marks log gaps and undeliverable batches as done', () => {
  const fixture = new Fixture(0);
  const batch = (firstOffset: number, lastOffset: number, deliverable = true) => ({
    firstOffset,
    lastOffset,
    deliverable,
  });
  const batches = [batch(3, 5), batch(6, 6, false), batch(9, 9)];
  const overrides = { memberId: 'a', lockedUntilMs: 9, maxRecords: 99, strict: false, batchSize: 99 };
  const acquired = fixture.state.acquire({ ...overrides, fromOffset: 0, batches }, LIMITS);
  assert.deepEqual(
    acquired.map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset]),
    [
      [3, 5],
      [9, 9],
    ],
  );
  assert.equal(fixture.state.describe(), 'from 3, 3-5 acquired by a x1, 6-8 done, 9-9 acquired by a x1');
  fixture.state.advanceLogStartOffset(5);
  assert.equal(fixture.state.startOffset, 5);
  assert.deepEqual(fixture.acknowledge('a', 3, 5, ACCEPT), ['5 5 2 1'], 'deleted offsets are omitted');
  assert.equal(fixture.state.startOffset, 9);
});

test('restores persisted state and redelivers records that have none', () => {
  const stored = (firstOffset: number, lastOffset: number, deliveryState: number) => ({
    firstOffset,
    lastOffset,
    deliveryState,
    deliveryCount: 2,
  });
  const state = new InFlightRecords(5, [stored(5, 6, 2), stored(8, 9, 0), stored(10, 12, 4)]);
  assert.equal(state.describe(), 'from 7, 7-7 available x0, 8-9 available x2, 10-12 done');
});

test('never delivers an acquired or done record and eventually completes all records', () => {
  const step = fc.record({
    member: fc.constantFrom('a', 'b', 'c'),
    act: fc.constantFrom('acquire', 'acknowledge', 'persist', 'fail', 'time', 'leave'),
    at: fc.nat(59),
    count: fc.integer({ min: 1, max: 12 }),
    type: fc.constantFrom(ACCEPT, RELEASE, REJECT, RENEW),
    strict: fc.boolean(),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
      const fixture = new Fixture(60, 7);
      const owner = new Map<number, string>();
      const done = new Set<number>();
      const pendingWrites = new Map<number, { offsets: number[]; isDone: boolean }>();
      const completeWrites = (isStored: boolean): void => {
        for (const [write, { offsets, isDone }] of pendingWrites) {
          fixture.state.completeWrite(write, isStored);
          if (!isStored) continue;
          for (const offset of offsets) {
            owner.delete(offset);
            if (isDone) done.add(offset);
          }
        }
        pendingWrites.clear();
      };
      const acquire = (member: string, count: number, strict: boolean): void => {
        const acquiredText = fixture.acquire(member, count, { strict });
        if (acquiredText === 'nothing' || acquiredText === '') return;
        for (const range of acquiredText.split(', ')) {
          const [first = 0, last = 0] = range.split(' x')[0]?.split('-').map(Number) ?? [];
          for (let offset = first; offset <= last; offset++) {
            assert.ok(!owner.has(offset), `${offset} is acquired by another member`);
            assert.ok(!done.has(offset), `${offset} is done`);
            owner.set(offset, member);
          }
        }
      };
      fixture.limits = { maxRecordLocks: 30, deliveryCountLimit: 1000 };
      for (const { member, act, at, count, type, strict } of steps) {
        if (act === 'acquire') acquire(member, count, strict);
        else if (act === 'persist' || act === 'fail') completeWrites(act === 'persist');
        else if (act === 'time') {
          completeWrites(true);
          fixture.expire(LOCK_MS);
          owner.clear();
        } else if (act === 'leave') {
          completeWrites(true);
          fixture.state.release(member, ++fixture.writes, fixture.limits);
          pendingWrites.set(fixture.writes, {
            offsets: [...owner].flatMap(([offset, by]) => (by === member ? [offset] : [])),
            isDone: false,
          });
          completeWrites(true);
        } else {
          const offsets = Array.from({ length: count }, (_, i) => at + i);
          const result = fixture.beginAcknowledge(member, at, at + count - 1, type);
          if ('error' in result) continue;
          for (const offset of offsets) assert.ok(done.has(offset) || owner.get(offset) === member);
          if (type !== RENEW) pendingWrites.set(fixture.writes, { offsets, isDone: type !== RELEASE });
        }
        assert.ok(fixture.state.size <= 2 * fixture.state.inFlight + 1);
      }
      completeWrites(true);
      fixture.expire(LOCK_MS);
      owner.clear();
      while (fixture.acquire('last', 1000) !== 'nothing')
        for (let offset = fixture.state.startOffset; offset < fixture.state.endOffset; offset++)
          fixture.acknowledge('last', offset, offset, ACCEPT);
      assert.equal(fixture.state.startOffset, 60, 'every record is done');
    }),
    { numRuns: 200 },
  );
});
