// Opens the table that a query names. Only the code for that kind of table is loaded.

import { QueryError } from '../query-error.ts';
import type { Table, TableContext, TableReference } from './table.ts';
import { openTopicTable } from './topic-table.ts';

/** @throws QueryError */
export async function openTable(reference: TableReference, context: TableContext): Promise<Table> {
  switch (reference.kind) {
    case 'topic':
      return await openTopicTable(reference, context);
    default:
      throw new QueryError('INVALID_QUERY', `${reference.kind}() is not supported.`);
  }
}
