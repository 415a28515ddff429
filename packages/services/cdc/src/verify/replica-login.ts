// Chooses the credentials with which `moldau cdc verify` reads a replica.
//
// Invariant: the source's password goes only to the source's servers, with the source's TLS options.

import { isDeepStrictEqual } from 'node:util';
import type { PostgresUrl } from '@moldau/postgres';
import type { DatabaseOptions } from '../database/postgres-database.ts';

type Login = Pick<DatabaseOptions, 'url' | 'user' | 'password'>;

export function replicaLogin(url: PostgresUrl, source: Login): Login {
  const isSameServer = isDeepStrictEqual([url.servers, url.tls], [source.url.servers, source.url.tls]);
  return {
    url,
    user: url.user ?? source.user,
    password: url.password ?? (isSameServer ? source.password : undefined),
  };
}
