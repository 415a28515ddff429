// Parses the suite's command line.
import { parseArgs } from 'node:util';

export interface InteropOptions {
  /**
   * Address of a running broker, such as Apache Kafka as an oracle. If undefined, the suite starts Moldau.
   */
  readonly bootstrap: string | undefined;
  /** Start Moldau as three processes on PostgreSQL and an S3 store. */
  readonly cluster: boolean;
  /** Names of the clients to run. Default: all. */
  readonly clients: readonly string[] | undefined;
  /** Substrings of the scenario names to run. Default: all. */
  readonly scenarios: readonly string[] | undefined;
  /** Number of clients to run concurrently. Scenarios spend most of their time waiting. */
  readonly parallel: number;
  /** Test every SASL mechanism and TLS version instead of the scenarios. */
  readonly secured: boolean;
}

export const USAGE = `usage: npm run suite -- interop [--bootstrap host:port | --on cluster] [--client NAME]... [--scenario NAME]... [--parallel N]
       npm run suite -- interop --secured [--client NAME]... [--parallel N]`;

export function parseOptions(args: readonly string[]): InteropOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      bootstrap: { type: 'string' },
      on: { type: 'string', default: 'embedded' },
      client: { type: 'string', multiple: true },
      scenario: { type: 'string', multiple: true },
      parallel: { type: 'string', default: '2' },
      secured: { type: 'boolean', default: false },
    },
  });
  const parallel = Number(values.parallel);
  if (!Number.isInteger(parallel) || parallel < 1)
    throw new Error(`--parallel ${values.parallel}: expected a positive integer`);
  if (values.on !== 'embedded' && values.on !== 'cluster')
    throw new Error(`--on ${values.on}: expected embedded or cluster`);
  return {
    cluster: values.on === 'cluster',
    bootstrap: values.bootstrap,
    clients: values.client,
    scenarios: values.scenario,
    parallel,
    secured: values.secured,
  };
}
