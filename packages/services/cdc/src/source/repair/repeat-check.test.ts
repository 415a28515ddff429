import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CommittedRange, SourceOffset } from '@moldau/connect/toolkit';
import { RepeatCheck, type RepeatCheckOptions } from './repeat-check.ts';

const BEFORE_FAILOVER = { moldau_producer: 1 };
const range = (partition: number, producerId: number) => ({
  partition,
  producerId,
  firstOffset: 5,
  lastOffset: 6,
});
const findEnds = () => new Map([[0, 5]]);

test('a topic is reported once, with the records that can be from the source', async () => {
  const check = start(BEFORE_FAILOVER, [range(0, 7), range(1, 1), range(1, 7)]);
  const ranges = [range(0, 7), range(1, 1)];
  assert.deepEqual(await check.check('t', findEnds), { topic: 't', ranges, fromLsn: 10, toLsn: 20 });
  assert.equal(await check.check('t', findEnds), undefined);
});

test('a topic is reported if it cannot be searched, but not if it has no later record', async () => {
  assert.equal((await start(BEFORE_FAILOVER, undefined).check('t', findEnds))?.topic, 't');
  assert.equal(await start(BEFORE_FAILOVER, []).check('t', findEnds), undefined);
});

test('a restart continues the check until the stream has passed the end of the WAL', async () => {
  for (const lsn of [19, 20]) {
    const first = start(BEFORE_FAILOVER, []);
    first.reach(lsn);
    const second = start(first.toOffset(2, 0), [range(1, 1)]);
    assert.equal(second.canHaveFailedOver, false);
    assert.equal((await second.check('t', findEnds))?.toLsn, lsn === 19 ? 20 : undefined);
  }
});

test('a new producer id after an idle week is a failover in another cluster or range of ids', async () => {
  const stored = start({}, []).toOffset(1, 0);
  const nowMs = 7 * 86_400_000;
  const expired = start(stored, undefined, { nowMs });
  assert.deepEqual([expired.canHaveFailedOver, await expired.check('t', findEnds)], [false, undefined]);
  for (const options of [{ nowMs: 86_400_000 }, { isSameCluster: false }, { producerId: 2 ** 32 }])
    assert.equal(start(stored, undefined, { nowMs, ...options }).canHaveFailedOver, true);
});

test('a failover to the former primary is reported after an idle week and a switch', async () => {
  const nowMs = 7 * 86_400_000;
  // The other node has given the source an id, which the position lacks, as it lacks partition 1.
  const ranges = [range(0, 2 ** 32), range(1, 2 ** 32)];
  for (const lastFailoverMs of [undefined, 1]) {
    const stored = start({}, [], { lastFailoverMs }).toOffset(1, 2);
    assert.equal(start(stored, ranges, { nowMs, lastFailoverMs }).canHaveFailedOver, false);
    const first = start(stored, ranges, { nowMs, lastFailoverMs: nowMs });
    const second = start(first.toOffset(2, nowMs), ranges, { nowMs, producerId: 3 });
    for (const check of [first, second]) assert.deepEqual((await check.check('t', findEnds))?.ranges, ranges);
  }
});

function start(
  stored: SourceOffset,
  found: CommittedRange[] | undefined,
  options: Partial<RepeatCheckOptions> = {},
): RepeatCheck {
  const topics = { findCommitted: () => Promise.resolve(found) };
  return new RepeatCheck({
    topics,
    stored,
    producerId: 2,
    lastFailoverMs: undefined,
    isSameCluster: true,
    nowMs: 0,
    startLsn: 10,
    endLsn: 20,
    ...options,
  });
}
