// The code that both PostgreSQL sinks share: their common configs, and opening the sink.

import type { BufferingSinkWriter } from '../../connector.ts';
import { optional, readablePath, secret, type ConfigKey, nonEmptyString } from '../../settings/setting.ts';
import { probeDestination } from '../../sink/first-look.ts';
import { errorMessage } from '../../sink/patience.ts';
import { parseTimeZone, type TimeZone } from './column-times.ts';
import { parseConnectionUrl } from './connection-url.ts';
import type { PostgresDatabase } from './postgres-database.ts';
import { PostgresWriter, type WriterOptions } from './postgres-writer.ts';

export const COMMON_CONFIG_DEF = {
  'connection.url': readablePath(
    nonEmptyString('the database, as in jdbc:postgresql://host:5432/shop?currentSchema=sales'),
    tlsFiles,
  ),
  'connection.password': optional(secret(nonEmptyString('the password'))),
  'offsets.table': nonEmptyString('the table that stores the offsets of written records', {
    default: 'moldau_offsets',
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

/** Returns the local files that the URL names. */
function tlsFiles(url: string): readonly string[] {
  if (validateUrl(url).length > 0) return [];
  const { rootCertFile, certFile, keyFile } = parseConnectionUrl(url).ssl;
  return [rootCertFile, certFile, keyFile].filter((file) => file !== undefined);
}

/** Returns a warning for each ignored parameter of a valid URL. */
export function urlWarnings(url: string): readonly string[] {
  return parseConnectionUrl(url).ignored.map(
    (name) => `The parameter ${name} of "connection.url" has no effect: it only tunes a Java driver.`,
  );
}

/** Opens the sink. The sink takes ownership of `options.database` and closes it. */
export async function openPostgresSink(
  options: WriterOptions & { readonly database: PostgresDatabase },
  log: (message: string) => void,
): Promise<BufferingSinkWriter> {
  const { database } = options;
  try {
    await probeDestination(() => database.ping(), log);
  } catch (error) {
    await database.close();
    throw error;
  }
  return {
    openPartition: (partition) => new PostgresWriter(options, partition).open(),
    close: () => database.close(),
  };
}
