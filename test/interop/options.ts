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
  /** Run librdkafka's test suite instead of the scenarios. */
  readonly librdkafka: boolean;
  /** Test every SASL mechanism and TLS version instead of the scenarios. */
  readonly secured: boolean;
  /** With `librdkafka`: the numbers of the tests to run. */
  readonly tests: string | undefined;
  /** With `librdkafka`: the consumers' group protocol. */
  readonly groupProtocol: GroupProtocol;
}

/** Kafka's `group.protocol`. `consumer` is KIP-848. */
export type GroupProtocol = 'classic' | 'consumer';

export const USAGE = `usage: npm run test:interop -- [--bootstrap host:port | --on cluster] [--client NAME]... [--scenario NAME]... [--parallel N]
       npm run test:interop -- --secured [--client NAME]... [--parallel N]
       npm run test:interop -- --librdkafka [--bootstrap host:port,...] [--tests 0012,0103] [--group-protocol consumer]`;

export function parseOptions(args: readonly string[]): InteropOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      bootstrap: { type: 'string' },
      on: { type: 'string', default: 'embedded' },
      client: { type: 'string', multiple: true },
      scenario: { type: 'string', multiple: true },
      parallel: { type: 'string', default: '2' },
      librdkafka: { type: 'boolean', default: false },
      secured: { type: 'boolean', default: false },
      tests: { type: 'string' },
      'group-protocol': { type: 'string', default: 'classic' },
    },
  });
  const parallel = Number(values.parallel);
  if (!Number.isInteger(parallel) || parallel < 1)
    throw new Error(`--parallel ${values.parallel}: expected a positive integer`);
  if (values.on !== 'embedded' && values.on !== 'cluster')
    throw new Error(`--on ${values.on}: expected embedded or cluster`);
  const groupProtocol = values['group-protocol'];
  if (groupProtocol !== 'classic' && groupProtocol !== 'consumer')
    throw new Error(`--group-protocol ${groupProtocol}: expected classic or consumer`);
  return {
    groupProtocol,
    cluster: values.on === 'cluster',
    bootstrap: values.bootstrap,
    clients: values.client,
    scenarios: values.scenario,
    parallel,
    librdkafka: values.librdkafka,
    secured: values.secured,
    tests: values.tests,
  };
}
