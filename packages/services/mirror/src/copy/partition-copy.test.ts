import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { newPartitionData, type PartitionData } from '@moldau/protocol/messages/fetch';
import { type MirroredLog, MirrorError } from '@moldau/protocol/mirror';
import { batchBaseOffset, batchLastOffset, buildBatch, setBatchBaseOffset } from '@moldau/protocol/records';
import fc from 'fast-check';
import { PartitionCopy } from './partition-copy.ts';

const DAY = 86_400_000;

/** Builds a batch for the offsets `from` to `to`. With `kept`, compaction has removed the other records. */
function batch(
  from: number,
  to: number,
  { value = 'v', leaderEpoch = 0, kept = to - from + 1 } = {},
): Uint8Array {
  const records = Array.from({ length: kept }, (_, index) => ({
    offset: from + index,
    timestamp: 1,
    value: Buffer.from(value),
  }));
  return buildBatch({ baseOffset: from, lastOffset: to, leaderEpoch, records });
}

function createCopy({
  topic = 'orders',
  initialEnd = 0,
  compacts = false,
  stored = [] as Uint8Array[],
} = {}) {
  const written: string[] = [];
  const last = stored.at(-1);
  const advance = (kind: string) => (offset: number) => {
    if (offset <= log.endOffset) return;
    written.push(`${kind} to ${offset}`);
    log.endOffset = offset;
  };
  const log = {
    startOffset: 0,
    endOffset: last === undefined ? 0 : batchLastOffset(last, 0) + 1,
    tombstoneRetentionMs: compacts ? DAY : undefined,
    append(bytes: Uint8Array) {
      assert(batchBaseOffset(bytes, 0) >= log.endOffset);
      written.push(`${batchBaseOffset(bytes, 0)}..${batchLastOffset(bytes, 0)}`);
      log.endOffset = batchLastOffset(bytes, 0) + 1;
    },
    extendTo: advance('extend'),
    skipTo: advance('skip'),
  };
  const copy = new PartitionCopy({
    topic,
    partition: 0,
    log: log as unknown as MirroredLog,
    initialEnd,
    completeAsOfMs: 0,
  });
  copy.load(last);
  const respond = (
    highWatermark: number,
    batches: Uint8Array[],
    fields: Partial<PartitionData> = {},
    nowMs = 1000,
  ): void => {
    const data = newPartitionData({
      highWatermark,
      logStartOffset: 0,
      records: Buffer.concat(batches),
      ...fields,
    });
    copy.onFetched(data, { sentMs: nowMs, nowMs, isIdle: batches.length === 0 });
  };
  const outOfRange = (start: number, end: number): void => {
    respond(-1, [], { errorCode: ErrorCode.OFFSET_OUT_OF_RANGE });
    assert.equal(copy.nextFetch(), undefined);
    copy.onLocated(start, end);
  };
  return { copy, log, written, respond, outOfRange };
}

test('appends complete batches, and ignores a partial one at the end of a response', () => {
  const { copy, written, respond } = createCopy();
  respond(9, [batch(0, 2), batch(3, 4, { leaderEpoch: 7 }), batch(5, 8).subarray(0, 70)]);
  assert.deepEqual(written, ['0..2', '3..4']);
  assert.deepEqual(copy.nextFetch(), { offset: 5, lastFetchedEpoch: 7 });
  assert.equal(copy.lag.completeAsOfMs, 0);
  respond(9, [batch(5, 8)], {}, 2000);
  assert.equal(copy.lag.completeAsOfMs, 2000);
});

test('fetches the last batch again after a restart, and continues if it is the same', () => {
  const { copy, written, respond } = createCopy({ stored: [batch(0, 2)] });
  assert.deepEqual(copy.nextFetch(), { offset: 2, lastFetchedEpoch: 0 });
  respond(5, [batch(0, 2), batch(3, 4)]);
  assert.deepEqual(written, ['3..4']);
  copy.verifyAgain();
  assert.equal(copy.nextFetch()?.offset, 4);
});

for (const [change, stored, fetched] of [
  ['the source has removed the last batch', batch(0, 2), []],
  ['the source has compacted the last batch', batch(0, 2), [batch(0, 2, { kept: 1 })]],
  ['the copy ends with a filler', batch(0, 2, { kept: 0 }), [batch(0, 2)]],
] as const)
  test(`waits for a comparison of the logs if ${change}`, () => {
    const { copy, written, respond } = createCopy({ stored: [stored], compacts: true });
    respond(5, [...fetched, batch(3, 4)]);
    assert.deepEqual([copy.step, written], ['comparing', []]);
    copy.onCompared({ commonEnd: undefined, isEndRemoved: true }, 1000);
    respond(5, [batch(3, 4)]);
    assert.deepEqual(written, ['3..4']);
  });

test('stops if the logs differ, have too many keys, or may lack a tombstone', () => {
  for (const [kind, nowMs, reason] of [
    ['only-in-target', 0, 'diverged'],
    ['too-many-keys', 0, 'expired'],
    [undefined, DAY + 1, 'expired'],
  ] as const) {
    const { copy } = createCopy({ stored: [batch(0, 2)], compacts: true });
    copy.onCompared({ commonEnd: 0, isEndRemoved: true, difference: kind && { kind, offset: 1 } }, nowMs);
    assert.equal(copy.stop?.reason, reason);
  }
});

for (const [difference, other] of Object.entries({
  records: batch(0, 2, { value: 'w' }),
  offsets: batch(2, 3),
  'leader epoch': batch(0, 2, { leaderEpoch: 1 }),
}))
  test(`stops if the source's last batch has other ${difference}`, () => {
    const { copy, written, respond } = createCopy({ stored: [batch(0, 2)] });
    respond(9, [other, batch(4, 8)], { logStartOffset: 2 });
    assert.equal(copy.stop?.reason, 'diverged');
    assert.deepEqual([written, copy.sourceStart, copy.nextFetch()], [[], 0, undefined]);
  });

test('stops if the source reports a diverging epoch', () => {
  const { copy, respond } = createCopy({ stored: [batch(0, 2)] });
  respond(9, [], { divergingEpoch: { epoch: 0, endOffset: 1 } });
  assert.equal(copy.stop?.reason, 'diverged');
});

test('stops for a low high watermark only if ListOffsets confirms it', () => {
  for (const [end, reason] of [
    [3, undefined],
    [2, 'diverged'],
  ] as const) {
    const { copy, respond } = createCopy({ stored: [batch(0, 2)] });
    respond(2, []);
    assert.equal(copy.step, 'locating');
    copy.onLocated(0, end);
    assert.equal(copy.stop?.reason, reason);
  }
});

test('stops if records that were written after the start of the mirror have expired', () => {
  const { copy, outOfRange } = createCopy({ initialEnd: 0 });
  outOfRange(10, 20);
  assert.equal(copy.stop?.reason, 'expired');
  assert.match(copy.stop.message, /offsets 0 to 9/);
});

test('skips to the batch that contains the log start offset, if the records predate the mirror', () => {
  const { copy, written, respond, outOfRange } = createCopy({ initialEnd: 20 });
  outOfRange(10, 20);
  assert.equal(copy.nextFetch()?.offset, 10);
  respond(20, [batch(8, 19)], { logStartOffset: 10 });
  assert.deepEqual([written, copy.sourceStart], [['skip to 8', '8..19'], 10]);
});

test('follows a repartition topic whose records were all deleted', () => {
  const { copy, written, respond, outOfRange } = createCopy({
    topic: 'app-x-repartition',
    stored: [batch(0, 2)],
  });
  outOfRange(20, 20);
  respond(20, [], { logStartOffset: 20 });
  assert.deepEqual([written, copy.stop, copy.sourceStart], [['skip to 20'], undefined, 20]);
});

test('stops at a gap only if the lag exceeds delete.retention.ms', () => {
  for (const [nowMs, reason] of [
    [DAY, undefined],
    [DAY + 1, 'expired'],
  ] as const) {
    const { copy, respond } = createCopy({ stored: [batch(0, 2)], compacts: true });
    respond(9, [batch(0, 2), batch(7, 8)], {}, nowMs);
    assert.equal(copy.stop?.reason, reason);
  }
});

test('skips the compacted end of a log after repeated empty responses, but never without compaction', () => {
  for (const compacts of [true, false]) {
    const { written, respond } = createCopy({ compacts });
    respond(9, [batch(0, 2)]);
    for (let count = 0; count < 3; count++) respond(9, []);
    assert.deepEqual(written, compacts ? ['0..2', 'extend to 9'] : ['0..2']);
  }
});

test('loads the log again after a write has failed', () => {
  const { copy, log, written, respond } = createCopy();
  respond(5, [batch(0, 2)]);
  log.endOffset = 0;
  respond(5, [batch(3, 4)]);
  assert.deepEqual([written, copy.step], [['0..2'], 'unloaded']);
});

test('rejects a batch whose base offset is beyond the high watermark', () => {
  const { written, respond } = createCopy();
  const moved = batch(0, 2);
  setBatchBaseOffset(moved, 0, 1000);
  assert.throws(() => respond(3, [moved]), /is invalid/);
  assert.deepEqual(written, []);
});

test('reports any damaged response as a MirrorError', () => {
  const intact = Buffer.concat([batch(0, 2), batch(3, 4)]);
  const damage = fc.array(fc.tuple(fc.nat(intact.length - 1), fc.nat(255)), { minLength: 1, maxLength: 4 });
  fc.assert(
    fc.property(damage, (changes) => {
      const bytes = Buffer.from(intact);
      for (const [at, value] of changes) bytes[at] = value;
      const { log, respond } = createCopy();
      try {
        respond(5, [bytes]);
      } catch (error) {
        assert(error instanceof MirrorError, String(error));
      }
      assert(log.endOffset <= 5);
    }),
    { numRuns: 2000 },
  );
});

test('does not skip records that the source has again when it is located a second time', () => {
  const { copy, outOfRange } = createCopy({ initialEnd: 20, stored: [batch(0, 2)] });
  outOfRange(10, 20);
  outOfRange(0, 5);
  assert.deepEqual(copy.nextFetch(), { offset: 2, lastFetchedEpoch: -1 });
});

test('sends the leader epoch again once it has copied a batch after OFFSET_OUT_OF_RANGE', () => {
  for (const [start, fetched] of [
    [2, [batch(0, 2)]],
    [3, []],
  ] as const) {
    const { copy, respond, outOfRange } = createCopy({ stored: [batch(0, 2)] });
    outOfRange(start, 5);
    assert.deepEqual(copy.nextFetch(), { offset: start, lastFetchedEpoch: -1 });
    respond(5, [...fetched, batch(3, 4, { leaderEpoch: 1 })]);
    assert.deepEqual(copy.nextFetch(), { offset: 5, lastFetchedEpoch: 1 });
  }
});

test('extends the copy over a filler that overlaps it, and stops at any other overlap', () => {
  const { copy, written, respond } = createCopy();
  respond(9, [batch(0, 2), batch(0, 2, { kept: 0 }), batch(1, 4, { kept: 0 })]);
  assert.deepEqual(
    [written, copy.stop, copy.nextFetch()],
    [['0..2', 'extend to 5'], undefined, { offset: 5, lastFetchedEpoch: -1 }],
  );
  respond(9, [batch(4, 6)]);
  assert.equal(copy.stop?.reason, 'diverged');
});

test('counts only consecutive empty responses that no size limit can have caused', () => {
  const { copy, written, respond } = createCopy({ compacts: true });
  const respondEmpty = (count: number, isIdle = true): void => {
    for (let index = 0; index < count; index++)
      copy.onFetched(undefined, { sentMs: 1000, nowMs: 1000, isIdle });
  };
  respond(9, [batch(0, 2)]);
  respondEmpty(2);
  respond(9, [batch(3, 4)]);
  respondEmpty(2);
  respondEmpty(5, false);
  assert.deepEqual(written, ['0..2', '3..4']);
  // The later offsets have not had three empty responses yet.
  respond(20, []);
  assert.equal(written.at(-1), 'extend to 9');
});

test('compares the logs, or stops after a long lag, if the responses stay empty', () => {
  const verifying = createCopy({ stored: [batch(0, 2)], compacts: true });
  const copying = createCopy({ compacts: true });
  copying.respond(9, [batch(0, 2)]);
  for (let count = 0; count < 3; count++) {
    verifying.respond(3, []);
    copying.respond(9, [], {}, 2 * DAY);
  }
  assert.deepEqual([verifying.copy.step, copying.copy.stop?.reason], ['comparing', 'expired']);
});

test('a lag counts from the first fetch, or from the last batch of a topic that was writable', () => {
  const { copy, log, respond } = createCopy({ compacts: true });
  assert.equal(copy.mayLackTombstones(9 * DAY), false);
  respond(9, [batch(0, 2)], {}, 5 * DAY);
  assert.deepEqual([copy.mayLackTombstones(6 * DAY), copy.mayLackTombstones(6 * DAY + 1)], [false, true]);
  for (const [initialEnd, expected] of [
    [4, true],
    [3, false],
  ] as const) {
    const options = { topic: 'a', partition: 0, initialEnd, completeAsOfMs: 5 * DAY, attachedTimestamp: DAY };
    const attached = new PartitionCopy({ ...options, log: log as unknown as MirroredLog });
    attached.load(undefined);
    assert.deepEqual(
      [attached.mayLackTombstones(5 * DAY), attached.sourceEnd],
      [expected, expected ? 4 : undefined],
    );
  }
});

test('rejects an error code, an old message format and a negative offset', () => {
  const { written, respond } = createCopy();
  const old = batch(0, 2);
  old[16] = 1;
  const negative = batch(0, 2);
  negative.fill(0xff, 0, 8);
  assert.throws(() => respond(3, [], { errorCode: ErrorCode.FENCED_LEADER_EPOCH }), /FENCED_LEADER_EPOCH/);
  assert.throws(() => respond(3, [old]), /Kafka 0.10/);
  assert.throws(() => respond(3, [negative]), /is invalid/);
  assert.throws(() => respond(2, [batch(0, 2)]), /is invalid/);
  assert.deepEqual(written, []);
});
