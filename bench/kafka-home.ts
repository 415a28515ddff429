// Locates Apache Kafka: the script that starts a broker, and the jars, which include the load generators.
//
// The script is in `shared/services` beside this repository (or under MOLDAU_SHARED). Its first run downloads
// the jars into KAFKA_DIST.
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { startChild } from './child.ts';
import { freePort } from './free-port.ts';

export const KAFKA_VERSION = '4.4.0';
/** The first start downloads about 120 jars with Maven. */
const INSTALL_TIMEOUT_MS = 600_000;

export interface KafkaHome {
  readonly services: string;
  /** Contains lib/*.jar. */
  readonly dist: string;
}

/** Something that the benchmark needs is missing. The message says where it was expected. */
export class NotFound extends Error {
  override readonly name = 'NotFound';
  readonly code = 'NOT_FOUND';
}

/** Locates Kafka, downloading its jars if necessary. */
export async function findKafka(root: string, scratch: string): Promise<KafkaHome> {
  const shared = resolve(root, process.env['MOLDAU_SHARED'] ?? join('..', 'shared'));
  const services = join(shared, 'services');
  const script = join(services, 'kafka-foreground');
  if (!existsSync(script)) {
    throw new NotFound(
      `cannot find the script that starts Apache Kafka at ${script}. The benchmark needs Kafka for ` + 'the comparison and for its load generators. Put the shared directory beside the repository, ' + 'or set MOLDAU_SHARED.',
    );
  }
  const dist = process.env['KAFKA_DIST'] ?? join(tmpdir(), `kafka-dist-${KAFKA_VERSION}`);
  if (!existsSync(join(dist, 'ok'))) await install(script, dist, scratch);
  return { services, dist };
}

/** The script downloads the jars before it starts a broker, so start one and stop it once it is ready. */
async function install(script: string, dist: string, scratch: string): Promise<void> {
  process.stderr.write(`bench: fetching Kafka ${KAFKA_VERSION}'s jars, once ...\n`);
  const port = await freePort();
  await new Promise<void>((ready, failed) => {
    const child = startChild([script, '--port', String(port), '--dir', scratch], {
      env: { ...process.env, KAFKA_DIST: dist, KAFKA_VERSION },
      onStdout(text) {
        if (text.includes('READY')) child.stop().then(ready, failed);
      },
    });
    const timer = setTimeout(() => void child.stop(0), INSTALL_TIMEOUT_MS);
    child.exited.then(() => {
      clearTimeout(timer);
      if (!existsSync(join(dist, 'ok')))
        failed(new NotFound(`Kafka's jars were not fetched:\n${child.tail()}`));
    }, failed);
  });
}
