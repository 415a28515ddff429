// The configs that the PostgreSQL connectors have in common, and their checks.

import {
  type ConfigKey,
  important,
  nonEmptyString,
  optional,
  readablePath,
  secret,
} from '../../config/config-def.ts';
import { errorMessage } from '../../sink/retry.ts';
import { parseTimeZone, type TimeZone } from './column-values.ts';
import { parseConnectionUrl } from './connection-url.ts';

export const DEFAULT_OFFSETS_TABLE = 'moldau_offsets';

export const COMMON_CONFIG_DEF = {
  'connection.url': readablePath(
    nonEmptyString(
      'the database, as in postgres://user:password@host:5432/shop or ' +
        'jdbc:postgresql://host:5432/shop?currentSchema=sales',
    ),
    tlsFiles,
  ),
  'connection.password': important(optional(secret(nonEmptyString('the password')))),
  'offsets.table': nonEmptyString('the table that stores the offsets of written records', {
    default: DEFAULT_OFFSETS_TABLE,
  }),
};

/** Defines a config that names a time zone. */
export function timeZoneConfig(doc: string): ConfigKey<TimeZone | undefined> {
  return {
    ...optional(nonEmptyString(doc)),
    default: undefined,
    kind: 'a time zone such as Asia/Seoul or GMT+9',
    parse: parseTimeZone,
  };
}

export function validateUrl(url: string): readonly string[] {
  try {
    parseConnectionUrl(url);
    return [];
  } catch (error) {
    return [`"connection.url" is invalid. ${errorMessage(error)}`];
  }
}

/** Returns the TLS certificate and key files that the URL names. */
export function tlsFiles(url: string): readonly string[] {
  if (validateUrl(url).length > 0) return [];
  const { rootCertFile, certFile, keyFile } = parseConnectionUrl(url).tls;
  return [rootCertFile, certFile, keyFile].filter((file) => file !== undefined);
}

/** Returns a warning for each ignored parameter of a valid URL. */
export function urlWarnings(url: string): readonly string[] {
  return parseConnectionUrl(url).ignored.map(
    (name) => `The parameter ${name} of "connection.url" has no effect: it only tunes another driver.`,
  );
}
