import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectorFailure, NotOwnerError } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { SERVER } from '../../test-support/model-database.ts';
import { SlotMonitor } from './slot-monitor.ts';
import { SlotOwner } from './slot-owner.ts';

const EPOCH = 7;
const HEALTHY = { claim: EPOCH, synchronousStandbys: 'FIRST 1 (moldau_2, "a b")' };

/** The position 1 is committed while the server is healthy, and the position 2 after the change. */
async function monitor(change: Partial<typeof HEALTHY>, watches: 'before' | 'after' = 'before') {
  const scheduler = SimulatedScheduler.fromSeed(1);
  let state = { ...HEALTHY, lsn: 1 };
  const catalog = {
    readServerState: async () => ({ ...SERVER, synchronousStandbys: state.synchronousStandbys }),
    readClaim: async () => state.claim,
    readSlot: async () => undefined,
  };
  const result: { confirmedLsn?: number; failure?: Error } = {};
  const stream = {
    confirm: (lsn: number) => (result.confirmedLsn = lsn),
    fail: (error: Error) => (result.failure = error),
  };
  using slot = new SlotMonitor(
    { catalog: catalog as never, owner: new SlotOwner({ slot: 's' } as never, EPOCH) },
    scheduler.clock,
    { retainedBytes: undefined },
    () => state.lsn,
  );
  if (watches === 'before') slot.watch(stream as never);
  await scheduler.run(sleep(scheduler.clock, 2500));
  state = { ...state, ...change, lsn: 2 };
  await scheduler.run(sleep(scheduler.clock, 2500));
  if (watches === 'after') slot.watch(stream as never);
  return result;
}

test('keeps confirming the committed position while other servers are the synchronous standbys', async () => {
  assert.deepEqual(await monitor({}), { confirmedLsn: 2 });
});

test('confirms nothing more, and ends the stream, once another cluster has claimed the slot', async () => {
  const { confirmedLsn, failure } = await monitor({ claim: EPOCH + 1 });
  assert.equal(confirmedLsn, 1);
  assert(failure instanceof NotOwnerError);
});

test('confirms nothing more once PostgreSQL could take the source for its synchronous standby', async () => {
  for (const synchronousStandbys of ['*', 'ANY 1 (a,Moldau)', '"moldau"']) {
    const { confirmedLsn, failure } = await monitor({ synchronousStandbys });
    assert.equal(confirmedLsn, 1, synchronousStandbys);
    assert(failure instanceof ConnectorFailure);
  }
});

test('ends a stream that starts after a check has failed, as during the initial snapshot', async () => {
  assert((await monitor({ claim: EPOCH + 1 }, 'after')).failure instanceof NotOwnerError);
});
