// Moves everything that uses an enum to another one, and drops the first. PostgreSQL has no other way to
// remove a label. The other enum takes the name first, so the text of each definition then refers to it.
//
//     read the definitions ─> drop them ─> exchange the names ─> alter the columns ─> define them again
//
// Invariants:
// - Every value keeps its label.
// - No object is lost. What cannot be defined again is an obstacle, or fails the caller's savepoint.

import { type Query, quoteIdentifier } from '../../database/postgres-database.ts';
import { type EnumColumn, WITH_TYPES } from './enum-columns.ts';

/** A view or a function has privileges and dependents of its own, so the sink leaves it to its owner. */
const OBSTACLES_QUERY = `${WITH_TYPES}
select pg_describe_object(classid, objid, objsubid) as name from pg_depend
where refclassid = 'pg_type'::regclass and refobjid in (select id from types) and not case classid
  when 'pg_class'::regclass then exists (
    select from pg_class where oid = objid and relkind in ('r', 'p', 'i', 'I') and pg_has_role(relowner, 'usage'))
  when 'pg_type'::regclass then objid in (select id from types)
  else classid in ('pg_attrdef'::regclass, 'pg_constraint'::regclass) end
union
select pg_describe_object(classid, objid, objsubid)
from pg_depend join pg_attribute on (attrelid, attnum) = (refobjid, refobjsubid)
where refclassid = 'pg_class'::regclass and atttypid in (select id from types)
  and classid in ('pg_rewrite'::regclass, 'pg_trigger'::regclass, 'pg_policy'::regclass)
order by 1 limit 5`;

const STATEMENTS_QUERY = `${WITH_TYPES},
named as (select *, 'moldau_former_' || id as former from types join pg_type on oid = id where typtype in ('d', 'e')),
columns as (select *, attrelid::regclass as rel, format_type(atttypid, atttypmod) as declared
  from pg_attribute join pg_class c on c.oid = attrelid
  where atttypid in (select id from types) and not attisdropped and relkind in ('r', 'p')),
dependents as (select classid, objid from pg_depend where refclassid = 'pg_type'::regclass and refobjid in (select id from types)),
redefined(remove, define) as (
  select format('alter table only %s alter %I drop default', rel, attname),
    format('alter table only %s alter %I set default %s', rel, attname, pg_get_expr(adbin, adrelid))
  from columns join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
  union all
  select format('alter table %s drop constraint %I', conrelid::regclass, conname),
    format('alter table %s add constraint %I %s', conrelid::regclass, conname, pg_get_constraintdef(k.oid))
  from pg_constraint k where conrelid <> 0 and conislocal and conparentid = 0
    and ((tableoid, oid) in (table dependents)
      or contype = 'f' and exists (select from columns where attrelid = conrelid and attnum = any(conkey)))
  union all
  select format('drop index %s', oid::regclass), replace(pg_get_indexdef(oid), ' ON ONLY ', ' ON ')
  from pg_class where relkind in ('i', 'I') and not relispartition and (tableoid, oid) in (table dependents))
select statement from (
  select 1, 0, remove from redefined
  union all select 2, depth, format('alter type %s rename to %I', id::regtype, former) from named
  union all select 3, depth, case typtype
    when 'e' then format('alter type %s rename to %I', $2::regtype, typname)
    else format('create domain %s.%I as %s', typnamespace::regnamespace, typname, format_type(typbasetype, typtypmod))
      || coalesce(' default ' || pg_get_expr(typdefaultbin, 0), '') || case when typnotnull then ' not null' else '' end
    end || format('; alter type %s owner to %s', id::regtype, typowner::regrole) from named
  union all select 4, 0, format('alter domain %s add constraint %I %s', contypid::regtype, conname, pg_get_constraintdef(oid))
    from pg_constraint where contypid in (select id from types) and contype = 'c'
  union all select 5, 0, format('alter table %s %s', rel,
      string_agg(format('alter %1$I type %2$s using %1$I::text::%2$s', attname, declared), ', '))
    from columns where attinhcount = 0 group by rel
  union all select 6, 0, define from redefined
  union all select 7, -depth, format('drop type %s.%I', typnamespace::regnamespace, former) from named
) s(step, depth, statement) order by step, depth`;

/** Afterwards, `replacement` has the name of `type`. Both must be in one schema. */
export async function replaceEnum(query: Query, type: string, replacement: string): Promise<void> {
  const { rows } = await query<{ statement: string }>(STATEMENTS_QUERY, [type, replacement]);
  await query(rows.map(({ statement }) => statement).join('; '));
}

/**
 * Describes what prevents the replacement. It blocks no reader.
 *
 * @param removed the labels that the replacement lacks
 */
export async function findObstacle(
  query: Query,
  type: string,
  columns: readonly EnumColumn[],
  removed: readonly string[],
): Promise<string | undefined> {
  const { rows } = await query<{ name: string }>(OBSTACLES_QUERY, [type]);
  if (rows.length > 0)
    return (
      `other objects depend on it, such as ${rows.map(({ name }) => name).join(', ')}. ` +
      'Drop them, and create them again after a later change of the table has ended this warning'
    );
  if (removed.length === 0) return undefined;
  const statements = await query<{ statement: string }>(STATEMENTS_QUERY, [type, type]);
  for (const label of removed) {
    const literal = label.replaceAll("'", "''").replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&');
    const constant = new RegExp(`(?:'|[{,]"?)${literal}(?:'|"?[,}][^']*')::`);
    if (statements.rows.some(({ statement }) => constant.test(statement)))
      return `a default, a constraint or an index has the former label ${label}`;
  }
  for (const { table, name } of columns) {
    const { rows: arrays } = await query(
      "select from pg_attribute join pg_type t on t.oid = atttypid where attrelid = $1::regclass and attname = $2 and typcategory = 'A'",
      [table, name],
    );
    const value = `${quoteIdentifier(name)}::text`;
    const condition = arrays.length > 0 ? `${value}::text[] && $1::text[]` : `${value} = any($1::text[])`;
    if ((await query(`select from ${table} where ${condition} limit 1`, [removed])).rowCount !== 0)
      return `a row of ${table} has a former label`;
  }
  return undefined;
}
