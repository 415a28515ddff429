// Classifies PostgreSQL and connection errors by SQLSTATE. Message texts are localized and never inspected.
import { DatabaseError, type DatabaseErrorCode } from './database.ts';

/** SQLSTATE prefixes. The longest match wins. Unlisted states are `REFUSED`. */
const CODES_BY_SQLSTATE: Readonly<Record<string, DatabaseErrorCode>> = {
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
const PERMANENT_CONNECT_ERRORS = /^(28|3D|42501)/;

/** Returns the SQLSTATE if the error came from the server. */
export function getSqlState(error: unknown): string | undefined {
  const code = (error as { code?: unknown } | null)?.code;
  // Node's own codes, such as EPIPE, contain no digits.
  return typeof code === 'string' && /^(?=.*\d)[0-9A-Z]{5}$/.test(code) ? code : undefined;
}

/** Classifies the error of a statement that was sent. */
export function statementError(database: string, statement: string, error: unknown): DatabaseError {
  if (error instanceof DatabaseError) return error;
  const sqlState = getSqlState(error);
  const code = sqlState === undefined ? 'UNKNOWN' : classifySqlState(sqlState);
  const subject = statement === '' ? 'a statement' : `the statement ${statement}`;
  const outcome = sqlState === undefined ? 'got no response' : 'failed';
  return new DatabaseError(code, `${subject} ${outcome} at PostgreSQL ${database}: ${errorText(error)}`, {
    cause: error,
    sqlState,
  });
}

/** Classifies the error of a connection attempt. */
export function connectionError(database: string, error: unknown): DatabaseError {
  if (error instanceof DatabaseError) return error;
  const sqlState = getSqlState(error);
  const isPermanent = sqlState !== undefined && PERMANENT_CONNECT_ERRORS.test(sqlState);
  return new DatabaseError(
    isPermanent ? 'REFUSED' : 'UNAVAILABLE',
    `PostgreSQL ${database} ${isPermanent ? 'refused the connection' : 'is unreachable'}: ${errorText(error)}`,
    { cause: error, sqlState },
  );
}

function classifySqlState(sqlState: string): DatabaseErrorCode {
  return CODES_BY_SQLSTATE[sqlState] ?? CODES_BY_SQLSTATE[sqlState.slice(0, 3)] ?? CODES_BY_SQLSTATE[sqlState.slice(0, 2)] ?? 'REFUSED';
}

/** If all addresses of a host name fail, Node throws an AggregateError with an empty message. */
function errorText(error: unknown): string {
  if (error instanceof AggregateError && error.message === '') return error.errors.map(errorText).join('; ');
  return error instanceof Error ? error.message : String(error);
}
