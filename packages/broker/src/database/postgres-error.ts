// Classifies PostgreSQL and connection errors by SQLSTATE. Message texts are localized and never inspected.
import { DatabaseError, type DatabaseErrorCode } from './database.ts';

/** SQLSTATE prefixes. The longest match wins. Unlisted states are `REFUSED`. */
const MEANINGS: Readonly<Record<string, DatabaseErrorCode>> = {
  // The connection or server failed during the statement, possibly after the commit.
  '08': 'UNKNOWN',
  '57P': 'UNKNOWN',
  '40003': 'UNKNOWN',
  // Serialization failure, deadlock, lock timeout, or a statement that must be prepared again.
  '40': 'CONFLICT',
  '55P03': 'CONFLICT',
  '26000': 'CONFLICT',
  // Out of memory, disk or connections; I/O error; timeout; or the server has become a standby.
  '53': 'UNAVAILABLE',
  '58': 'UNAVAILABLE',
  '57014': 'UNAVAILABLE',
  '25006': 'UNAVAILABLE',
  '25P03': 'UNAVAILABLE',
};

/** Connection errors that need an operator: wrong credentials, missing permission or an unknown database. */
const REFUSED_CONNECTIONS = /^(28|3D|42501)/;

/** Returns the SQLSTATE if the error came from the server. */
export function sqlStateOf(error: unknown): string | undefined {
  const code = (error as { code?: unknown } | null)?.code;
  // Node's own codes, such as EPIPE, contain no digits.
  return typeof code === 'string' && /^(?=.*\d)[0-9A-Z]{5}$/.test(code) ? code : undefined;
}

/** Classifies the error of a statement that was sent. */
export function statementError(database: string, statement: string, error: unknown): DatabaseError {
  if (error instanceof DatabaseError) return error;
  const sqlState = sqlStateOf(error);
  const code = sqlState === undefined ? 'UNKNOWN' : meaningOf(sqlState);
  const what = statement === '' ? 'a statement' : `the statement ${statement}`;
  const how = sqlState === undefined ? 'got no response' : 'failed';
  return new DatabaseError(code, `${what} ${how} at PostgreSQL ${database}: ${textOf(error)}`, {
    cause: error,
    sqlState,
  });
}

/** Classifies the error of a connection attempt. */
export function connectionError(database: string, error: unknown): DatabaseError {
  if (error instanceof DatabaseError) return error;
  const sqlState = sqlStateOf(error);
  const refused = sqlState !== undefined && REFUSED_CONNECTIONS.test(sqlState);
  return new DatabaseError(
    refused ? 'REFUSED' : 'UNAVAILABLE',
    `PostgreSQL ${database} ${refused ? 'refused the connection' : 'is unreachable'}: ${textOf(error)}`,
    { cause: error, sqlState },
  );
}

function meaningOf(sqlState: string): DatabaseErrorCode {
  return MEANINGS[sqlState] ?? MEANINGS[sqlState.slice(0, 3)] ?? MEANINGS[sqlState.slice(0, 2)] ?? 'REFUSED';
}

/** If all addresses of a host name fail, Node throws an AggregateError with an empty message. */
function textOf(error: unknown): string {
  if (error instanceof AggregateError && error.message === '') return error.errors.map(textOf).join('; ');
  return error instanceof Error ? error.message : String(error);
}
