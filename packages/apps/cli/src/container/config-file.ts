// Finds the server.properties that is mounted where one of Kafka's images reads it.
//
// Invariant: a mounted file is applied, or the container does not start.
import { listMountedDirectories } from './bitnami.ts';
import { type Container, DOCUMENTATION } from './container.ts';

/** The image links /opt/bitnami/kafka to /opt/kafka, so these paths include Bitnami's own config file. */
const PATHS = [
  '/mnt/shared/config/server.properties',
  '/etc/kafka/docker/server.properties',
  '/opt/kafka/config/server.properties',
  '/opt/kafka/config/kraft/server.properties',
  '/opt/kafka/conf/server.properties',
  '/etc/kafka/kafka.properties',
  '/etc/kafka/server.properties',
  '/etc/kafka/kraft/server.properties',
];

export interface ConfigFile {
  readonly path: string;
  readonly text: string;
  /** True if the image that reads this path ignores the variables, as Bitnami's does. */
  readonly replacesVariables: boolean;
}

/** Returns the mounted config file, if there is one. Adds an error if there are several different ones. */
export function findConfigFile(
  { environment, readFile }: Container,
  errors: string[],
): ConfigFile | undefined {
  const bitnami = listMountedDirectories(environment).map((directory) => `${directory}/server.properties`);
  const files = [...bitnami, ...PATHS].flatMap((path) => {
    const text = readFile(path);
    return text === undefined ? [] : [{ path, text, replacesVariables: bitnami.includes(path) }];
  });
  if (new Set(files.map(({ text }) => text)).size > 1)
    errors.push(
      `Several different config files are mounted: ${files.map(({ path }) => path).join(', ')}. Remove all ` +
        `but one, or select one with "serve --config FILE". ${DOCUMENTATION}`,
    );
  return files[0];
}
