// Makes replicas follow the migrations of their sources. The shape of each source is a row in a table beside
// the offsets, which the writers of all partitions share.
//
//     lock the shape ─> advance it ─> alter the replica ─> delete stale rows ─> write the fitted changes
//
// Invariants:
// - A shape and its migration commit together.
// - A change is written in the step of the round that has fitted it, so its shape is the stored one.
// - A table that receives the rows of several source tables follows none of them.

import type { SourceTypes } from '@moldau/change-events/types';
import type { Logger } from '@moldau/client';
import type { Change } from '../changes.ts';
import type { TimeZone } from '../column-values.ts';
import type { Query } from '../../database/postgres-database.ts';
import { renameLabels } from '../enums/rename-labels.ts';
import { enterReplicaMode } from '../replica-mode.ts';
import { ownTableExists } from '../../database/trusted-owners.ts';
import type { RoundTransaction } from '../round/round-transaction.ts';
import { quoteTable, readTable, runDdl } from '../table-definition.ts';
import { adoptKey } from './adopt-key.ts';
import { applyMigration } from './apply-migration.ts';
import { swapEnumNames } from './enum-names.ts';
import { hasSameForm, isCurrentForm, omitRepeatedForms } from './event-form.ts';
import {
  advanceShape,
  createSourceShape,
  fitToShape,
  hasFormerLabel,
  listDeclaredTypes,
  type SourceShape,
} from './source-shape.ts';
import { FORMER_KEY_COLUMN, type FormerKeyColumns, StaleRows } from './stale-rows.ts';
import { WaitingRows } from './waiting-rows.ts';

export interface FollowedTablesOptions {
  readonly connector: string;
  readonly offsetsTable: string;
  readonly zone: TimeZone;
  readonly logger: Logger;
}

interface Following {
  readonly state: 'following';
  readonly source: string;
  readonly shape: SourceShape;
  /** Empty unless the table has stale rows. */
  formerKeys: readonly FormerKeyColumns[];
}

type StoredTable = Following | { readonly state: 'several-sources' } | { readonly state: 'new' };

/** Belongs to one partition's writer. */
export class FollowedTables {
  readonly #options: FollowedTablesOptions;
  readonly #shapes: string;
  /** The tables of the current batch. */
  readonly #tables = new Map<string, Following>();
  readonly #types = new Map<string, SourceTypes>();
  /** The last change of the batch whose fields fit, as those of its form then do. */
  #fitting: { readonly change: Change; readonly cleared: readonly string[] } | undefined;
  #isKnownToExist = false;

  constructor(options: FollowedTablesOptions) {
    this.#options = options;
    this.#shapes = quoteTable(`${options.offsetsTable}_shapes`);
  }

  /** Starts a batch, and applies the migrations that it reveals. Call it first in a step of the round. */
  async follow(query: Query, changes: readonly Change[], round: RoundTransaction): Promise<void> {
    this.#tables.clear();
    this.#types.clear();
    this.#fitting = undefined;
    if (!(this.#isKnownToExist ||= await ownTableExists(query, this.#shapes))) {
      if (changes.every(({ event }) => event === undefined)) return;
      await runDdl(
        query,
        `create table if not exists ${this.#shapes} (name text primary key, content json not null)`,
      );
      this.#isKnownToExist = await ownTableExists(query, this.#shapes);
    }
    const byTable = Map.groupBy(changes, ({ table }) => table);
    for (const table of byTable.keys()) {
      await query('begin');
      const before = await this.#lock(query, table);
      const stored = await this.#advance(
        query,
        table,
        JSON.parse(before) as StoredTable,
        byTable.get(table)!,
        round,
      );
      if (JSON.stringify(stored) !== before) await this.#store(query, table, stored);
      await query('commit');
      if (stored.state !== 'following') continue;
      this.#tables.set(table, stored);
      this.#types.set(table, listDeclaredTypes(stored.shape));
    }
  }

  /** Returns the latest types of a table's source. They replace those of each change in the batch. */
  getTypes(table: string): SourceTypes | undefined {
    return this.#types.get(table);
  }

  /** Returns the change to write in place of one of the batch, if any. */
  fit(change: Change): Change | undefined {
    const followed = this.#tables.get(change.table);
    // The write under the new key replaces the same row, and can have been first.
    if (followed === undefined)
      return change.formerKey === 'reencoded' || change.formerKey === 'replaced' ? undefined : change;
    const fitted = this.#fitToShape(followed.shape, change);
    if (fitted?.cleared === undefined || followed.formerKeys.length === 0) return fitted;
    return { ...fitted, cleared: [...fitted.cleared, FORMER_KEY_COLUMN] };
  }

  #fitToShape(shape: SourceShape, change: Change): Change | undefined {
    if (
      this.#fitting !== undefined &&
      hasSameForm(this.#fitting.change, change) &&
      !hasFormerLabel(shape, change)
    )
      return { ...change, cleared: this.#fitting.cleared };
    const fitted = fitToShape(shape, change);
    if (
      fitted?.cleared !== undefined &&
      fitted.fields.size === change.fields.size &&
      isCurrentForm(shape, change)
    )
      this.#fitting = { change, cleared: fitted.cleared };
    return fitted;
  }

  /** Call it before the writes, with the batch's original changes. */
  async deleteStaleRows(query: Query, changes: readonly Change[]): Promise<void> {
    for (const [table, { formerKeys }] of this.#tables) {
      if (formerKeys.length === 0) continue;
      const replacing = changes.filter(
        (change) =>
          change.table === table && (change.action === 'delete' || this.fit(change)?.action === 'write'),
      );
      await enterReplicaMode(query, [{ table, deletes: 'unordered' }]);
      await new StaleRows(query, table).delete(formerKeys, replacing, this.#options.zone);
    }
  }

  /** Call it after the writes. */
  async finishKeyChanges(query: Query): Promise<void> {
    for (const [table, followed] of this.#tables)
      if (followed.formerKeys.length > 0 && (await new StaleRows(query, table).tryFinish(followed.shape.key)))
        await this.#store(query, table, { ...followed, formerKeys: [] });
  }

  /** Returns the stored text. Another sink can write the same table. */
  async #lock(query: Query, table: string): Promise<string> {
    const select = `select content::text from ${this.#shapes} where name = $1 for update`;
    const { rows } = await query<{ content: string }>(select, [table]);
    if (rows.length > 0) return rows[0]!.content;
    await query(`insert into ${this.#shapes} values ($1, '{"state":"new"}') on conflict do nothing`, [table]);
    return await this.#lock(query, table);
  }

  async #advance(
    query: Query,
    table: string,
    initial: StoredTable,
    changes: readonly Change[],
    round: RoundTransaction,
  ): Promise<StoredTable> {
    const { logger } = this.#options;
    let stored = initial;
    if (stored.state === 'several-sources') return stored;
    // An operator can have recreated the table.
    if (stored.state === 'following' && stored.formerKeys.length > 0)
      if ((await readTable(query, table))?.columns.has(FORMER_KEY_COLUMN) !== true) stored.formerKeys = [];
    let isRetyped = false;
    const session = { query, defineTypes: (statements: string[]) => round.defineTypes(query, statements) };
    for (const change of omitRepeatedForms(changes)) {
      const { event } = change;
      if (event === undefined || change.formerKey !== undefined) continue;
      if (stored.state === 'new') {
        stored = {
          state: 'following',
          source: event.source,
          shape: createSourceShape(change, event),
          formerKeys: [],
        };
        await adoptKey(session, change, stored.shape);
      }
      if (stored.source !== event.source) {
        logger.warn(
          { event: 'sink.several_sources', table, sources: [stored.source, event.source] },
          'a table has several sources, so it only gains columns from now on',
        );
        return { state: 'several-sources' };
      }
      const migration = advanceShape(stored.shape, change, event);
      if (migration === undefined) continue;
      const { renamed, retyped, dropped, formerKey } = migration;
      const fields = {
        renamed: [...renamed.keys()],
        retyped: retyped.map(({ name }) => name),
        dropped,
        formerKey,
      };
      logger.info({ event: 'sink.table_migrated', table, ...fields }, 'following a migration of the source');
      await new WaitingRows(this.#options).migrate(query, table, migration);
      const remaining = await renameLabels({ ...this.#options, query, round }, change, stored.shape, retyped);
      stored.formerKeys = await applyMigration(
        session,
        change,
        { ...migration, retyped: remaining },
        stored.formerKeys,
      );
      isRetyped ||= retyped.length > 0;
    }
    if (isRetyped && stored.state === 'following') {
      const types = listDeclaredTypes(stored.shape);
      round.addFinalStep(`enums of ${table}`, () => round.use((last) => swapEnumNames(last, table, types)));
    }
    return stored;
  }

  async #store(query: Query, table: string, stored: StoredTable): Promise<void> {
    await query(`update ${this.#shapes} set content = $2 where name = $1`, [table, JSON.stringify(stored)]);
  }
}

/** Returns undefined unless the table follows one source. */
export async function readShape(
  query: Query,
  offsetsTable: string,
  table: string,
): Promise<SourceShape | undefined> {
  const shapes = quoteTable(`${offsetsTable}_shapes`);
  if (!(await ownTableExists(query, shapes))) return undefined;
  const { rows } = await query<{ content: StoredTable }>(`select content from ${shapes} where name = $1`, [
    table,
  ]);
  return rows[0]?.content.state === 'following' ? rows[0].content.shape : undefined;
}
