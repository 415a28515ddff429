// Finds the destination's type for the type of a source's column. It only reads.
//
//     a domain                        the domain of that name and base type, or else the base type
//     an enum                         the enum of that name, which the sink creates and extends
//     any other type or a collation   the one of that name
//
// PostgreSQL cannot reorder the labels of an enum, and other tables can still need the former order. If the
// order of `mood` contradicts the source's, the sink therefore uses `mood_moldau_2`. A migration then swaps
// the two names (see enum-names.ts), and a complete round drops the former enum (see ../enums/).
//
// Invariants:
// - A name from a record is only a query parameter. PostgreSQL itself spells the type for the DDL.
// - The owner of a type can run code as the sink, and can drop the column. That owner must therefore be a
//   superuser or the sink's user, or must own the table, its schema or the database.

import type { SourceType } from '@moldau/change-events/types';
import { RetriableError } from '@moldau/connect/toolkit';
import type { Query } from '../../database/postgres-database.ts';
import type { Change } from '../changes.ts';
import { toNewColumn } from '../column-types.ts';
import { type Column, quoteTable } from '../table-definition.ts';
import { hasSameOrder, toVersionPrefix } from './enum-labels.ts';
import { toColumnType } from './type-changes.ts';

type Spelling = Pick<Column, 'cast' | 'declared' | 'enum'>;

const MAX_ENUM_VERSIONS = 100;
/** PostgreSQL pads each value, so a small record could exhaust its memory. */
const MAX_CHAR_MODIFIER = 1024 + 4;
const SINK_TABLES = /^moldau_|_(?:inserts|shapes|waiting)$/;

/** The schema of the table $1, which may not exist yet and then has the schema $2, if any. */
const HOME = `(select oid, nspname, nspowner from pg_namespace where coalesce(
  oid = (select relnamespace from pg_class where oid = to_regclass($1)), nspname = coalesce($2, current_schema()))) home`;

const isTrusted = (owner: string): string => `exists (
  select from unnest(array[to_regrole(quote_ident(current_user))::oid, home.nspowner,
    (select relowner from pg_class where oid = to_regclass($1)),
    (select datdba from pg_database where datname = current_database())]) trusted
  where pg_has_role(${owner}, trusted, 'member'))`;

/** A key ($7) needs the operators of its extension, which must therefore be in the search path. */
const TYPE_QUERY = `
select format_type(id, -1) as cast, format_type(id, $6) as declared
from pg_type t, ${HOME}, lateral (select case when $5 then typarray else t.oid end as id) chosen
where typname = $3 and (typnamespace = 'pg_catalog'::regnamespace) = $4 and id <> 0 and typisdefined
  and typinput <> 'array_in'::regproc and not pg_is_other_temp_schema(typnamespace)
  and (typtype in ('b', 'e', 'r', 'm') or typrelid in (select oid from pg_class where relkind = 'c'))
  and has_schema_privilege(typnamespace, 'usage') and has_type_privilege(t.oid, 'usage') and ${isTrusted('typowner')}
  and (not $7 or typtype <> 'b' or pg_type_is_visible(t.oid))
order by typnamespace = home.oid desc, pg_type_is_visible(t.oid) desc, t.oid limit 1`;

const ENUMS_QUERY = `
select format('%I.%I', nspname, name) as type, t.oid is null or pg_has_role(typowner, 'usage') as "isOwned",
  array(select enumlabel::text from pg_enum where enumtypid = t.oid order by enumsortorder) as labels,
  t.oid is null as "isMissing"
from ${HOME} cross join generate_series(1, ${MAX_ENUM_VERSIONS}) version
  cross join lateral (select (case version when 1 then $3 else $5::text || version end)::name as name) n
  left join pg_type t on typnamespace = home.oid and typname = name
where (typtype = 'e' and ${isTrusted('typowner')})
  or (t.oid is null and has_schema_privilege(home.oid, 'create') and name <> all($4::name[]))
order by version`;

/** A migration needs to store nulls for a while, which a NOT NULL domain would reject. */
const DOMAIN_QUERY = `
with recursive steps as (
  select oid as root, typnamespace as schema, oid as type, -1 as modifier, false as is_array from pg_type
  where typname = $3 and not pg_is_other_temp_schema(typnamespace)
    and has_schema_privilege(typnamespace, 'usage') and has_type_privilege(oid, 'usage')
  union all
  select root, schema, case typtype when 'd' then typbasetype else typelem end, greatest(modifier, typtypmod),
    is_array or typtype <> 'd'
  from steps join pg_type t on t.oid = type
  where (typtype = 'd' and not typnotnull) or (typcategory = 'A' and typtype = 'b' and not is_array))
select format_type(root, -1) as declared from steps join pg_type t on t.oid = type, ${HOME}
where case when is_array then typarray else type end = to_regtype($4) and modifier = $5
  and ${isTrusted('(select typowner from pg_type where oid = root)')}
order by schema = home.oid desc, root limit 1`;

const COLLATION_QUERY = `
select c.oid::regcollation::text as collation, collisdeterministic as "isDeterministic" from pg_collation c, ${HOME}
where c.oid = to_regcollation(quote_ident($3)) and ${isTrusted('collowner')}
  and (select typcollation from pg_type where oid = to_regtype($4)) <> 0`;

/** Returns undefined if the destination cannot have the type. Call it within a transaction. */
export async function findDestinationType(
  query: Query,
  { table, key }: Change,
  name: string,
  type: SourceType,
): Promise<Column | undefined> {
  if (type.name === '') return undefined;
  await query('savepoint lookup');
  try {
    const column = await lookUp(query, table, type, key.has(name));
    await query('release lookup');
    return column;
  } catch (error) {
    // Each type rejects an invalid modifier with another SQLSTATE.
    if (error instanceof RetriableError) throw error;
    await query('rollback to lookup; release lookup');
    return undefined;
  }
}

async function lookUp(
  query: Query,
  table: string,
  type: SourceType,
  isKey: boolean,
): Promise<Column | undefined> {
  const base = await (type.labels === undefined
    ? findType(query, table, type, isKey)
    : findEnum(query, table, type));
  if (base === undefined) return undefined;
  const column = { ...toNewColumn(toColumnType(type)), ...base };
  if (type.domain !== undefined) {
    const { rows } = await query(DOMAIN_QUERY, [...toHome(table), type.domain, column.cast, column.modifier]);
    Object.assign(column, rows[0]);
  }
  if (type.collation !== undefined)
    Object.assign(
      column,
      (await query(COLLATION_QUERY, [...toHome(table), type.collation, column.cast])).rows[0],
    );
  return column;
}

async function findType(
  query: Query,
  table: string,
  type: SourceType,
  isKey: boolean,
): Promise<Spelling | undefined> {
  const { name, oid, isArray = false, modifier = -1 } = type;
  // The value of a `regclass` names an object of the source, which the destination can lack.
  if (oid === undefined && /^(?:reg|aclitem$)/.test(name)) return undefined;
  if (name === 'bpchar' && modifier > MAX_CHAR_MODIFIER) return undefined;
  const { rows } = await query<Spelling>(TYPE_QUERY, [
    ...toHome(table),
    name,
    oid === undefined,
    isArray,
    modifier,
    isKey,
  ]);
  if (rows.length === 0) return undefined;
  // This fails for an invalid modifier, and for a key that has no order, such as `json`. In another locale,
  // `money` can have no fraction, or a comma before it.
  const { rowCount } = await query(`select null::${rows[0]!.declared}
    ${name === 'money' ? "where '-1.25'::money::numeric = -1.25" : ''} ${isKey ? 'order by 1' : ''}`);
  return rowCount === 0 ? undefined : rows[0];
}

async function findEnum(query: Query, table: string, type: SourceType): Promise<Spelling | undefined> {
  const { name, labels = [], isArray } = type;
  // A table is also a type, so an enum must leave the names of this table and of the sink's own tables free.
  const reserved = [table.split('.').at(-1), ...(SINK_TABLES.test(name) ? [name] : [])];
  const { rows } = await query<NonNullable<Column['enum']>>(ENUMS_QUERY, [
    ...toHome(table),
    name,
    reserved,
    toVersionPrefix(name),
  ]);
  const found = rows.find(
    (each) =>
      hasSameOrder(each.labels, labels) && (each.isOwned || new Set(labels).isSubsetOf(new Set(each.labels))),
  );
  if (found === undefined) return undefined;
  const cast = `${found.type}${isArray ? '[]' : ''}`;
  return { cast, declared: cast, enum: found };
}

function toHome(table: string): (string | null)[] {
  return [quoteTable(table), table.split('.').at(-2) ?? null];
}
