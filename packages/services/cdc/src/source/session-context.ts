// What the parts of a session share: the stream, the snapshots, the repairs and the outboxes.

import type { Logger } from '@moldau/client';
import type { SourceTopics, SourceTransaction } from '@moldau/connect/toolkit';
import type { Clock } from '@moldau/runtime';
import type { LateValues } from './boundary/late-values.ts';
import type { CaptureConfig } from './capture-config.ts';
import type { EventWriter } from './events/event-writer.ts';
import type { TableFormat } from './events/table-format.ts';
import type { Migrations } from './repair/migrations.ts';
import type { Repairs } from './repair/repairs.ts';
import type { CurrentTable, Table } from './server/catalog.ts';
import type { Catalog, Database } from './server/database.ts';
import type { StreamPosition } from './stream-position.ts';
import type { SnapshotPlan } from './snapshot/snapshot-plan.ts';

export interface SessionContext {
  readonly config: CaptureConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly database: Database;
  readonly catalog: Catalog;
  readonly plan: SnapshotPlan;
  readonly repairs: Repairs;
  readonly migrations: Migrations;
  readonly topics: SourceTopics;
  readonly position: StreamPosition;
  readonly events: EventWriter;
  readonly lateValues: LateValues;
  readonly createFormat: (table: Table) => TableFormat;
  /** See `SourceTransactions`. */
  readonly sendsSingly: () => boolean;
  /** Commits the collected events, those that `sendMore` sends, the position and the plan, atomically. */
  readonly commit: (sendMore?: (tx: SourceTransaction) => Promise<void>) => Promise<void>;
  /** Reports rows that were added to the events. */
  readonly onCopied: (table: CurrentTable, rows: number, isLast: boolean) => void;
}
