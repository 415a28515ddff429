import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WalRetention } from './wal-retention.ts';

const GIB = 2 ** 30;
const UNLIMITED = { retainedBytes: 0, maxRetainedBytes: null };
const standby = (timeMs?: number) => ({ kind: 'standby', timeMs }) as const;
const backup = (timeMs?: number) => ({ kind: 'backup', timeMs }) as const;

test('confirms only what every copy has, and everything if there is none', () => {
  const retention = new WalRetention(0, false);
  retention.update([], 0);
  assert.equal(retention.advance(10, 1, UNLIMITED), 10);
  retention.update([standby()], 1);
  for (const step of [2, 3, 4]) assert.equal(retention.advance(step * 10, step, UNLIMITED), 10);
  retention.update([standby(3.5), backup(3)], 5);
  assert.equal(retention.advance(50, 5, UNLIMITED), 20);
  retention.update([standby(6), backup(6)], 6);
  assert.equal(retention.advance(50, 6, UNLIMITED), 50);
});

test('keeps the WAL of a standby that stays behind for longer than the samples last', () => {
  const retention = new WalRetention(0, false);
  for (let second = 1; second < 1200; second++) {
    retention.update([standby(100.5)], second);
    assert.equal(retention.advance(second, second, UNLIMITED), Math.min(second - 1, 100));
  }
});

test('warns about a copy beyond the limit, and still waits for the others', () => {
  const retention = new WalRetention(0, false);
  retention.update([standby(), backup()], 0);
  assert.deepEqual([retention.advance(GIB, 1, UNLIMITED), retention.warning], [0, undefined]);
  retention.update([standby(2), backup()], 2);
  assert.equal(retention.advance(GIB + 1, 3, UNLIMITED), GIB);
  assert.match(retention.warning!, /the backup lacks.*1024 MiB/);
  retention.update([standby(4), backup(4)], 4);
  assert.deepEqual([retention.advance(GIB + 2, 5, UNLIMITED), retention.warning], [GIB + 1, undefined]);
});

test('never lets a standby cause the invalidation of the slot', () => {
  const confirm = (lsn: number, retainedBytes: number): number =>
    new WalRetention(0, true).advance(lsn, 0, { retainedBytes, maxRetainedBytes: 400 });
  assert.deepEqual([confirm(100, 200), confirm(101, 200), confirm(100, 201)], [0, 101, 100]);
});

test('waits five minutes for a standby that a restarted broker does not know yet', () => {
  const retention = new WalRetention(10, true);
  for (const [nowMs, expected] of [
    [1000, 10],
    [300_999, 10],
    [301_000, 20],
  ] as const) {
    retention.update([], nowMs);
    assert.equal(retention.advance(20, nowMs, UNLIMITED), expected);
  }
  assert.equal(retention.hasStandby, false);
});
