// Maps a Kafka version to its Maven artifact and metadata mode.
//
//   2.1 to 2.3   kafka_2.12   ZooKeeper, in a newer version than the bundled one
//   2.4 to 2.7   kafka_2.13   ZooKeeper, in a newer version than the bundled one
//   2.8 to 3.2   kafka_2.13   ZooKeeper (KRaft is a preview and lacks many admin APIs before 3.3)
//   from 3.3     kafka_2.13   KRaft

import { join } from 'node:path';
import { installJava } from '../../../harness/install-cache.ts';
import type { KafkaInstallation } from '../../../harness/kafka-process.ts';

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

/**
 * Downloads the jars of a Kafka release with Maven and caches them per version.
 *
 * @throws MissingToolError if Java or Maven is missing, or Error if the download fails
 */
export function installRelease({
  version,
  artifact,
  needsNewerZookeeper,
}: KafkaRelease): Promise<KafkaInstallation> {
  const flags = [`-Dkafka.artifact=${artifact}`, `-Dkafka.version=${version}`, '-DincludeScope=runtime'];
  if (needsNewerZookeeper) flags.push('-Pnewer-zookeeper');
  return installJava(`kafka-${version}`, join(import.meta.dirname, 'pom.xml'), [], flags);
}
