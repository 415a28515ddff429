// `npm run suite -- streams`: runs Kafka Streams applications with processing.guarantee=exactly_once_v2, once
// without faults and once while the broker is killed. Both runs must produce exactly the expected output. See
// README.md.
import { parseArgs } from 'node:util';
import { JavaPrograms } from '../crash/java-programs.ts';
import { startBrokerUnderTest } from '../harness/broker-under-test.ts';
import { isSkippable } from '../harness/missing-tool.ts';
import { JavaTools } from '../interop/java/tools.ts';
import { windowedJoin, wordCount } from './cases.ts';
import { runStreams } from './run-streams.ts';

const PARTITIONS = 4;

const { values } = parseArgs({
  options: {
    records: { type: 'string', default: '60000' },
    kills: { type: 'string', default: '5' },
    only: { type: 'string' },
    brokers: { type: 'string', default: '3' },
    on: { type: 'string' },
    broker: { type: 'string' },
    bootstrap: { type: 'string' },
    seed: { type: 'string' },
    protocol: { type: 'string', default: 'classic' },
    pause: { type: 'boolean', default: false },
  },
});
const print = (line: string): void => void process.stdout.write(`${line}\n`);
const records = Number(values.records);
const seed = Number(values.seed ?? Date.now() % 1_000_000);
// Round to whole seconds. Both runs use the same record timestamps.
const now = Math.floor(Date.now() / 1000) * 1000;
const cases = [
  wordCount(records, PARTITIONS, seed, now),
  windowedJoin(Math.floor(records / 2), PARTITIONS, seed, now),
].filter(({ program }) => values.only === undefined || program === values.only);

let passed = 0;
let failed = 0;
let skipped = 0;

async function runAll(): Promise<void> {
  const programs = await JavaPrograms.install('java-streams', import.meta.dirname);
  const { on, bootstrap, broker: command } = values;
  const brokerOptions = { on, bootstrap, command, brokers: Number(values.brokers) };
  for (const streamsCase of cases) {
    for (const faults of [false, true]) {
      if (faults && (values.bootstrap !== undefined || values.kills === '0')) continue;
      const broker = await startBrokerUnderTest(brokerOptions);
      const withTools = values.protocol === 'streams' && !faults;
      const tools = withTools ? await JavaTools.install(broker.bootstrap) : undefined;
      const name =
        `${streamsCase.program} with the ${values.protocol} protocol, ` +
        (faults ? 'with faults' : 'without faults');
      try {
        const kills = faults ? Number(values.kills) : 0;
        const { summary, violations } = await runStreams({
          case: streamsCase,
          partitions: PARTITIONS,
          broker,
          programs,
          kills,
          killProgram: faults,
          withSecondInstance: faults && values.protocol === 'streams',
          pausesSecondInstance: values.pause,
          protocol: values.protocol,
          tools,
          seed,
          print,
        });
        for (const violation of violations.slice(0, 10)) print(`VIOLATION ${violation}`);
        print(`${name}: ${summary}; ${violations.length} violations (seed ${seed})`);
        if (violations.length === 0) passed += 1;
        else failed += 1;
      } catch (error) {
        failed += 1;
        print(`${name}: FAILED (seed ${seed}): ${error instanceof Error ? error.message : String(error)}`);
        print(`  end of the broker log: ${broker.process?.log.slice(-1500) ?? ''}`);
      } finally {
        await tools?.close();
        await broker.stop();
      }
    }
  }
}

try {
  await runAll();
} catch (error) {
  if (isSkippable(error)) skipped += 1;
  else failed += 1;
  print(error instanceof Error ? error.message : String(error));
}

print(`${passed} passed, ${failed} failed, ${skipped} skipped`);
process.exitCode = failed === 0 ? 0 : 1;
