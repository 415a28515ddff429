// Converts the ways in which Kafka's images receive keystores and SASL users to broker configs.
//
// - apache/kafka and Confluent: KAFKA_SSL_*_FILENAME and KAFKA_SSL_*_CREDENTIALS name files in
//   /etc/kafka/secrets, and KAFKA_OPTS names a JAAS file.
// - Bitnami: KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS list the users.
//
// Invariants:
// - A config that is already set is never replaced.
// - No error contains a password.
import type { Environment } from '@moldau/primitives/config';

/**
 * Returns the text of a file, or undefined if it does not exist.
 * @throws Error if the file exists but cannot be read
 */
export type ReadFile = (path: string) => string | undefined;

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
];

const JAAS_OPTION = /-Djava\.security\.auth\.login\.config==?["']?([^\s"']+)/;
const QUOTED = String.raw`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`;
const JAAS_COMMENT = new RegExp(String.raw`(${QUOTED})|//.*|/\*[^]*?\*/`, 'g');
/** Captures the optional listener prefix and the body of a `KafkaServer { ... }` section. */
const JAAS_SECTION = new RegExp(String.raw`(?:([\w-]+)\.)?KafkaServer\s*\{((?:${QUOTED}|[^"'}])*)\}`, 'g');
const PLAIN_MODULE = new RegExp(String.raw`[\w.]*\.PlainLoginModule\s(?:${QUOTED}|[^"';])*;`);

export interface Credentials {
  /** The SCRAM users to create, with their passwords. */
  readonly users: ReadonlyMap<string, string>;
  readonly errors: readonly string[];
}

/** Adds the configs that the environment's credential variables stand for. */
export function applyCredentials(
  configs: Map<string, string>,
  environment: Environment,
  readFile: ReadFile,
): Credentials {
  const errors: string[] = [];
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

  const jaasFile = JAAS_OPTION.exec(environment['KAFKA_OPTS'] ?? '')?.[1];
  const jaas = jaasFile === undefined ? '' : read('KAFKA_OPTS', jaasFile).replaceAll(JAAS_COMMENT, '$1');
  for (const [, listener, body = ''] of jaas.matchAll(JAAS_SECTION)) {
    const module = PLAIN_MODULE.exec(body)?.[0];
    const prefix = listener === undefined ? '' : `listener.name.${listener.toLowerCase()}.`;
    if (module !== undefined) setDefault(`${prefix}sasl.jaas.config`, module);
  }

  const names = splitBitnamiList(environment['KAFKA_CLIENT_USERS']);
  const passwords = splitBitnamiList(environment['KAFKA_CLIENT_PASSWORDS']);
  if (names.length !== passwords.length) {
    errors.push(
      `KAFKA_CLIENT_USERS has ${names.length} entries, but KAFKA_CLIENT_PASSWORDS has ${passwords.length}. ` +
        'Set one password for each user.',
    );
    return { users: new Map(), errors };
  }
  // PLAIN checks the SCRAM credentials, so these users work with all three mechanisms.
  if (names.length > 0) setDefault('sasl.enabled.mechanisms', 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512');
  return { users: new Map(names.map((name, index) => [name, passwords[index]!])), errors };
}

function splitBitnamiList(text: string | undefined): string[] {
  return (text ?? '').split(/[,;\s]+/).filter((item) => item !== '');
}
