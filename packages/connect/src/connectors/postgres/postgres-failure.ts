// Classifies PostgreSQL errors by SQLSTATE (https://www.postgresql.org/docs/current/errcodes-appendix.html).
//
//     RecordError        caused by the values or field names of a record; follows errors.tolerance
//     RetriableError     the server is unreachable, overloaded, read-only or shutting down
//     ConnectorFailure   credentials, privileges, the table's definition, and every unknown SQLSTATE

import { ConnectorFailure, RecordError, RetriableError } from '../../connector.ts';
import { errorMessage } from '../../sink/patience.ts';

/**
 * SQLSTATEs that a record causes: cardinality, data exception, integrity constraint, view check option,
 * program limit (row size, index entry size, column count, nesting depth), and RAISE or ASSERT in a trigger.
 */
const RECORD_STATES = /^(?:21|22|23|44|54|P0001|P0004)/;
/**
 * Retriable SQLSTATEs: connection, transaction state, lost prepared statement, rollback, resources, locks,
 * shutdown, I/O.
 */
const RETRIABLE_STATES = /^(?:08|25|26|40|53|55P03|55006|57|58)/;
const CERTIFICATE_ERRORS = /CERT|SELF_SIGNED|UNABLE_TO_VERIFY|^ERR_OSSL/;
const HINTS: readonly (readonly [RegExp, string])[] = [
  [/^3D000/, 'Check the name of the database in "connection.url".'],
  [/^42501/, 'Grant the privilege to the configured user.'],
  [/^42P10/, 'An upsert needs a primary key or unique index on exactly the key columns.'],
  [
    /^3F000|^0A000/,
    'A dot in a table name separates the schema from the table. Check the table name format.',
  ],
];

/** Returns the SQLSTATE of an error that the server sent, or undefined for any other error. */
export function sqlState(error: unknown): string | undefined {
  const { code, severity } = (error ?? {}) as { code?: unknown; severity?: unknown };
  return typeof code === 'string' && typeof severity === 'string' ? code : undefined;
}

/**
 * Classifies an error of the driver.
 *
 * @param address host, port and database, without credentials
 * @param phase no record is involved while connecting, so no error of that phase is a record's fault
 */
export function classifyError(error: unknown, address: string, phase: 'connect' | 'query'): Error {
  const state = sqlState(error);
  const reason = errorMessage(error);
  const options = { cause: error };
  if (state !== undefined && phase === 'query' && RECORD_STATES.test(state))
    return new RecordError(`PostgreSQL rejected the row: ${reason}`, options);
  // The driver reports a missing password itself, without a SQLSTATE.
  if (state?.startsWith('28') === true || /password must be a/.test(reason))
    return new ConnectorFailure(
      `PostgreSQL at ${address} denied access: ${reason}. Check the user and "connection.password".`,
      options,
    );
  if (state === undefined) {
    const code = String((error as { code?: unknown } | null)?.code);
    if (CERTIFICATE_ERRORS.test(code) || /does not support SSL/.test(reason))
      return new ConnectorFailure(
        `Cannot use TLS with PostgreSQL at ${address}: ${reason}. Check the ssl parameters of "connection.url".`,
        options,
      );
    if (error instanceof TypeError || error instanceof RangeError) return error;
    return new RetriableError(
      `PostgreSQL at ${address} ("connection.url") is unreachable: ${reason}`,
      options,
    );
  }
  if (RETRIABLE_STATES.test(state))
    return new RetriableError(`PostgreSQL at ${address} is temporarily unavailable: ${reason}`, options);
  const hint = HINTS.find(([pattern]) => pattern.test(state))?.[1] ?? '';
  return new ConnectorFailure(
    `PostgreSQL at ${address} failed with SQLSTATE ${state}: ${reason}. ${hint}`.trimEnd(),
    options,
  );
}
