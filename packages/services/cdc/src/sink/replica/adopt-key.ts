// Gives a replica the key of its first event. The source can have added or changed its primary key after the
// replica's schema was copied, and before any event with the former key.
//
// Invariant: a primary key on other columns stays, unless the source says that they are not unique. A key
// that the replica generates itself always stays.

import { ConnectorFailure, errorMessage, RecordError } from '@moldau/connect/toolkit';
import { INDEX_COLUMNS, isSameSet } from '../../database/index-columns.ts';
import { quoteIdentifier } from '../../database/postgres-database.ts';
import type { Change } from '../changes.ts';
import { toDefinition } from '../column-types.ts';
import { quoteTable, readTable } from '../table-definition.ts';
import { type MigrationSession, provideColumn } from './retype-column.ts';
import { lacksUnique, type SourceShape } from './source-shape.ts';

interface UniqueIndex {
  readonly name: string;
  readonly columns: readonly string[];
  readonly isPrimary: boolean;
  readonly isImmediate: boolean;
}

const INDEXES_QUERY = `
select relname as name, (${INDEX_COLUMNS}) as columns, indisprimary as "isPrimary", indimmediate as "isImmediate"
from pg_index i join pg_class on oid = indexrelid
where indrelid = $1::regclass and indisunique and indpred is null and indexprs is null`;

/** Needs a transaction. */
export async function adoptKey(session: MigrationSession, change: Change, shape: SourceShape): Promise<void> {
  const { query } = session;
  const { table } = change;
  const quoted = quoteTable(table);
  const isTable = "select from pg_class where oid = to_regclass($1) and relkind in ('r', 'p')";
  const definition = await readTable(query, table);
  if (definition === undefined || (await query(isTable, [quoted])).rowCount === 0) return;
  const { rows } = await query<UniqueIndex>(INDEXES_QUERY, [quoted]);
  const primary = rows.find(({ isPrimary }) => isPrimary);
  const isKey = ({ columns }: UniqueIndex): boolean => isSameSet(columns, shape.key);
  const isOwn = (name: string): boolean =>
    definition.columns.get(name)!.hasDefault && change.types?.has(name) !== true;
  const isReplaced =
    primary !== undefined &&
    (isKey(primary)
      ? !primary.isImmediate
      : lacksUnique(shape, primary.columns) && !primary.columns.some(isOwn));
  if (!isReplaced && rows.some(isKey)) return;
  const list = shape.key.map(quoteIdentifier).join(', ');
  const actions = isReplaced ? [`drop constraint ${quoteIdentifier(primary.name)} cascade`] : [];
  for (const name of shape.key)
    actions.push(
      `add if not exists ${quoteIdentifier(name)} ${toDefinition(await provideColumn(session, change, name))}`,
    );
  actions.push(`add ${isReplaced || primary === undefined ? 'primary key' : 'unique'} (${list})`);
  await query(`alter table ${quoted} ${actions.join(', ')}`).catch((error: unknown) => {
    if (!(error instanceof RecordError)) throw error;
    throw new ConnectorFailure(
      `The rows of the table ${table} do not fit its new key (${list}): ${errorMessage(error.cause)}. Delete them, because the source sends them again.`,
    );
  });
}
