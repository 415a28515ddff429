// The credentials of the load programs for a cluster that runs with `--secure`. They inherit two
// environment variables, and use SCRAM as the user `admin` if those are set.
import { readFileSync } from 'node:fs';
import type { ConnectOptions } from '@moldau/client';

/** Returns the options for `connect()`. They are empty unless `setClientSecurity` has been called. */
export function clientSecurity(): Pick<ConnectOptions, 'tls' | 'sasl'> {
  const { LOAD_CA_FILE: caFile, LOAD_PASSWORD: password = '' } = process.env;
  if (caFile === undefined) return {};
  return {
    tls: { ca: readFileSync(caFile, 'utf8') },
    sasl: { mechanism: 'SCRAM-SHA-512', username: 'admin', password },
  };
}

/** Applies to this process, and to the programs that it starts later. */
export function setClientSecurity(caFile: string, password: string): void {
  Object.assign(process.env, { LOAD_CA_FILE: caFile, LOAD_PASSWORD: password });
}
