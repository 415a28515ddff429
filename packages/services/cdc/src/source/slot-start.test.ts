import assert from 'node:assert/strict';
import { test } from 'node:test';
import { recordInto } from '@moldau/connect/test-support';
import { type RawConfig, RetriableError, type SourceOffset } from '@moldau/connect/toolkit';
import { SERVER } from '../../test-support/model-database.ts';
import { parseSourceConfigs } from '../../test-support/simulated-source.ts';
import { CaptureConfig } from './capture-config.ts';
import type { SlotState } from './server/server-state.ts';
import { SlotOwner } from './slot-owner.ts';
import { slotStart } from './slot-start.ts';
import { parseOffset } from './stream-position.ts';

const SLOT: SlotState = {
  plugin: 'pgoutput',
  database: 'shop',
  activePid: null,
  confirmedLsn: 40,
  invalidation: undefined,
  failsOver: true,
  retainedBytes: 0,
};
const OFFSET = { lsn_commit: 50, moldau_system: 'a', moldau_timeline: 2 };
const SWITCH_LSN = 60;
const OWNER_EPOCH = 7;
const END_LSN = 100;

test('a source without an offset copies its tables, in the snapshot of the slot if that is new', async () => {
  assert.equal(await start(undefined, undefined), 'create, at 100, fresh, snapshot');
  assert.equal(await start(SLOT, undefined), 'at 40, fresh');
});

test('the source resumes at its offset if the slot is not beyond it', async () => {
  for (const confirmedLsn of [40, 50]) assert.equal(await start({ ...SLOT, confirmedLsn }, OFFSET), 'at 50');
});

test('a slot that is ahead, missing or invalidated causes a repair', async () => {
  assert.equal(await start({ ...SLOT, confirmedLsn: 51 }, OFFSET), 'at 51, repair');
  assert.equal(await start(undefined, OFFSET), 'amend, create, at 100, repair');
  assert.equal(
    await start({ ...SLOT, invalidation: 'wal_removed' }, OFFSET),
    'amend, drop, create, at 100, repair',
  );
});

test('a slot that is ahead is neither used nor dropped until the cluster has taken over', async () => {
  const ahead = { ...SLOT, confirmedLsn: 51 };
  const offset = { ...OFFSET, moldau_owner_epoch: OWNER_EPOCH };
  for (const slot of [ahead, { ...ahead, invalidation: 'wal_removed' }])
    await assert.rejects(start(slot, offset, { 'snapshot.mode': 'when_needed' }), /"moldau takeover"/);
  assert.equal(await start(ahead, { ...offset, moldau_owner_epoch: OWNER_EPOCH - 1 }), 'at 51, repair');
  assert.equal(await start(ahead, { ...offset, moldau_replaced_slot: 'shop/moldau_shop' }), 'at 51, repair');
});

test('the missing slot of an outbox is replaced only if the source has dropped it', async () => {
  const raw = { 'outbox.topics': 'events' };
  const dropped = { ...OFFSET, moldau_replaced_slot: 'shop/moldau_shop' };
  assert.equal(await start(undefined, dropped, raw), 'amend, create, at 100, repair');
  await assert.rejects(start(undefined, OFFSET, raw), /does not exist/);
  await assert.rejects(start(undefined, dropped, { ...raw, 'slot.name': 'other' }), /does not exist/);
});

test('a promoted standby is accepted only if it has all published changes', async () => {
  const earlier = { ...OFFSET, moldau_timeline: 1 };
  assert.equal(await start(SLOT, { ...earlier, lsn_commit: SWITCH_LSN }), 'at 60');
  await assert.rejects(start(SLOT, { ...earlier, lsn_commit: SWITCH_LSN + 1 }), /history only up to 0\/3C/);
  await assert.rejects(start(SLOT, { ...OFFSET, moldau_timeline: 3 }), /history only up to 0\/0/);
});

test('another cluster is rejected unless the config accepts it', async () => {
  const offset = { ...OFFSET, moldau_system: 'b' };
  await assert.rejects(start(SLOT, offset), /another PostgreSQL cluster/);
  assert.equal(await start(SLOT, offset, { 'snapshot.mode': 'when_needed' }), 'at 40, fresh, repair');
  assert.equal(await start(SLOT, offset, { 'offset.mismatch.strategy': 'trust_slot' }), 'at 40, skip');
});

test('the source waits for a slot that is being created', async () => {
  await assert.rejects(start({ ...SLOT, confirmedLsn: undefined }, OFFSET), RetriableError);
});

/** Describes the commands that change the slot, and the result. */
async function start(
  slot: SlotState | undefined,
  offset: SourceOffset | undefined,
  raw?: RawConfig,
): Promise<string> {
  const config = new CaptureConfig(await parseSourceConfigs(raw));
  const commands: string[] = [];
  const record = (command: string): Promise<void> => Promise.resolve(void commands.push(command));
  const { position, isFresh, exportedSnapshot, gap } = await slotStart({
    replication: {
      identifySystem: () => Promise.resolve({ history: { system: 'a', timeline: 2 }, endLsn: END_LSN }),
      findSwitchLsn: (earlier) => Promise.resolve(earlier === 1 ? SWITCH_LSN : undefined),
      createSlot: () => record('create').then(() => ({ lsn: END_LSN, exportedSnapshot: 'snapshot' })),
      enableFailover: () => record('alter'),
      dropSlot: () => record('drop'),
      stream: () => assert.fail(),
    },
    config,
    owner: new SlotOwner(config, OWNER_EPOCH),
    logger: recordInto([]),
    server: SERVER,
    slot,
    stored: offset && parseOffset(offset),
    hasKnownTables: true,
    amendOffset: () => record('amend'),
  });
  return [...commands, `at ${position.lsn}`, isFresh && 'fresh', exportedSnapshot, gap?.response]
    .filter(Boolean)
    .join(', ');
}
