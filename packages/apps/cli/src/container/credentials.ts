// Converts the ways in which Kafka's images receive keystores and SASL users to broker configs.
//
// - apache/kafka and Confluent: KAFKA_SSL_*_FILENAME and KAFKA_SSL_*_CREDENTIALS name files in
//   /etc/kafka/secrets, and KAFKA_OPTS names a JAAS file.
// - Bitnami: KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS list the users, or kafka_jaas.conf is mounted.
//
// Invariants:
// - A config that is already set is never replaced.
// - No error contains a password.
import type { BrokerConfig } from '@moldau/broker/config';
import type { Environment } from '@moldau/primitives/config';
import { BITNAMI_CONFIG_DIRECTORY, findBitnamiFile, toMountedPath } from './bitnami.ts';
import type { Container } from './container.ts';

const SECRETS_DIRECTORY = '/etc/kafka/secrets';

/** Variables that name a keystore, and the config that gets its path. */
const STORE_FILES = {
  KAFKA_SSL_KEYSTORE_FILENAME: 'ssl.keystore.location',
  KAFKA_SSL_TRUSTSTORE_FILENAME: 'ssl.truststore.location',
};
/** Variables that name a file with a password, and the config that gets the password. */
const PASSWORD_FILES = {
  KAFKA_SSL_KEY_CREDENTIALS: 'ssl.key.password',
  KAFKA_SSL_KEYSTORE_CREDENTIALS: 'ssl.keystore.password',
  KAFKA_SSL_TRUSTSTORE_CREDENTIALS: 'ssl.truststore.password',
};

/** The variables that this module applies, apart from KAFKA_OPTS. */
export const CREDENTIAL_VARIABLES: readonly string[] = [
  ...Object.keys(STORE_FILES),
  ...Object.keys(PASSWORD_FILES),
  'KAFKA_CLIENT_USERS',
  'KAFKA_CLIENT_PASSWORDS',
  'KAFKA_BROKER_USER',
  'KAFKA_BROKER_PASSWORD',
  'KAFKA_INTER_BROKER_USER',
  'KAFKA_INTER_BROKER_PASSWORD',
];

const JAAS_OPTION = /-Djava\.security\.auth\.login\.config==?["']?([^\s"']+)/g;
/** The variables that become JVM options, in the order of the JVM's command line. The last option wins. */
const JVM_OPTIONS = ['JAVA_TOOL_OPTIONS', 'KAFKA_OPTS', 'EXTRA_ARGS'];
const BITNAMI_JAAS_FILE = 'kafka_jaas.conf';
const QUOTED = String.raw`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`;
const JAAS_COMMENT = new RegExp(String.raw`(${QUOTED})|//.*|/\*[^]*?\*/`, 'g');
/** Captures the optional listener prefix and the body of a `KafkaServer { ... }` section. */
const JAAS_SECTION = new RegExp(
  String.raw`(?<![^\s;}])(?:([\w-]+)\.)?KafkaServer\s*\{((?:${QUOTED}|[^"'}])*)\}`,
  'g',
);
const PLAIN_MODULE = new RegExp(String.raw`[\w.]*\.PlainLoginModule\s(?:${QUOTED}|[^"';])*;`);

/**
 * Adds the configs that the keystore variables and the JAAS file stand for. Adds missing files to `errors`.
 */
export function applyCredentials(configs: Map<string, string>, container: Container, errors: string[]): void {
  const { environment, readFile } = container;
  const setDefault = (name: string, value: string): void =>
    void configs.set(name, configs.get(name) ?? value);
  const read = (variable: string, path: string): string => {
    const text = readFile(path);
    if (text === undefined)
      errors.push(`${variable} names ${path}, which does not exist. Mount the file there.`);
    return text ?? '';
  };
  for (const [variable, name] of Object.entries(STORE_FILES))
    if (environment[variable]) setDefault(name, `${SECRETS_DIRECTORY}/${environment[variable]}`);
  for (const [variable, name] of Object.entries(PASSWORD_FILES))
    if (environment[variable])
      setDefault(
        name,
        read(variable, `${SECRETS_DIRECTORY}/${environment[variable]}`).replace(/[\r\n]+$/, ''),
      );

  const jaasFile = findJaasFile(container);
  const jaas = jaasFile === undefined ? '' : read(...jaasFile).replaceAll(JAAS_COMMENT, '$1');
  for (const [, listener, body = ''] of jaas.matchAll(JAAS_SECTION)) {
    const module = PLAIN_MODULE.exec(body)?.[0];
    const prefix = listener === undefined ? '' : `listener.name.${listener.toLowerCase()}.`;
    if (module !== undefined) setDefault(`${prefix}sasl.jaas.config`, module);
  }
}

/** Returns the variable that names the JAAS file, and the file's path. */
function findJaasFile(container: Container): readonly [variable: string, path: string] | undefined {
  const mounted = findBitnamiFile(container, BITNAMI_JAAS_FILE);
  if (mounted !== undefined) return ['KAFKA_MOUNTED_CONF_DIR', mounted];
  const named = JVM_OPTIONS.flatMap((variable) =>
    [...(container.environment[variable] ?? '').matchAll(JAAS_OPTION)].map(
      ([, path]) => [variable, toMountedPath(container, path!)] as const,
    ),
  ).at(-1);
  // Bitnami's image generates this file from its user variables, which `applyBitnamiUsers` reads.
  return named?.[1] === `${BITNAMI_CONFIG_DIRECTORY}/${BITNAMI_JAAS_FILE}` ? undefined : named;
}

/** Returns the users that Bitnami's variables list for clients, with their passwords. */
export function readBitnamiUsers(environment: Environment, errors: string[]): ReadonlyMap<string, string> {
  const names = splitBitnamiList(environment['KAFKA_BROKER_USER'] || environment['KAFKA_CLIENT_USERS']);
  const passwords = splitBitnamiList(
    environment['KAFKA_BROKER_PASSWORD'] || environment['KAFKA_CLIENT_PASSWORDS'],
  );
  if (names.length === passwords.length)
    return new Map(names.map((name, index) => [name, passwords[index]!]));
  errors.push(
    `KAFKA_CLIENT_USERS has ${names.length} entries, but KAFKA_CLIENT_PASSWORDS has ${passwords.length}. ` +
      'Set one password for each user.',
  );
  return new Map();
}

/**
 * Gives each listener the PLAIN users that Bitnami's image generates for it. They are not stored, so a
 * changed or removed entry ends access at the next start.
 *
 * @returns the users that need SCRAM credentials
 */
export function applyBitnamiUsers(
  configs: Map<string, string>,
  clients: ReadonlyMap<string, string>,
  environment: Environment,
  { listeners, peerListener }: BrokerConfig,
): ReadonlyMap<string, string> {
  const peerPassword = environment['KAFKA_INTER_BROKER_PASSWORD'];
  const peer = peerPassword
    ? [[environment['KAFKA_INTER_BROKER_USER'] || 'user', peerPassword] as const]
    : [];
  const quote = (text: string): string => `"${text.replaceAll(/["\\]/g, '\\$&')}"`;
  for (const { name, sasl } of listeners) {
    const users = [...clients, ...(name === peerListener.name ? peer : [])];
    if (sasl === undefined || sasl.plainUsers !== undefined || users.length === 0) continue;
    const options = users.map(([user, password]) => `${quote(`user_${user}`)}=${quote(password)}`);
    configs.set(
      `listener.name.${name.toLowerCase()}.plain.sasl.jaas.config`,
      `org.apache.kafka.common.security.plain.PlainLoginModule required ${options.join(' ')};`,
    );
  }
  const usesScram = listeners.some(({ sasl }) =>
    sasl?.mechanisms.some(({ name }) => name.startsWith('SCRAM')),
  );
  const peerUsesScram = configs.get('sasl.mechanism.inter.broker.protocol')?.startsWith('SCRAM') === true;
  return new Map(usesScram ? [...clients, ...(peerUsesScram ? peer : [])] : []);
}

function splitBitnamiList(text: string | undefined): string[] {
  return (text ?? '').split(/[,;\s]+/).filter((item) => item !== '');
}
