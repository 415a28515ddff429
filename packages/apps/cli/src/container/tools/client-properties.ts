// Converts the properties file of a Java client, as `--command-config` names it, to connection options.
//
// Invariants:
// - The connection is never less protected than the file asks for.
// - No password is an argument, and no error contains one.
import { readFileSync } from 'node:fs';
import { parseBrokerConfig, parseJaasOptions } from '@moldau/broker/config';
import { parseProperties } from '@moldau/primitives/config';
import { usageFailure } from '../../command/command-failure.ts';
import type { Invocation } from './translation.ts';

const PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'];
const APPLIED =
  /^(?:bootstrap\.servers|client\.id|security\.protocol|sasl\.(?:mechanism|jaas\.config)|ssl\.(?:keystore\..+|truststore\..+|key\.password|endpoint\.identification\.algorithm))$/;

export interface ClientProperties extends Invocation {
  readonly brokers: string | undefined;
  /** The names of the properties that have no effect. */
  readonly ignored: readonly string[];
}

/**
 * @param writeTemporary stores a PEM text in a private file that outlives the command, and returns its path
 * @throws CommandFailure, or CertificateError if a store cannot be read
 */
export async function readClientProperties(
  path: string,
  writeTemporary: (name: string, text: string) => string,
): Promise<ClientProperties> {
  const properties = readProperties(path);
  const protocol = properties.get('security.protocol')?.toUpperCase() ?? 'PLAINTEXT';
  if (!PROTOCOLS.includes(protocol))
    throw usageFailure(`security.protocol in ${path} must be one of ${PROTOCOLS.join(', ')}.`);
  const clientId = properties.get('client.id');
  const sasl = protocol.startsWith('SASL') ? toSaslOptions(properties, path) : { argv: [] };
  return {
    ...sasl,
    argv: [
      ...sasl.argv,
      ...(protocol.endsWith('SSL') ? await toTlsOptions(properties, writeTemporary) : []),
      ...(clientId === undefined ? [] : ['--client-id', clientId]),
    ],
    brokers: properties.get('bootstrap.servers'),
    ignored: [...properties.keys()].filter((name) => !APPLIED.test(name)),
  };
}

function readProperties(path: string): ReadonlyMap<string, string> {
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    throw usageFailure(`Cannot read the client properties: ${(error as Error).message}`);
  }
  const { entries, errors } = parseProperties(text);
  if (errors.length > 0) throw usageFailure(`Invalid ${path}, ${errors[0]}.`);
  return new Map(entries.map(({ key, value }) => [key, value.trim()]));
}

function toSaslOptions(properties: ReadonlyMap<string, string>, path: string): Invocation {
  const mechanism = properties.get('sasl.mechanism') ?? 'GSSAPI';
  const missing = usageFailure(
    `${path} must set sasl.mechanism to PLAIN or SCRAM, and a username and a password in sasl.jaas.config.`,
  );
  const jaas = properties.get('sasl.jaas.config');
  if (jaas === undefined || !/^(?:PLAIN$|SCRAM-)/.test(mechanism)) throw missing;
  const options = parseJaasOptions(jaas);
  const [user, password] = [options.get('username'), options.get('password')];
  if (user === undefined || password === undefined || options.has('tokenauth')) throw missing;
  return {
    argv: ['--sasl', mechanism, '--sasl-user', user],
    environment: { MOLDAU_SASL_PASSWORD: password },
  };
}

async function toTlsOptions(
  properties: ReadonlyMap<string, string>,
  writeTemporary: (name: string, text: string) => string,
): Promise<string[]> {
  // A client's stores have the same configs as those of a listener.
  const stores = [...properties].filter(([name]) => name.startsWith('ssl.')).map((pair) => pair.join('='));
  const tls = parseBrokerConfig('', ['listeners=SSL://:0', ...stores]).config.listeners[0]!.tls!;
  const { readStoresAsPem } = await import('@moldau/broker/http-security');
  const { NodeDisk } = await import('@moldau/runtime/node/files');
  const parts = Object.entries(await readStoresAsPem(tls, new NodeDisk()));
  return [
    '--tls',
    ...parts.flatMap(([name, text]) => {
      if (text === undefined) return [];
      // A PEM truststore needs no copy, so it also works on a read-only file system.
      const isUsable = name === 'ca' && tls.trusted.type === 'PEM' && tls.trusted.location !== undefined;
      return [`--tls-${name}`, isUsable ? tls.trusted.location : writeTemporary(name, text)];
    }),
    ...(properties.get('ssl.endpoint.identification.algorithm') === '' ? ['--tls-any-host'] : []),
  ];
}
