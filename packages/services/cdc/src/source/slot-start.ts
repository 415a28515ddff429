// Decides where the stream starts, from the stored offset and the replication slot. It creates the slot at
// the first start.
//
//     offset   slot                                      result
//     none     none or invalidated                       a new slot, with a snapshot at its position
//     none     usable                                    the slot's position
//     stored   at or before the offset                   the offset
//     stored   missing, invalidated or after the offset  a gap: see repair/slot-gap.ts
//
// Invariant: if the source continues after a gap, the result describes that gap.

import type { Logger } from '@moldau/client';
import { ConnectorFailure, RetriableError, type SourceOffset } from '@moldau/connect/toolkit';
import type { CaptureConfig } from './capture-config.ts';
import type { AcceptedGap } from './repair/repairs.ts';
import { findSlotGap, type Gap, respondToGap } from './repair/slot-gap.ts';
import type { Replication } from './server/database.ts';
import { formatLsn } from './server/pgoutput.ts';
import { FAILOVER_SLOTS_VERSION, type ServerState, type SlotState } from './server/server-state.ts';
import type { SlotOwner } from './slot-owner.ts';
import { type StoredPosition, StreamPosition, type Timeline } from './stream-position.ts';

const REMEDY =
  'If this is the right database, set "snapshot.mode" to when_needed once. The source then makes its topics ' +
  'equal to the tables, deletes included. Outbox events in the gap are lost.';

export interface SlotStart {
  readonly position: StreamPosition;
  /** The slot must not be beyond this LSN when the stream starts. */
  readonly highestLsn: number;
  /** The snapshot at the position of a new slot. It is valid until the connection's next command. */
  readonly exportedSnapshot?: string;
  /** True if the topics do not continue from an earlier position, so that every table must be copied. */
  readonly isFresh: boolean;
  readonly gap?: AcceptedGap;
  /** True if the topics continue from the slot of another cluster, as after pg_upgrade. */
  readonly isNewCluster?: boolean;
  /** The end of the WAL. No earlier session has published a change of a later transaction. */
  readonly endLsn: number;
}

type OpenSlot = Omit<SlotStart, 'gap' | 'endLsn'>;

export interface SlotStartOptions {
  readonly replication: Replication;
  readonly config: CaptureConfig;
  readonly logger: Logger;
  readonly owner: SlotOwner;
  readonly server: ServerState;
  readonly slot: SlotState | undefined;
  readonly stored: StoredPosition | undefined;
  /** True if the publication still has a table that the source has captured through it. */
  readonly hasKnownTables: boolean;
  /** Commits further fields of the stored offset. */
  readonly amendOffset: (fields: SourceOffset) => Promise<void>;
}

/** @throws ConnectorFailure or RetriableError */
export async function slotStart(options: SlotStartOptions): Promise<SlotStart> {
  const { replication, config, slot, stored, hasKnownTables } = options;
  const { history, endLsn } = await replication.identifySystem();
  const isSlotUsable = slot !== undefined && slot.invalidation === undefined;
  if (isSlotUsable && slot.confirmedLsn === undefined)
    throw new RetriableError(`The slot ${config.slot} is being created.`);
  if (stored === undefined) return { ...(await openSlot(options, history, undefined)), endLsn };
  const otherHistory = await findOtherHistory(replication, stored, history, endLsn);
  const gap: Gap | undefined =
    otherHistory === undefined
      ? findSlotGap(config.slot, slot, stored)
      : { kind: 'other-history', reason: otherHistory };
  if (gap === undefined) return { ...(await openSlot(options, history, stored)), endLsn };
  // The LSNs of another history say nothing about the slot.
  if (gap.kind !== 'other-history') options.owner.checkPosition(slot, stored);
  const slotId = `${options.server.database}/${config.slot}`;
  // A missing slot can mean a wrong config, unless the previous session has dropped it to replace it.
  const wasBeingReplaced = gap.kind === 'slot-missing' && stored.replacedSlot === slotId;
  const kind = wasBeingReplaced ? 'slot-invalidated' : gap.kind;
  const response = respondToGap({ kind }, config, { isSlotUsable, hasKnownTables });
  if (response === 'fail') {
    const accept = isSlotUsable
      ? ' If you know that no change is missing, set "offset.mismatch.strategy" to trust_slot once.'
      : '';
    throw new ConnectorFailure(`${gap.reason} ${REMEDY}${accept}`);
  }
  // A new slot can take long. If the source stops meanwhile, the next session must know why it has none.
  if (gap.kind === 'slot-invalidated' || gap.kind === 'slot-missing')
    await options.amendOffset({ moldau_replaced_slot: slotId });
  const { position, highestLsn } = await openSlot(options, history, undefined);
  position.commitMicros = stored.commitMicros;
  const fromTimeMs = stored.commitMicros && stored.commitMicros / 1000;
  return {
    position,
    highestLsn,
    endLsn,
    // The stored plan identifies tables by their OIDs, which mean nothing in another history.
    isFresh: stored.isInSnapshot || (gap.kind === 'other-history' && response === 'repair'),
    isNewCluster: response === 'skip' && (stored.history ?? history).system !== history.system,
    gap: { response, reason: gap.reason, fromLsn: stored.lsn ?? 0, toLsn: position.lsn, fromTimeMs },
  };
}

/** Starts at `resumed`, or else at the position of the slot. Replaces a slot that is not usable. */
async function openSlot(
  options: SlotStartOptions,
  history: Timeline,
  resumed: StoredPosition | undefined,
): Promise<OpenSlot> {
  const { replication, config, slot } = options;
  if (slot?.invalidation !== undefined) await replication.dropSlot();
  if (slot === undefined || slot.invalidation !== undefined) return await createSlot(options, history);
  if (config.failover === true && !slot.failsOver) await replication.enableFailover();
  const position = new StreamPosition(resumed?.lsn ?? slot.confirmedLsn!, resumed?.partial, history);
  position.commitMicros = resumed?.commitMicros;
  return {
    position,
    highestLsn: resumed?.highestLsn ?? position.lsn,
    isFresh: resumed?.isInSnapshot ?? true,
  };
}

/** Finds out whether the topics have changes that the database has lost in a failover or a restore. */
async function findOtherHistory(
  replication: Replication,
  { history, highestLsn }: StoredPosition,
  current: Timeline,
  endLsn: number,
): Promise<string | undefined> {
  if (history !== undefined && history.system !== current.system)
    return 'The stored offset belongs to another PostgreSQL cluster, or to this one before pg_upgrade.';
  const sharedLsn =
    history === undefined || history.timeline === current.timeline
      ? endLsn
      : ((await replication.findSwitchLsn(history.timeline, current.timeline)) ?? 0);
  if (highestLsn <= sharedLsn) return undefined;
  return (
    `The source has read up to LSN ${formatLsn(highestLsn)}, but this server has that history only up to ` +
    `${formatLsn(sharedLsn)}. After a failover or a restore, the topics can have changes that the database has lost.`
  );
}

async function createSlot(
  { replication, config, logger, server }: SlotStartOptions,
  history: Timeline,
): Promise<OpenSlot> {
  // `moldau dev` records this event, to know which slots a reset may drop.
  logger.info(
    { event: 'postgres.creating_slot', slot: config.slot, database: server.database, system: history.system },
    'creating the replication slot, which waits for the open transactions',
  );
  const failsOver = server.version >= FAILOVER_SLOTS_VERSION && config.failover !== false;
  const { lsn, exportedSnapshot } = await replication.createSlot({ failsOver });
  return {
    position: new StreamPosition(lsn, undefined, history),
    highestLsn: lsn,
    exportedSnapshot,
    isFresh: true,
  };
}
