// The conventions of Bitnami's image that follow from no variable name: its mounted config directory, its
// `*_FILE` variables, its certificate directory and its default of required client certificates.
//
// Invariants:
// - A config that is already set is never replaced.
// - No error contains the content of a file.
import type { Environment } from '@moldau/primitives/config';
import type { Container } from './container.ts';

/** Bitnami's start script copies the mounted config directory here. */
export const BITNAMI_CONFIG_DIRECTORY = '/opt/bitnami/kafka/config';
/** Early versions of the image use `conf`. */
const MOUNTED_DIRECTORIES = ['/bitnami/kafka/config', '/bitnami/kafka/conf'];

/** The variables that this module applies. */
export const BITNAMI_VARIABLES: readonly string[] = [
  'KAFKA_MOUNTED_CONF_DIR',
  'KAFKA_CERTIFICATE_PASSWORD',
  'KAFKA_TLS_TYPE',
  'KAFKA_TLS_TRUSTSTORE_FILE',
];

/** Variables that only Bitnami's image reads. */
const OWN_VARIABLE =
  /^(?:KAFKA_(?:CFG_|TLS_|CERTIFICATE_PASSWORD|CLIENT_USERS|MOUNTED_CONF_DIR)|BITNAMI_|ALLOW_PLAINTEXT_LISTENER)/;
/** Captures the variable whose value `X_FILE` holds. */
const FILE_VARIABLE =
  /^(KAFKA_(?:MOUNTED_CONF_DIR|(?:KRAFT_)?CLUSTER_ID|INITIAL_CONTROLLERS|OPTS|CFG_SASL_ENABLED_MECHANISMS|CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS|(?:INTER_BROKER|CONTROLLER)_(?:USER|PASSWORD)|CERTIFICATE_PASSWORD|TLS_(?:TYPE|CLIENT_AUTH|TRUSTSTORE_FILE)|CLIENT_(?:USERS|PASSWORDS)))_FILE$/;

/** Returns the environment with each `X_FILE` variable replaced by `X`. Adds missing files to `errors`. */
export function resolveFileVariables({ environment, readFile }: Container, errors: string[]): Environment {
  const resolved = { ...environment };
  for (const [variable, path] of Object.entries(environment)) {
    const target = FILE_VARIABLE.exec(variable)?.[1];
    if (target === undefined || !path) continue;
    delete resolved[variable];
    const text = readFile(path);
    if (text === undefined)
      errors.push(`${variable} names ${path}, which does not exist. Mount the file there.`);
    else resolved[target] = text.replace(/[\r\n]+$/, '');
  }
  return resolved;
}

/** Returns the directories in which Bitnami's image expects mounted config files. */
export function listMountedDirectories(environment: Environment): readonly string[] {
  const configured = environment['KAFKA_MOUNTED_CONF_DIR'];
  return configured ? [configured.replace(/\/+$/, '')] : MOUNTED_DIRECTORIES;
}

/** Returns the path of the file that Bitnami's image would have in its config directory, if it is mounted. */
export function findBitnamiFile({ environment, readFile }: Container, name: string): string | undefined {
  return [...listMountedDirectories(environment), BITNAMI_CONFIG_DIRECTORY]
    .map((directory) => `${directory}/${name}`)
    .find((path) => readFile(path) !== undefined);
}

/** Maps a path in Bitnami's config directory to the mounted file that Bitnami's image would copy there. */
export function toMountedPath(container: Container, path: string): string {
  const name = /^\/opt\/bitnami\/kafka\/conf(?:ig)?\/(.+)$/.exec(path)?.[1];
  return (name && findBitnamiFile(container, name)) || path;
}

/** Adds the TLS configs that Bitnami's image generates, if the container is set up for that image. */
export function applyBitnamiTls(configs: Map<string, string>, container: Container): void {
  const { environment } = container;
  const setDefault = (name: string, value: string | undefined): void => {
    if (value && !configs.has(name)) configs.set(name, value);
  };
  const find = (name: string): string | undefined => findBitnamiFile(container, `certs/${name}`);
  const isPem = environment['KAFKA_TLS_TYPE']?.toUpperCase() === 'PEM';
  const extension = isPem ? 'pem' : 'jks';
  const keystore = find(`kafka.keystore.${extension}`);
  if (keystore === undefined && !Object.keys(environment).some((name) => OWN_VARIABLE.test(name))) return;
  setDefault('ssl.client.auth', 'required');
  const password = environment['KAFKA_CERTIFICATE_PASSWORD'];
  setDefault('ssl.key.password', password);
  if (!isPem) for (const store of ['keystore', 'truststore']) setDefault(`ssl.${store}.password`, password);
  if (!configs.has('ssl.keystore.location') && !configs.has('ssl.keystore.key')) {
    setDefault('ssl.keystore.location', keystore);
    if (isPem) setDefault('moldau.ssl.keystore.key.location', find('kafka.keystore.key'));
  }
  if (!configs.has('ssl.truststore.certificates'))
    setDefault(
      'ssl.truststore.location',
      environment['KAFKA_TLS_TRUSTSTORE_FILE'] || find(`kafka.truststore.${extension}`),
    );
}
