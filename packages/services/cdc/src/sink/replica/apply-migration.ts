// Alters a replica as its source was altered, within the caller's transaction.
//
// The replica's owner can have made a step already, so each step checks the table first.

import type { Change } from '../changes.ts';
import { toDefinition } from '../column-types.ts';
import { isSameSet } from '../../database/index-columns.ts';
import { quoteIdentifier } from '../../database/postgres-database.ts';
import { quoteTable, readTable } from '../table-definition.ts';
import { enterReplicaMode } from '../replica-mode.ts';
import { keepConstraints } from './keep-constraints.ts';
import {
  attempt,
  dropConstraints,
  type MigrationSession,
  needsRetype,
  provideColumn,
  retypeColumn,
} from './retype-column.ts';
import type { Migration } from './source-shape.ts';
import { type FormerKeyColumns, StaleRows } from './stale-rows.ts';

/**
 * @param change has revealed the migration
 * @param formerKeys those of the table's stale rows
 * @returns the former keys afterwards
 */
export async function applyMigration(
  session: MigrationSession,
  change: Change,
  migration: Migration,
  formerKeys: readonly FormerKeyColumns[],
): Promise<readonly FormerKeyColumns[]> {
  const { query } = session;
  const { table, key } = change;
  const alter = `alter table ${quoteTable(table)}`;
  const before = await readTable(query, table);
  if (before === undefined) return [];
  for (const [from, to] of migration.renamed) {
    if (!before.columns.has(from)) continue;
    const column = quoteIdentifier(from);
    await query(
      before.columns.has(to)
        ? `${alter} drop ${column}`
        : `${alter} rename ${column} to ${quoteIdentifier(to)}`,
    );
  }
  const { columns, primaryKey } = (await readTable(query, table))!;
  const retyped = migration.retyped.filter((each) => needsRetype(columns.get(each.name), change, each));
  const stale = new StaleRows(query, table);
  const formerKey = migration.formerKey?.map((name) => migration.renamed.get(name) ?? name);
  const marks = formerKey?.every((name) => columns.has(name)) === true;
  const replacesKey =
    formerKey !== undefined &&
    (!isSameSet(primaryKey, [...key.keys()]) || retyped.some(({ name }) => key.has(name)));
  if (marks) {
    await enterReplicaMode(query, [{ table, deletes: 'unordered' }]);
    await stale.mark(formerKey, formerKeys.length);
  }
  const restoreConstraints = await keepConstraints(query, table);
  if (replacesKey) await stale.dropKey();
  if (replacesKey && isSameSet(primaryKey, formerKey)) {
    await dropConstraints(query, table, primaryKey[0]!, ['p']);
    if (change.event?.readUnique()?.some((names) => isSameSet(names, primaryKey)) === true)
      await query(`${alter} add unique (${formerKey.map(quoteIdentifier).join(', ')})`);
  }
  for (const each of retyped) await retypeColumn(session, change, each);
  // The replica's own primary key or identity can still need the constraint.
  for (const name of migration.optional)
    if (columns.get(name)?.isNotNull === true)
      await attempt(query, `${alter} alter ${quoteIdentifier(name)} drop not null`);
  if (replacesKey) {
    for (const name of key.keys().filter((each) => !columns.has(each)))
      await query(
        `${alter} add if not exists ${quoteIdentifier(name)} ${toDefinition(await provideColumn(session, change, name))}`,
      );
    await stale.addKey([...key.keys()]);
  }
  for (const name of migration.dropped) await query(`${alter} drop if exists ${quoteIdentifier(name)}`);
  await restoreConstraints();
  if (!marks) return formerKeys;
  return [...formerKeys, formerKey.map((name, index) => [migration.formerKey![index]!, columns.get(name)!])];
}
