// Decides where the stream starts, from the stored offset and the replication slot. It creates the slot at
// the first start.
//
//     offset   slot                                      result
//     none     none or invalidated                       a new slot, with a snapshot at its position
//     none     usable                                    the slot's position
//     stored   at or before the offset                   the offset
//     stored   missing, invalidated or after the offset  failure, unless the config accepts the gap
//
// Invariant: the source never continues after a gap, or on another history, unless the config says so.

import type { Logger } from '@moldau/client';
import { ConnectorFailure, RetriableError } from '../../connector.ts';
import { quoteIdentifier } from '../postgres/table-definition.ts';
import type { CaptureConfig } from './capture-config.ts';
import type { Connection } from './server/connection.ts';
import { formatLsn, parseLsn } from './server/pgoutput.ts';
import { FAILOVER_SLOTS_VERSION, type ServerState, type SlotState } from './server/server-state.ts';
import { type StoredPosition, StreamPosition, type Timeline } from './stream-position.ts';

const REMEDY =
  'To copy the tables again, stop the connector and reset its offsets, or set "snapshot.mode" to when_needed. ' +
  'The topics then lack the deletes in the gap.';

export interface SlotStart {
  readonly position: StreamPosition;
  /** The slot must not be beyond this LSN when the stream starts. */
  readonly highestLsn: number;
  /** The snapshot at the position of a new slot. It is valid until the connection's next command. */
  readonly exportedSnapshot?: string;
  /** True if the topics do not continue from an earlier position, so that every table must be copied. */
  readonly isFresh: boolean;
}

export interface SlotStartOptions {
  /** A replication connection. */
  readonly connection: Connection;
  readonly config: CaptureConfig;
  readonly logger: Logger;
  readonly server: ServerState;
  readonly slot: SlotState | undefined;
  readonly stored: StoredPosition | undefined;
}

/** @throws ConnectorFailure or RetriableError */
export async function slotStart(options: SlotStartOptions): Promise<SlotStart> {
  const { connection, config, logger, slot, stored } = options;
  const [system] = await connection.query<{ systemid: string; timeline: unknown; xlogpos: string }>(
    'IDENTIFY_SYSTEM',
  );
  const history = { system: system!.systemid, timeline: Number(system!.timeline) };
  const name = quoteIdentifier(config.slot);
  const isUsable = slot !== undefined && slot.invalidation === undefined;
  if (isUsable && slot.confirmedLsn === undefined)
    throw new RetriableError(`The slot ${config.slot} is being created.`);
  const gap =
    stored &&
    (findSlotGap(config.slot, slot, stored) ??
      (await findDivergence(connection, stored, history, parseLsn(system!.xlogpos))));
  const trustsSlot = isUsable && config.configs['offset.mismatch.strategy'] === 'trust_slot';
  if (gap !== undefined && !trustsSlot && config.configs['snapshot.mode'] !== 'when_needed') {
    const accept = isUsable
      ? ' If you know that no change is missing, set "offset.mismatch.strategy" to trust_slot once.'
      : '';
    throw new ConnectorFailure(`${gap} ${REMEDY}${accept}`);
  }
  if (gap !== undefined)
    logger.warn(
      { event: 'postgres.gap_accepted', reason: gap },
      'continuing although changes can be missing',
    );
  if (isUsable) {
    if (config.failover === true && !slot.failsOver)
      await connection.query(`ALTER_REPLICATION_SLOT ${name} (FAILOVER true)`);
    const resumed = gap === undefined ? stored : undefined;
    const lsn = resumed?.lsn ?? slot.confirmedLsn!;
    return {
      position: new StreamPosition(lsn, resumed?.partial, history),
      highestLsn: resumed?.highestLsn ?? lsn,
      isFresh: stored === undefined || stored.isInSnapshot || (gap !== undefined && !trustsSlot),
    };
  }
  if (slot !== undefined) await connection.query(`DROP_REPLICATION_SLOT ${name}`);
  return await createSlot(options, history);
}

/** Returns why the slot cannot continue from the stored position, if it cannot. */
export function findSlotGap(
  name: string,
  slot: SlotState | undefined,
  { highestLsn }: Pick<StoredPosition, 'highestLsn'>,
): string | undefined {
  const lost = `so the changes after LSN ${formatLsn(highestLsn)} cannot be read`;
  if (slot === undefined) return `The replication slot ${name} does not exist, ${lost}.`;
  if (slot.invalidation !== undefined)
    return `PostgreSQL has invalidated the slot ${name} (${slot.invalidation}), ${lost}.`;
  const { confirmedLsn = Infinity } = slot;
  return confirmedLsn > highestLsn
    ? `Another client has advanced or recreated the slot ${name}. It is ahead of the stored offset, ${lost}.`
    : undefined;
}

/** Finds out whether the topics have changes that the database has lost in a failover or a restore. */
async function findDivergence(
  connection: Connection,
  { history, highestLsn }: StoredPosition,
  current: Timeline,
  endLsn: number,
): Promise<string | undefined> {
  if (history !== undefined && history.system !== current.system)
    return 'The stored offset belongs to another PostgreSQL cluster.';
  let sharedLsn = endLsn;
  if (history !== undefined && history.timeline !== current.timeline) {
    const [file] =
      current.timeline === 1
        ? []
        : await connection.query<{ content: unknown }>(`TIMELINE_HISTORY ${current.timeline}`);
    const switchPoint = new RegExp(`^${history.timeline}\\t(\\S+)`, 'm').exec(String(file?.content))?.[1];
    sharedLsn = switchPoint === undefined ? 0 : parseLsn(switchPoint);
  }
  if (highestLsn <= sharedLsn) return undefined;
  return (
    `The source has read up to LSN ${formatLsn(highestLsn)}, but this server has that history only up to ` +
    `${formatLsn(sharedLsn)}. After a failover or a restore, the topics can have changes that the database has lost.`
  );
}

async function createSlot(
  { connection, config, logger, server }: SlotStartOptions,
  history: Timeline,
): Promise<SlotStart> {
  // Without this, the server would finish creating a slot after the source has been stopped. Windows lacks
  // it.
  await connection.query('set client_connection_check_interval = 1000').catch(() => {});
  logger.info(
    { event: 'postgres.creating_slot', slot: config.slot },
    'creating the replication slot, which waits for the open transactions',
  );
  const failover = server.version >= FAILOVER_SLOTS_VERSION && config.failover !== false;
  const [created] = await connection.query<{ consistent_point: string; snapshot_name: string }>(
    `CREATE_REPLICATION_SLOT ${quoteIdentifier(config.slot)} LOGICAL pgoutput ${failover ? "(SNAPSHOT 'export', FAILOVER true)" : 'EXPORT_SNAPSHOT'}`,
  );
  const lsn = parseLsn(created!.consistent_point);
  return {
    position: new StreamPosition(lsn, undefined, history),
    highestLsn: lsn,
    exportedSnapshot: created!.snapshot_name,
    isFresh: true,
  };
}
