// Downloads the jars of a Kafka release with Maven and caches them per version.
import { join } from 'node:path';
import type { KafkaInstallation } from '../../interop/adopt/kafka-process.ts';
import { cacheFolder, installOnce } from '../../interop/cache-folder.ts';
import { needCommand } from '../../interop/missing-tool.ts';
import { runCommand } from '../../interop/run-command.ts';
import type { KafkaRelease } from './release.ts';

const LIMIT_MS = 300_000;

/** @throws MissingTool if Java or Maven is missing, or Error if the download fails */
export async function installRelease({
  version,
  artifact,
  needsNewerZookeeper,
}: KafkaRelease): Promise<KafkaInstallation> {
  const java = needCommand(['java'], `run Kafka ${version}`);
  const maven = needCommand(['mvn'], `fetch Kafka ${version}`);
  const pom = join(import.meta.dirname, 'pom.xml');
  const libraries = join(cacheFolder, `kafka-${version}`);
  await installOnce(`kafka-${version}`, libraries, [pom], async () => {
    const which = [`-Dkafka.artifact=${artifact}`, `-Dkafka.version=${version}`];
    if (needsNewerZookeeper) which.push('-Pnewer-zookeeper');
    const goal = ['dependency:copy-dependencies', `-DoutputDirectory=${libraries}`, '-DincludeScope=runtime'];
    try {
      await runCommand(maven, ['-q', '-B', '-f', pom, ...which, ...goal], { deadlineMs: LIMIT_MS });
    } catch (error) {
      const said = (error as Error).message;
      const reason = /Could not (?:find|transfer) artifact \S+/.exec(said)?.[0] ?? said;
      throw new Error(`Cannot download Kafka ${version} with Maven: ${reason}`, { cause: error });
    }
  });
  return { java, classPath: join(libraries, '*') };
}
