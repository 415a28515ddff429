// `npm run suite -- pipeline`: streams clicks into a search engine, HDFS, a bucket and a database, and kills
// each component once. See README.md.
import { parseArgs } from 'node:util';
import { startBrokerUnderTest } from '../harness/broker-under-test.ts';
import { isSkippable } from '../harness/missing-tool.ts';
import { KillableService } from '../harness/killable-service.ts';
import { runPipeline } from './run-pipeline.ts';
import { TARGETS } from './targets.ts';

const { values } = parseArgs({
  options: {
    clicks: { type: 'string', default: '200000' },
    foreign: { type: 'boolean', default: false },
    targets: { type: 'string', default: Object.keys(TARGETS).join(',') },
  },
});
const print = (line: string): void => void process.stdout.write(`${line}\n`);
const count = { passed: 0, failed: 0, skipped: 0 };
/**
 * A short session timeout, so that a killed worker's partitions are reassigned quickly. Kafka's default
 * minimum is 45 s.
 */
const SESSION_MS = 6000;

async function run(): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const services = new Map<string, KillableService>();
  await Promise.all(
    values.targets.split(',').map(async (name) => {
      const target = TARGETS[name];
      if (target === undefined)
        throw new Error(`unknown target ${name}: expected one of ${Object.keys(TARGETS).join(', ')}`);
      const service = await KillableService.start(target.service);
      stack.defer(() => service.stop());
      services.set(name, service);
    }),
  );
  const config = ['min.session', 'session'].map(
    (which) => `group.consumer.${which}.timeout.ms=${SESSION_MS}`,
  );
  const broker = await startBrokerUnderTest({ brokers: 1, configs: config });
  stack.defer(() => broker.stop());
  const violations = await runPipeline({
    broker,
    services,
    clicks: Number(values.clicks),
    binaryFormats: values.foreign,
    print,
  });
  for (const violation of violations) print(`VIOLATION ${violation}`);
  count[violations.length === 0 ? 'passed' : 'failed'] += 1;
}

try {
  await run();
} catch (error) {
  count[isSkippable(error) ? 'skipped' : 'failed'] += 1;
  print(`pipeline: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`);
}
print(`${count.passed} passed, ${count.failed} failed, ${count.skipped} skipped`);
process.exitCode = count.failed === 0 ? 0 : 1;
