// Downloads the jars of a Kafka release with Maven and caches them per version.
import { join } from 'node:path';
import type { KafkaInstallation } from '../../interop/adopt/kafka-process.ts';
import { cacheDirectory, installOnce } from '../../interop/cache-folder.ts';
import { requireCommand } from '../../interop/missing-tool.ts';
import { runCommand } from '../../interop/run-command.ts';
import type { KafkaRelease } from './release.ts';

const TIMEOUT_MS = 300_000;

/** @throws MissingToolError if Java or Maven is missing, or Error if the download fails */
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
