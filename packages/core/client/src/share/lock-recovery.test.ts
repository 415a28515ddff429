import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { heldRecord } from '../../test-support/consumer/held-record.ts';
import { type HeldRecord, HeldRecords } from './held-records.ts';
import { CLAIM_INTERVAL_MS, LockRecovery } from './lock-recovery.ts';
import type { ShareBrokerSession, ShareFetchResult } from './share-broker-session.ts';

const offsetsOf = (records: readonly HeldRecord[]): number[] => records.map(({ raw }) => raw.offset);

/** Puts the running job 7 and the accepted job 8 in doubt. `claim()` applies a new leader's response. */
function setUp() {
  const events: string[] = [];
  const addRecord = ({ raw }: HeldRecord, type: string): void => void events.push(`${type} ${raw.offset}`);
  const leader = { addRecord } as unknown as ShareBrokerSession;
  const [running, finished] = [heldRecord(7), heldRecord(8)];
  running.onLost = () => events.push('abort 7');
  finished.acknowledgement = 'accept';
  const held = new HeldRecords();
  held.add([running], 0, 1000);
  held.poll(0);
  const recovery = new LockRecovery(held);
  recovery.doubt([running, finished], 0);
  const claim = (granted: readonly number[], errorCode: number = ErrorCode.NONE): number[] => {
    const data = { errorCode, acquiredRecords: granted.map((firstOffset) => ({ firstOffset })) };
    const result = { ...running.partition, data, lockMs: 1000 } as ShareFetchResult;
    return offsetsOf(recovery.resolve(leader, recovery.inDoubt, [result], 500));
  };
  return { events, leader, running, held, recovery, claim };
}

test('a granted claim moves a lock to the new leader, renews it, and repeats an acknowledgement', () => {
  const { events, leader, running, recovery, claim } = setUp();
  assert.deepEqual([claim([7, 8]), events, recovery.inDoubt], [[], ['accept 8'], []]);
  assert.deepEqual([running.broker, running.lockedUntil], [leader, 1450]);
});

test('a rejected claim aborts a running job, and settles a finished one', () => {
  const { events, claim } = setUp();
  assert.deepEqual([claim([]), events], [[8], ['abort 7']]);
});

test('an error decides nothing, and the claim is repeated after a pause', () => {
  const { events, leader, recovery, claim } = setUp();
  assert.deepEqual([claim([], ErrorCode.NOT_LEADER_OR_FOLLOWER), events], [[], []]);
  assert.deepEqual(offsetsOf(recovery.inDoubt), [7, 8]);
  assert.deepEqual(
    [0, CLAIM_INTERVAL_MS].map((ms) => recovery.mayClaim(leader, 500 + ms)),
    [false, true],
  );
});

test('claims a running job until its lock expires, and a finished one for ten minutes', () => {
  const { held, recovery } = setUp();
  const prune = (now: number): number[][] => [recovery.prune(now), recovery.inDoubt].map(offsetsOf);
  assert.deepEqual(prune(900), [[], [7, 8]]);
  held.expire(1000);
  assert.deepEqual(prune(600_000), [[], [8]]);
  assert.deepEqual(prune(600_001), [[8], []]);
});
