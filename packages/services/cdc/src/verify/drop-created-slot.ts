// Drops a replication slot for `moldau dev reset`, which needs no broker and no offsets for that.

import { createLogger } from '@moldau/client/logger';
import { ConnectorFailure, type RawConfig } from '@moldau/connect/toolkit';
import { NodeClock } from '@moldau/runtime/node';
import { CaptureConfig } from '../source/capture-config.ts';
import type { SourceConfigs } from '../source/postgres-source-configs.ts';
import { dropSlot } from '../source/postgres-source.ts';
import { Server } from '../source/server/connection.ts';
import { planSource } from './inspected-source.ts';

/** The fields of the log event `postgres.creating_slot`. */
export interface SlotIdentity {
  readonly slot: string;
  readonly database: string;
  /** The system identifier of the PostgreSQL cluster. */
  readonly system: string;
}

/**
 * Drops the slot if it exists, and the publication if the source has created it.
 *
 * @throws ConnectorFailure if the slot is in use, or if the config now leads to another database
 */
export async function dropCreatedSlot(
  raw: RawConfig,
  { slot, database, system }: SlotIdentity,
): Promise<void> {
  const config = new CaptureConfig((await planSource({ ...raw, 'slot.name': slot })).config as SourceConfigs);
  using server = new Server(config, undefined);
  const connection = await server.connect();
  const matches = await connection.query(
    'select from pg_control_system() where system_identifier::text = $1 and current_database() = $2',
    [system, database],
  );
  if (matches.length === 0)
    throw new ConnectorFailure(
      `The slot ${slot} was created in another database than the one at this address.`,
    );
  const context = { clock: new NodeClock(), logger: createLogger(() => {}) };
  await dropSlot(connection, config, context, {
    hasOffsets: true,
    ownerEpoch: undefined,
    readOffset: async () => undefined,
  });
}
