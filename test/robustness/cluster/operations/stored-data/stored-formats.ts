// The versions of the formats that the current build stores, and its migrations.
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { FORMAT as ARCHIVE_FORMAT } from '../../../../../packages/base/archive-format/src/archive-table.ts';
import { HEADER_FORMAT } from '../../../../../packages/base/store-format/src/changelog.ts';
import { APPLICATION_FORMAT } from '../../../../../packages/base/store-format/src/description.ts';
import { BACKUP_FORMAT } from '../../../../../packages/core/broker/src/backup/backup-cipher.ts';
import { DATA_FORMAT } from '../../../../../packages/core/broker/src/process/data-directory.ts';
import { SCHEMA_VERSION } from '../../../../../packages/core/broker/src/storage/postgres/schema.ts';
import { HISTORY_FORMAT } from '../../../../../packages/core/client/src/service/sink-history.ts';
import { OFFSETS_TABLE_VERSION } from '../../../../../packages/services/cdc/src/sink/offsets-table.ts';
import { STATE_FORMAT } from '../../../../../packages/services/cdc/src/source/stored-states.ts';
import { LINK_FORMAT } from '../../../../../packages/services/connect/src/exports/links.ts';
import { CONFIG_FORMAT } from '../../../../../packages/services/connect/src/worker/config-store.ts';
import { FORMAT_VERSION } from '../../../../../packages/services/streams/src/state/state-database.ts';
import { root } from '../../../../harness/install-cache.ts';

export const STORED_FORMATS: Readonly<Record<string, number>> = {
  /** It also covers the metadata log. */
  directory: DATA_FORMAT,
  backup: BACKUP_FORMAT,
  schema: SCHEMA_VERSION,
  connectorConfig: CONFIG_FORMAT,
  sinkHistory: HISTORY_FORMAT,
  exportLink: LINK_FORMAT,
  archive: Number(ARCHIVE_FORMAT),
  offsetsTable: OFFSETS_TABLE_VERSION,
  cdcState: STATE_FORMAT,
  streamDescription: APPLICATION_FORMAT,
  streamChangelog: HEADER_FORMAT,
  streamDatabase: FORMAT_VERSION,
};

/** Returns the modules of @moldau/migrations, relative to its `src`. */
export function listMigrations(): string[] {
  return globSync('**/*.ts', { cwd: join(root, 'packages/base/migrations/src') })
    .filter((file) => !file.endsWith('.test.ts'))
    .map((file) => file.replaceAll('\\', '/'))
    .toSorted();
}
