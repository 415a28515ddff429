// `npm run suite -- pipeline`: streams clicks into a search engine, HDFS, a bucket and a database, and kills
// each component once. See README.md.
import assert from 'node:assert/strict';
import { deliverAcrossRewinds, DELIVERED_ACROSS_REWINDS } from '@moldau/connect/test-support';
import { startBrokerUnderTest } from '../../../harness/broker-under-test.ts';
import { KillableService } from '../../../harness/killable-service.ts';
import { flag } from '../../../harness/flags.ts';
import { print, Suite } from '../../../harness/suite.ts';
import { runPipeline } from './run-pipeline.ts';
import { TARGETS } from './targets.ts';

const suite = new Suite('pipeline', {
  clicks: flag.integer('the number of clicks', 200_000),
  foreign: flag.boolean('writes Avro and Parquet, and reads them back with Python'),
  rewinds: flag.boolean('rewinds and recreates a short log, instead of killing the components'),
  targets: flag.choices('the destinations', Object.keys(TARGETS)),
});
const { clicks, foreign, rewinds, targets } = suite.flags;

/**
 * A short session timeout, so that a killed worker's partitions are reassigned quickly. Kafka's default
 * minimum is 45 s.
 */
const SESSION_MS = 6000;

async function run(): Promise<{ violations: readonly string[] }> {
  const services = new Map<string, KillableService>();
  await Promise.all(
    targets.map(async (name) => {
      const service = await KillableService.start(TARGETS[name]!.service);
      suite.cleanup.defer(() => service.stop());
      services.set(name, service);
    }),
  );
  const config = ['min.session', 'session'].map(
    (which) => `group.consumer.${which}.timeout.ms=${SESSION_MS}`,
  );
  const broker = await startBrokerUnderTest({ brokers: 1, configs: config });
  suite.cleanup.defer(() => broker.stop());
  return { violations: await runPipeline({ broker, services, clicks, binaryFormats: foreign, print }) };
}

async function runRewinds(name: string): Promise<void> {
  const target = TARGETS[name]!;
  const service = await KillableService.start(target.service);
  try {
    const config = target.config(service.port, suite.scratchDirectory());
    if (config['connector.class'] === 'search')
      await assert.rejects(
        deliverAcrossRewinds({ ...config, 'offsets.index': 'Rejected' }),
        /"offsets.index"/,
      );
    await deliverAcrossRewinds(config);
    const stored = await target.read(service.port);
    const numbers =
      'numbers' in stored
        ? stored.numbers
        : Buffer.concat([...stored.files.values()])
            .toString()
            .match(/\d+/g)!
            .map(Number);
    assert.deepEqual(
      numbers,
      DELIVERED_ACROSS_REWINDS.map(([n]) => n),
    );
  } finally {
    await service.stop();
  }
}

await suite.run(async () => {
  if (!rewinds) await suite.test(`clicks reach ${targets.join(', ')}`, run);
  else
    for (const name of targets) await suite.test(`${name} continues after rewinds`, () => runRewinds(name));
});
