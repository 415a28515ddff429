// `npm run suite -- kafka-streams`: runs Kafka Streams applications with
// processing.guarantee=exactly_once_v2, once without faults and once while the broker is killed. Both runs
// must produce exactly the expected output. See README.md.
import { JavaPrograms } from '../../robustness/crash/java-programs.ts';
import { startBrokerUnderTest } from '../../harness/broker-under-test.ts';
import { JavaTools } from '../interop/java/tools.ts';
import { flag } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { type StreamsCase, windowedJoin, wordCount } from './cases.ts';
import { runStreams } from './run-streams.ts';

const PARTITIONS = 4;

const suite = new Suite('kafka-streams', {
  records: flag.integer('input records', 60_000),
  kills: flag.integer('how often the broker is killed', 5, 0),
  only: flag.choices('the applications', ['word-count', 'join']),
  brokers: flag.integer('brokers in the Moldau process', 3),
  on: flag.choice('cluster starts three processes on PostgreSQL and S3', ['embedded', 'cluster']),
  broker: flag.text('starts another broker, with {port} and {data}', 'COMMAND'),
  bootstrap: flag.text('uses a running broker, which is not killed', 'HOST:PORT'),
  seed: flag.seed(),
  protocol: flag.choice('the group protocol', ['classic', 'streams']),
  pause: flag.boolean('with --protocol streams: pauses the second instance'),
});
const { records, kills, protocol, seed, bootstrap } = suite.flags;
// Round to whole seconds. Both runs use the same record timestamps.
const now = Math.floor(Date.now() / 1000) * 1000;
const cases = [
  wordCount(records, PARTITIONS, seed, now),
  windowedJoin(Math.floor(records / 2), PARTITIONS, seed, now),
].filter(({ program }) => suite.flags.only.some((name) => name === program));

async function run(streamsCase: StreamsCase, programs: JavaPrograms, faults: boolean) {
  const broker = await startBrokerUnderTest({ ...suite.flags, command: suite.flags.broker });
  const tools = protocol === 'streams' && !faults ? await JavaTools.install(broker.bootstrap) : undefined;
  try {
    return await runStreams({
      case: streamsCase,
      partitions: PARTITIONS,
      broker,
      programs,
      kills: faults ? kills : 0,
      killProgram: faults,
      withSecondInstance: faults && protocol === 'streams',
      pausesSecondInstance: suite.flags.pause,
      protocol,
      tools,
      seed,
      print,
    });
  } catch (error) {
    print(`end of the broker log: ${broker.process?.log.slice(-1500) ?? ''}`);
    throw error;
  } finally {
    await tools?.close();
    await broker.stop();
  }
}

await suite.run(async () => {
  const programs = await JavaPrograms.install('java-streams', import.meta.dirname);
  for (const streamsCase of cases)
    for (const faults of bootstrap === undefined && kills > 0 ? [false, true] : [false]) {
      const name = `${streamsCase.program} with the ${protocol} protocol, ${faults ? 'with' : 'without'} faults`;
      await suite.test(name, () => run(streamsCase, programs, faults), { only: streamsCase.program });
    }
});
