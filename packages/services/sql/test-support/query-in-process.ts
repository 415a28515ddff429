// Runs a query in the caller's process, so that it follows overrideLimits().

import { executeQuery } from '../src/engine/execute-query.ts';
import type { Notice, QueryRequest } from '../src/query.ts';
import type { TopicSource } from '../src/source/topic-source.ts';

/** Returns the columns and the rows as text, such as `page VARCHAR, n BIGINT` and `/,3;/cart,1`. */
export async function queryInProcess(source: TopicSource, sql: string, request: Partial<QueryRequest> = {}) {
  const rows: string[] = [];
  const result = { columns: '', notices: [] as readonly Notice[], scannedOffsets: 0 };
  for await (const event of executeQuery({ sql, limits: { memoryBytes: 2 ** 30 }, ...request }, source)) {
    if (event.type === 'columns')
      result.columns += event.columns.map(({ name, type }) => `${name} ${type}`).join(', ');
    if (event.type === 'rows') rows.push(...event.rows.map((row) => row.join()));
    if (event.type === 'end') {
      result.notices = event.notices;
      result.scannedOffsets = event.scannedOffsets;
    }
  }
  return { ...result, rows: rows.join(';') };
}
