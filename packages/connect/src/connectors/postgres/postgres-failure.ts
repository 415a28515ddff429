// What an error of PostgreSQL means for a sink: to be tried again, the end of the connector with the setting to change, or the fault of a record.

import { ConnectorFailure, ReadAgain, RetriableError } from '../../connector.ts';
import { messageOf } from '../../sink/patience.ts';
import { SomeRefused } from '../../sink/in-halves.ts';

/** By the first characters of the code that the server sends (SQLSTATE). */
const RECORDS = /^2[23]/;
/** Connection, resources, locks, shutdown, a standby, prepared statements that are gone. */
const PASSING = /^(08|25|26|40|53|55|57|58)/;
const LOGIN = /^28/;
const CURES: readonly (readonly [RegExp, string])[] = [
  [/^3D000/, 'Check the name of the database in "connection.url".'],
  [/^42501/, 'Let the user of "connection.user" write there, or take another.'],
  [/^42P10/, 'The table needs a primary key, or a unique index, of the columns that "pk.fields" names.'],
  [/^42P01/, 'Make the table, or set "auto.create": true.'],
  [
    /^3F000/,
    'Make the schema, or set "table.name.normalize": true if the dot in the name of the topic means none.',
  ],
];

/** `place`: host, port and database, without credentials. */
export function postgresFailure(error: unknown, place: string): Error {
  if (error instanceof ConnectorFailure || error instanceof ReadAgain) return error;
  const code = (error as { code?: unknown } | null)?.code;
  const state = typeof code === 'string' && /^(?=.*\d)[0-9A-Z]{5}$/.test(code) ? code : undefined;
  const said = messageOf(error);
  const cause = { cause: error };
  if (state !== undefined && RECORDS.test(state)) return new SomeRefused(said, cause);
  // The library's own words where the server asks for a password and none was given.
  if ((state !== undefined && LOGIN.test(state)) || /password must be a/.test(said))
    return new ConnectorFailure(
      `PostgreSQL at ${place} refuses to let us in: ${said}. Check "connection.user" and "connection.password".`,
      cause,
    );
  if (state === undefined)
    return new RetriableError(`PostgreSQL at ${place} ("connection.url") does not answer: ${said}`, cause);
  if (PASSING.test(state))
    return new RetriableError(`PostgreSQL at ${place} does not take records now: ${said}`, cause);
  const cure = CURES.find(([pattern]) => pattern.test(state))?.[1] ?? '';
  return new ConnectorFailure(`PostgreSQL at ${place}: ${said}. ${cure}`.trimEnd(), cause);
}
