// Converts the tables in which a PostgreSQL sink keeps its offsets from version 1 to version 2.
//
//                   version 1                                    version 2
//     default       moldau_offsets, in the search path           _moldau.moldau_offsets
//     columns       connector, topic, partition, next, history   the same, and replica
//     beside it     NAME_inserts, NAME_shapes                    the same, and NAME_waiting
//
// The earliest tables also lack `history`. Its text has its own format and migration.
//
// The step moves the rows of one connector, and not the tables, because another connector's config can name
// the earlier table. The rows that it leaves there get a history that no build accepts. A worker of an
// earlier build therefore fails, instead of writing the records a second time.
//
// Invariants:
// - A connector's offsets move in one transaction with the rows that belong to them.
// - The offsets that a connector already has in the new table are never replaced.

export interface OffsetsTableOptions {
  /** Runs a statement. All of them use one connection, which is closed after a failure. */
  readonly query: (text: string, values?: unknown[]) => Promise<{ readonly rows: readonly unknown[] }>;
  readonly connector: string;
  /** Returns the name in SQL of the table that the config names, with a suffix. That table exists. */
  readonly quoteTable: (suffix: string) => string;
  /** Creates a table unless it exists, and checks its owner. */
  readonly createTable: (table: string, definition: string) => Promise<void>;
  /** Returns the error for a problem that the operator must solve. */
  readonly toFailure: (message: string) => Error;
}

type Query = OffsetsTableOptions['query'];

const EARLIER_TABLE = 'moldau_offsets';
const MOVED = 'moved to ';
const UNMOVED_ROWS = `${EARLIER_TABLE} t where connector = $1 and not starts_with(coalesce(to_jsonb(t) ->> 'history', ''), '${MOVED}')`;
const ADDED_COLUMNS = ['history', 'replica'];
const CONNECTOR_SUFFIXES = ['_inserts', '_waiting'];
const SHAPES_SUFFIX = '_shapes';

/** Returns false if there was nothing left to change. */
export async function migrateOffsetsTable(options: OffsetsTableOptions): Promise<boolean> {
  const hasAltered = await addColumns(options, options.quoteTable(''), ADDED_COLUMNS);
  return (await moveOffsets(options)) || hasAltered;
}

async function addColumns(
  { query, toFailure }: OffsetsTableOptions,
  table: string,
  names: readonly string[],
): Promise<boolean> {
  const { rows } = await query(
    `select name, pg_has_role(relowner, 'usage') as "isOwned" from pg_class c, unnest($2::text[]) name
     where oid = to_regclass($1) and not exists (select from pg_attribute where attrelid = c.oid and attname = name)`,
    [table, names],
  );
  const missing = rows as readonly { readonly name: string; readonly isOwned: boolean }[];
  if (missing.length === 0) return false;
  const alter = `ALTER TABLE ${table} ${missing.map(({ name }) => `ADD IF NOT EXISTS ${name} text`).join(', ')};`;
  if (!missing[0]!.isOwned)
    throw toFailure(
      `The offsets table ${table} is from an earlier release, and the user may not alter it. Run this as ` +
        `its owner, and restart the task: ${alter}`,
    );
  await query(alter);
  return true;
}

async function moveOffsets(options: OffsetsTableOptions): Promise<boolean> {
  const { query, connector, quoteTable, createTable } = options;
  const table = quoteTable('');
  const isDue = async (): Promise<boolean> =>
    await hasRows(query, `${UNMOVED_ROWS} and not exists (select from ${table} where connector = $1)`, [
      connector,
    ]);
  if (!(await isEarlierTable(query, '', table)) || !(await isDue())) return false;
  await addColumns(options, EARLIER_TABLE, ['history']);
  const suffixes: string[] = [];
  for (const suffix of [...CONNECTOR_SUFFIXES, SHAPES_SUFFIX]) {
    if (!(await isEarlierTable(query, suffix, table))) continue;
    await createTable(quoteTable(suffix), `(like ${EARLIER_TABLE}${suffix} including indexes)`);
    suffixes.push(suffix);
  }
  // The lock waits for the last transaction of an earlier build, and for the connector's other partitions.
  await query(`begin isolation level read committed; lock table ${EARLIER_TABLE} in exclusive mode`);
  const mustMove = await isDue();
  if (mustMove) await moveRows(options, suffixes);
  await query('commit');
  return mustMove;
}

async function moveRows(
  { query, connector, quoteTable }: OffsetsTableOptions,
  suffixes: readonly string[],
): Promise<void> {
  const table = quoteTable('');
  await query(
    `insert into ${table} select moved.* from ${EARLIER_TABLE} t, jsonb_populate_record(null::${table}, to_jsonb(t)) moved
     where t.connector = $1`,
    [connector],
  );
  await query(`update ${EARLIER_TABLE} set history = $2 where connector = $1`, [connector, MOVED + table]);
  for (const suffix of suffixes.filter((each) => each !== SHAPES_SUFFIX))
    await query(
      `with moved as (delete from ${EARLIER_TABLE}${suffix} where connector = $1 returning *)
       insert into ${quoteTable(suffix)} select * from moved on conflict do nothing`,
      [connector],
    );
  // A shape does not name its connector. The one that has seen the later event is from its replica's writer.
  const sentAt = (row: string): string => `(${row}.content #>> '{shape,position,sentAtMs}')::numeric`;
  if (suffixes.includes(SHAPES_SUFFIX))
    await query(
      `insert into ${quoteTable(SHAPES_SUFFIX)} as t select * from ${EARLIER_TABLE}${SHAPES_SUFFIX} order by name
       on conflict (name) do update set content = excluded.content where ${sentAt('excluded')} > ${sentAt('t')}`,
    );
}

/** A search path can include the sinks' own schema. A table that the user may not read is another role's. */
function isEarlierTable(query: Query, suffix: string, offsetsTable: string): Promise<boolean> {
  return hasRows(
    query,
    `pg_class where oid = to_regclass($1) and relkind = 'r' and oid <> to_regclass($2)
       and relnamespace is distinct from to_regnamespace('_moldau') and has_table_privilege(oid, 'select')`,
    [EARLIER_TABLE + suffix, offsetsTable],
  );
}

async function hasRows(query: Query, source: string, values: unknown[]): Promise<boolean> {
  return (await query(`select from ${source} limit 1`, values)).rows.length > 0;
}
