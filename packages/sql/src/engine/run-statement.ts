// Runs one statement in the worker: parses it, binds its tables, bounds its scans and emits its result.
//
// Invariants:
// - DuckDB executes the checked syntax tree, never the user's text.
// - Planning and execution are in one read-only transaction, so they have the same `now()`.

import type { DuckDBType } from '@duckdb/node-api';
import type { Notice, QueryLimits, QueryRequest, ResultColumn, ResultValue } from '../query.ts';
import { QueryError, type QueryErrorCode } from '../query-error.ts';
import { bindTables, hideScanNames } from './bind-tables.ts';
import type { Database } from './database.ts';
import { parquetType, resultKind, textExpression } from './result-expressions.ts';
import { setScanBounds } from './scan-bounds.ts';
import type { Host } from './scan-function.ts';
import { errorAt, findOriginalLocation, parseStatement, type Statement } from './statement.ts';
import { quoteName, quoteString } from './syntax-tree.ts';

/** A `rows` event ends with the row that reaches this size. */
const EVENT_BYTES = 256 << 10;

/** By DuckDB's type of exception. Any other is INVALID_QUERY. */
const ERROR_CODES: Readonly<Record<string, QueryErrorCode>> = {
  'Out of Memory': 'MEMORY_LIMIT',
  Permission: 'ACCESS_DENIED',
  INTERNAL: 'ENGINE_FAILED',
  FATAL: 'ENGINE_FAILED',
};

interface Outcome {
  readonly rowCount: number;
  readonly notices: readonly Notice[];
}

export async function runStatement(database: Database, request: QueryRequest, host: Host): Promise<Outcome> {
  const { hasFileAccess = false, parquetPath, limits } = request;
  let statement: Statement | undefined;
  let query = '';
  // The last SQL that contains `query`, to which the location of an error refers.
  let executed = '';
  try {
    statement = await parseStatement(database, request.sql);
    if (parquetPath !== undefined) checkParquetRequest(request, statement);
    const scans = await bindTables(database, statement, hasFileAccess, host);
    executed = query = await database.print({ error: false, statements: [{ node: statement.root }] });
    await database.read('begin transaction read only');
    const { columns, types } = await describeResult(database, query);
    executed = '';
    await setScanBounds(database, query, statement.root, scans);

    if (statement.explain !== undefined) {
      executed = `${statement.explain} ${query}`;
      const lines = (await database.read(executed)).flatMap(([, plan = '']) => plan.trimEnd().split('\n'));
      for (const { name, bounds } of scans) lines.push(`Bounds of ${name}: ${JSON.stringify(bounds)}`);
      host.emit({ type: 'columns', columns: [{ name: 'plan', type: 'VARCHAR', kind: 'text' }] });
      return await emitRows([lines.map((line) => JSON.stringify([line]))], limits, host);
    }
    host.emit({ type: 'columns', columns });
    const from = `from (${query}) result(${columns.map((_, i) => `c${i}`).join()})`;
    if (parquetPath !== undefined) {
      const values = columns.map(({ name, type }, i) => {
        const exact = parquetType(type);
        return `c${i}${exact === type ? '' : `::${exact}`} as ${quoteName(name)}`;
      });
      executed = `copy (select ${values.join()} ${from}) to ${quoteString(parquetPath)} (format parquet)`;
      return { rowCount: Number((await database.read(executed))[0]![0]), notices: [] };
    }
    const values = types.map((type, i) => textExpression(`c${i}`, type));
    const limit = limits.maxRows === undefined ? '' : `limit ${limits.maxRows + 1}`;
    executed = `select to_json([${values.join()}]) ${from} ${limit}`;
    return await emitRows(streamRows(database, executed), limits, host);
  } catch (error) {
    throw await toQueryError(error, request.sql, async (position) => {
      if (executed === '') return undefined;
      await database.read('rollback');
      const tree = await database.parse(query);
      const location = position - Buffer.from(executed).indexOf(query);
      return tree.error
        ? undefined
        : findOriginalLocation(statement?.root, tree.statements[0]?.node, location);
    });
  }
}

function checkParquetRequest({ hasFileAccess, limits }: QueryRequest, { explain }: Statement): void {
  if (!hasFileAccess) throw new QueryError('ACCESS_DENIED', 'This query cannot write files.');
  if (explain !== undefined) throw new QueryError('INVALID_QUERY', 'A plan cannot be written as Parquet.');
  if (limits.maxRows !== undefined || limits.maxResultBytes !== undefined)
    throw new QueryError(
      'INVALID_QUERY',
      'A Parquet file has all rows of the result. Use LIMIT to get fewer.',
    );
}

async function describeResult(
  database: Database,
  query: string,
): Promise<{ columns: ResultColumn[]; types: DuckDBType[] }> {
  const prepared = await database.connection.prepare(query);
  if (prepared.parameterCount > 0)
    throw new QueryError(
      'INVALID_QUERY',
      'A query cannot have parameters such as ? or $1. Write their values.',
    );
  const described = await database.read(`describe ${query}`);
  const types = described.map((_, i) => prepared.columnType(i));
  const columns = types.map((type, i) => ({
    name: hideScanNames(prepared.columnName(i)),
    type: described[i]![1]!,
    kind: resultKind(type),
  }));
  prepared.destroySync();
  return { columns, types };
}

async function* streamRows(database: Database, sql: string): AsyncGenerator<string[]> {
  const result = await database.connection.stream(sql);
  for await (const chunk of result) {
    const rows = chunk.getColumnValues(0) as string[];
    // The garbage collector does not know the size of a chunk, and would free it too late.
    chunk.reset();
    yield rows;
  }
}

/** Emits chunks of rows, each of which is JSON, up to the limits. */
async function emitRows(
  chunks: AsyncIterable<string[]> | string[][],
  limits: QueryLimits,
  host: Host,
): Promise<Outcome> {
  const { maxRows = Infinity, maxResultBytes = Infinity } = limits;
  const rows: ResultValue[][] = [];
  let rowCount = 0;
  let bytes = 0;
  let emittedBytes = 0;
  function flush(): void {
    if (rows.length > 0) host.emit({ type: 'rows', rows: rows.splice(0) });
    emittedBytes = bytes;
  }
  for await (const chunk of chunks) {
    for (const row of chunk) {
      bytes += Buffer.byteLength(row);
      if (rowCount === maxRows || bytes > maxResultBytes) {
        flush();
        const limit = rowCount === maxRows ? `${maxRows} rows` : `${maxResultBytes} bytes`;
        const message = `The result exceeds the limit of ${limit}, so further rows are omitted. Filter or aggregate the rows.`;
        return { rowCount, notices: [{ kind: 'limit', message }] };
      }
      rows.push(JSON.parse(row) as ResultValue[]);
      rowCount++;
      if (bytes - emittedBytes >= EVENT_BYTES) flush();
    }
    flush();
  }
  return { rowCount, notices: [] };
}

/** Converts an error of DuckDB, which has JSON in its message. Returns any other error as it is. */
async function toQueryError(
  error: unknown,
  sql: string,
  locate: (position: number) => Promise<number | undefined>,
): Promise<unknown> {
  const json = error instanceof QueryError ? undefined : /\{"exception_type".*\}/s.exec(String(error))?.[0];
  if (json === undefined) return error;
  const details = JSON.parse(json) as {
    exception_type: string;
    exception_message: string;
    position?: string;
  };
  const code = ERROR_CODES[details.exception_type] ?? 'INVALID_QUERY';
  if (code === 'MEMORY_LIMIT')
    return new QueryError(
      code,
      'The query needs more memory than its limit. Sort, group or join fewer rows, for example with a condition on _time.',
    );
  // The further lines are a stack trace with host paths.
  if (code === 'ENGINE_FAILED')
    return new QueryError(code, `DuckDB failed: ${details.exception_message.split('\n')[0]}`);
  const location = details.position === undefined ? undefined : await locate(Number(details.position));
  return errorAt(sql, location, hideScanNames(details.exception_message).trimEnd(), code);
}
