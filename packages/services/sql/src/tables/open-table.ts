// Opens the table that a query names. Only the code for that kind of table is loaded.

import type { Table, TableContext, TableReference } from './table.ts';
import { openTopicTable } from './topic-table.ts';

/** @throws QueryError */
export async function openTable(reference: TableReference, context: TableContext): Promise<Table> {
  switch (reference.kind) {
    case 'topic':
      return await openTopicTable(reference, context);
    case 'latest':
      return await (await import('./state/latest-table.ts')).openLatestTable(reference, context);
    case 'cdc':
      return await (await import('./state/cdc-table.ts')).openCdcTable(reference, context);
    case 'store':
      return await (await import('./state/store-table.ts')).openStoreTable(reference, context);
    default:
      reference.kind satisfies 'archive';
      return await (await import('./archive/archive-table.ts')).openArchiveTable(reference, context);
  }
}
