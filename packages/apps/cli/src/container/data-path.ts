// Chooses the data directory of a container that has no `log.dirs`. Kafka's images have different defaults,
// and only the mounts show which image a compose file was written for.
//
// Invariants:
// - A directory that already holds data is never passed over, because the broker would then start empty.
// - A volume that outlives the container is preferred to any other storage.
import { type Container, DOCUMENTATION } from './container.ts';

const DEFAULT_DIRECTORY = '/var/lib/kafka/data';
/** The defaults of Bitnami, Confluent, Kafka itself, and apache/kafka without any config. */
const DIRECTORIES = ['/bitnami/kafka/data', DEFAULT_DIRECTORY, '/tmp/kafka-logs', '/tmp/kraft-combined-logs'];
/** A data directory of Moldau has the first file, and a log directory of Kafka has the second. */
const DATA_MARKERS = ['moldau.json', 'meta.properties'];

/** Captures the source directory, the mount point and the file system of a line of /proc/self/mountinfo. */
const MOUNT = /^(?:\S+ ){3}(\S+) (\S+) (?:.*? - (\S+))?/gm;
/** An anonymous volume of Docker or podman, or an emptyDir. A new container or pod gets a new one. */
const TEMPORARY_SOURCE = /\/volumes\/[0-9a-f]{64}\/_data$|\/kubernetes\.io~empty-dir\//;

/**
 * Returns the data directory. Adds an error if several directories hold data.
 *
 * @param logDir the value of `log.dir`. It is only a candidate, because the images of Bitnami and Confluent
 *   override it with their own `log.dirs`.
 */
export function chooseDataDirectory(
  { readFile }: Container,
  logDir: string | undefined,
  errors: string[],
): string {
  const candidates = [...new Set(logDir === undefined ? DIRECTORIES : [logDir, ...DIRECTORIES])];
  const used = candidates.filter((path) =>
    DATA_MARKERS.some((name) => readFile(`${path}/${name}`) !== undefined),
  );
  if (used.length > 1)
    errors.push(
      `Several directories contain data: ${used.join(', ')}. Set KAFKA_LOG_DIRS to the one to use. ${DOCUMENTATION}`,
    );
  const mounts = [...(readFile('/proc/self/mountinfo') ?? '').matchAll(MOUNT)]
    .map(([, source = '', point = '', type = '']) => ({
      point,
      isPersistent: !['tmpfs', 'ramfs'].includes(type) && !TEMPORARY_SOURCE.test(source),
    }))
    .sort((a, b) => a.point.length - b.point.length);
  // The root file system is never found, because no path starts with two slashes.
  const findMount = (path: string) => mounts.findLast(({ point }) => `${path}/`.startsWith(`${point}/`));
  // A mount at the directory itself shows the operator's intent better than one at /tmp.
  const persistent = candidates
    .filter((path) => findMount(path)?.isPersistent)
    .sort((a, b) => Number(findMount(a)!.point === '/tmp') - Number(findMount(b)!.point === '/tmp'));
  return used[0] ?? persistent[0] ?? logDir ?? DEFAULT_DIRECTORY;
}
