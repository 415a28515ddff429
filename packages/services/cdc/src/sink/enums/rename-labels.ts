// Follows `ALTER TYPE ... RENAME VALUE` within the round, so that all rows change at once, and without a
// rewrite. The shapes of all tables that share the enum remember it, and translate their earlier events.
//
// Where it cannot rename, the enum gains the new label, and loses the former one after the source's copy.
//
// Invariant: a rename changes only the values of columns whose source has that same enum.

import { isDeepStrictEqual } from 'node:util';
import type { Query } from '../../database/postgres-database.ts';
import type { Change } from '../changes.ts';
import { toEscapeString } from '../replica/enum-labels.ts';
import { isBefore, type Retype, type SourceShape } from '../replica/source-shape.ts';
import { WaitingRows } from '../replica/waiting-rows.ts';
import type { RoundTransaction } from '../round/round-transaction.ts';
import { quoteTable, readTable } from '../table-definition.ts';
import {
  type EnumColumn,
  isInTable,
  listEnumColumns,
  mayHaveRows,
  readFollowedTables,
} from './enum-columns.ts';

interface RenameSession {
  readonly query: Query;
  readonly round: Pick<RoundTransaction, 'lockLabels'>;
  readonly connector: string;
  readonly offsetsTable: string;
}

/**
 * Returns the columns that still need a new type.
 *
 * @param shape the one that `change` has advanced. The caller stores it.
 */
export async function renameLabels(
  session: RenameSession,
  change: Change,
  shape: SourceShape,
  retyped: readonly Retype[],
): Promise<Retype[]> {
  const done = new Set<string>();
  for (const retype of retyped)
    if (!done.has(retype.name))
      for (const name of await rename(session, change, shape, retype)) done.add(name);
  return retyped.filter(({ name, formerType }) => {
    const type = change.types?.get(name);
    const { labels } = type ?? {};
    return !done.has(name) || !isDeepStrictEqual({ ...formerType, labels }, type);
  });
}

/** Returns the names of the table's columns whose labels it has renamed. */
async function rename(
  session: RenameSession,
  { table, types, event }: Change,
  shape: SourceShape,
  { name, formerType }: Retype,
): Promise<string[]> {
  const { query, offsetsTable } = session;
  const { oid, labels: to } = types?.get(name) ?? {};
  const from = formerType?.labels;
  // An enum keeps its order and loses no label, so with equally many, each has its former place.
  if (!from || !to || oid !== formerType.oid || from.length !== to.length || isDeepStrictEqual(from, to))
    return [];
  const target = (await readTable(query, table))?.columns.get(name)?.enum;
  if (!target?.isOwned || !isDeepStrictEqual(target.labels, from)) return [];
  if ((await new WaitingRows(session).listTables(query)).length > 0) return [];
  const columns = await listEnumColumns(query, target.type, await readFollowedTables(query, offsetsTable));
  const sharesSource = ({ source }: EnumColumn): boolean => {
    const type = source?.declared?.type;
    return (
      type?.oid === oid && !type?.isText && type?.labels?.every((label) => from.includes(label)) === true
    );
  };
  for (const column of columns) {
    // The source deletes a former key by its former label. The sink cannot translate a composite.
    if (column.isKey || column.kind === 'c' || column.followed?.content.shape.key.includes(column.name))
      return [];
    if (isInTable(column) && !sharesSource(column) && (await mayHaveRows(query, column))) return [];
  }
  if (!session.round.lockLabels(target.type)) return [];
  await query(toStatements(target.type, from, to));
  const names: string[] = [];
  for (const { name: column, followed, source } of columns.filter(sharesSource)) {
    const isOwn = followed!.name === table;
    const updated = (isOwn && shape.columns.find((each) => each.name === column)) || source!;
    const { type, position } = updated.declared!;
    const latest = isBefore(position, event!.position) ? event!.position : position;
    updated.declared = { type: { ...type, labels: to }, position: latest };
    updated.renamedLabels = { from, to };
    if (isOwn) names.push(column);
    else
      await query(`update ${quoteTable(`${offsetsTable}_shapes`)} set content = $2 where name = $1`, [
        followed!.name,
        JSON.stringify(followed!.content),
      ]);
  }
  return names;
}

/** Each label gets a temporary name first, because two labels can swap theirs. */
function toStatements(type: string, from: readonly string[], to: readonly string[]): string {
  let prefix = 'moldau';
  while ([...from, ...to].some((label) => label.startsWith(prefix))) prefix += '_';
  const changed = [...from.keys()].filter((index) => from[index] !== to[index]);
  return [
    ...changed.map((index) => [from[index]!, prefix + index]),
    ...changed.map((index) => [prefix + index, to[index]!]),
  ]
    .map((pair) => `alter type ${type} rename value ${pair.map(toEscapeString).join(' to ')}`)
    .join('; ');
}
