// Gives the enums of a replica the names of their sources, because a query can name one, as in `$1::mood`.
//
// If a migration has given a column `mood_moldau_2`, the two enums swap their names. A table that is set
// aside, or that a view depends on, keeps the former enum under that name.

import type { SourceTypes } from '@moldau/change-events/types';
import type { Query } from '../../database/postgres-database.ts';
import { readTable } from '../table-definition.ts';
import { toVersionPrefix } from './enum-labels.ts';

/** Swaps the names of the enum $1 and of the enum $2 in its schema, if the user owns both. */
const SWAP_QUERY = `
select format('alter type %1$s.%2$I rename to %4$I; alter type %1$s.%3$I rename to %2$I; alter type %1$s.%4$I rename to %3$I',
  used.typnamespace::regnamespace, named.typname, used.typname, 'moldau_enum_' || used.oid) as swap
from pg_type used join pg_type named using (typnamespace, typtype)
where used.oid = to_regtype($1) and named.typname = $2::text
  and starts_with(used.typname, $3)
  and pg_has_role(used.typowner, 'usage') and pg_has_role(named.typowner, 'usage')`;

/** Call it in a final step of the round. */
export async function swapEnumNames(query: Query, table: string, types: SourceTypes): Promise<void> {
  for (const [column, { name, labels }] of types) {
    if (labels === undefined) continue;
    const used = (await readTable(query, table))?.columns.get(column)?.enum;
    const { rows } = await query<{ swap: string }>(SWAP_QUERY, [used?.type, name, toVersionPrefix(name)]);
    if (rows.length > 0) await query(rows[0]!.swap);
  }
}
