// Maps a Kafka version to its Maven artifact and metadata mode.
//
//   2.1 to 2.3   kafka_2.12   ZooKeeper, in a newer version than the bundled one
//   2.4 to 2.7   kafka_2.13   ZooKeeper, in a newer version than the bundled one
//   2.8 to 3.2   kafka_2.13   ZooKeeper (KRaft is a preview and lacks many admin APIs before 3.3)
//   from 3.3     kafka_2.13   KRaft

import { join } from 'node:path';
import { cacheDirectory, installOnce } from '../../harness/install-cache.ts';
import { requireCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';
import type { KafkaInstallation } from '../../harness/kafka-process.ts';

export interface KafkaRelease {
  readonly version: string;
  /** The artifact ID in the Maven group `org.apache.kafka`. */
  readonly artifact: string;
  readonly metadata: 'kraft' | 'zookeeper';
  /** Whether the bundled ZooKeeper is too old for current Java versions. */
  readonly needsNewerZookeeper: boolean;
}

/** The oldest version that the client supports. */
const OLDEST = [2, 1] as const;
const FIRST_WITH_SCALA_2_13 = [2, 4] as const;
const FIRST_WITH_USABLE_ZOOKEEPER = [2, 8] as const;
const FIRST_WITH_KRAFT = [3, 3] as const;

/** @throws Error if the version is malformed or unsupported */
export function kafkaRelease(version: string): KafkaRelease {
  const [, major, minor] = /^(\d+)\.(\d+)\.\d+$/.exec(version) ?? [];
  if (major === undefined || minor === undefined)
    throw new Error(`${version} is not a Kafka version such as 2.8.2 or 4.0.2`);
  const since = ([wantedMajor, wantedMinor]: readonly [number, number]): boolean =>
    Number(major) > wantedMajor || (Number(major) === wantedMajor && Number(minor) >= wantedMinor);
  if (!since(OLDEST))
    throw new Error(`Kafka ${version} is not supported. The client requires ${OLDEST.join('.')} or later.`);
  return {
    version,
    artifact: since(FIRST_WITH_SCALA_2_13) ? 'kafka_2.13' : 'kafka_2.12',
    metadata: since(FIRST_WITH_KRAFT) ? 'kraft' : 'zookeeper',
    needsNewerZookeeper: !since(FIRST_WITH_USABLE_ZOOKEEPER),
  };
}

const TIMEOUT_MS = 300_000;

/**
 * Downloads the jars of a Kafka release with Maven and caches them per version.
 *
 * @throws MissingToolError if Java or Maven is missing, or Error if the download fails
 */
export async function installRelease({
  version,
  artifact,
  needsNewerZookeeper,
}: KafkaRelease): Promise<KafkaInstallation> {
  const java = requireCommand(['java'], `run Kafka ${version}`);
  const maven = requireCommand(['mvn'], `fetch Kafka ${version}`);
  const pom = join(import.meta.dirname, 'pom.xml');
  const libraries = join(cacheDirectory, `kafka-${version}`);
  await installOnce(`kafka-${version}`, libraries, [pom], async () => {
    const properties = [`-Dkafka.artifact=${artifact}`, `-Dkafka.version=${version}`];
    if (needsNewerZookeeper) properties.push('-Pnewer-zookeeper');
    const goal = ['dependency:copy-dependencies', `-DoutputDirectory=${libraries}`, '-DincludeScope=runtime'];
    try {
      await runCommand(maven, ['-q', '-B', '-f', pom, ...properties, ...goal], { deadlineMs: TIMEOUT_MS });
    } catch (error) {
      const output = (error as Error).message;
      const reason = /Could not (?:find|transfer) artifact \S+/.exec(output)?.[0] ?? output;
      throw new Error(`Cannot download Kafka ${version} with Maven: ${reason}`, { cause: error });
    }
  });
  return { java, classPath: join(libraries, '*') };
}
