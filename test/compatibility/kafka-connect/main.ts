// `npm run suite -- kafka-connect`: a Kafka Connect worker in distributed mode, with compacted internal
// topics, copies a file through a topic into another file. During the copy, the broker and then the worker
// are killed with SIGKILL. See README.md.
import { JavaPrograms } from '../../robustness/crash/java-programs.ts';
import { startBrokerUnderTest } from '../../harness/broker-under-test.ts';
import { flag } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { runConnect } from './run-connect.ts';

const suite = new Suite('kafka-connect', {
  lines: flag.integer('lines in the file', 20_000),
  'no-kills': flag.boolean('kills nothing'),
  'at-least-once': flag.boolean('runs without exactly.once.source.support'),
  brokers: flag.integer('brokers in the Moldau process', 3),
  broker: flag.text('starts another broker, with {port} and {data}', 'COMMAND'),
  bootstrap: flag.text('uses a running broker', 'HOST:PORT'),
  seed: flag.seed(),
});
const { flags } = suite;
const exactlyOnce = !flags['at-least-once'];

async function run() {
  const programs = await JavaPrograms.install('java-connect', import.meta.dirname);
  const broker = await startBrokerUnderTest({ ...flags, command: flags.broker });
  try {
    const { lines, seed } = flags;
    return await runConnect({ broker, programs, lines, kills: !flags['no-kills'], exactlyOnce, seed, print });
  } catch (error) {
    print(`end of the broker log: ${broker.process?.log.slice(-1500) ?? ''}`);
    throw error;
  } finally {
    await broker.stop();
  }
}

await suite.run(() => suite.test(`source ${exactlyOnce ? 'exactly once' : 'at least once'}`, run));
