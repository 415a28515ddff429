// Verifies that acknowledged data survives the crashes of real processes. The cases are:
//
// - kill: a broker under load, killed repeatedly with SIGKILL.
// - exactly-once: two transactional copiers on third-party clients while the broker is killed. Needs Java and
//   Python.
// - readers: Java KIP-848 consumers and share consumers while the broker is killed and members are killed and
//   paused.
// - streams: Kafka Streams. See test/compatibility/kafka-streams/README.md.
// - connect: Kafka Connect. See test/compatibility/kafka-connect/README.md.
import { runConnect } from '../../compatibility/kafka-connect/run-connect.ts';
import { runStreams } from '../../compatibility/kafka-streams/run-streams.ts';
import { BUCKET_FLAG, usesBucket } from '../../harness/broker-under-test.ts';
import { flag } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { parseCopierKinds, runExactlyOnceCopy } from './exactly-once-copy.ts';
import { GROUP_KINDS, runGroupReaders } from './group-readers.ts';
import { runKillRounds } from './kill-rounds.ts';

const suite = new Suite('crash', {
  only: flag.choices('the cases', ['kill', 'exactly-once', 'readers', 'streams', 'connect']),
  seed: flag.seed(),
  kills: flag.integer('the number of kills in the case kill', 20),
  'copy-kills': flag.integer('the number of kills in the other cases', 5, 0),
  records: flag.integer('the number of records to copy or read', 60_000),
  copiers: flag.text('the clients of the copiers (default: java,librdkafka)', 'NAMES'),
  application: flag.choices('the applications of the case streams', ['word-count', 'join']),
  protocol: flag.choices('the group protocols of the case streams', ['classic', 'streams']),
  brokers: flag.integer('the number of brokers', 3),
  on: flag.choice('cluster runs three processes on PostgreSQL and S3, and kills them in rotation', [
    'embedded',
    'cluster',
  ]),
  ...BUCKET_FLAG,
  broker: flag.text('starts a broker other than Moldau; may contain {port} and {data}', 'COMMAND'),
  bootstrap: flag.text('uses a running broker, and kills nothing', 'HOST:PORT'),
});
const bucket = usesBucket(suite);
const { only, seed, kills, records, copiers = 'java,librdkafka', on, bootstrap, brokers } = suite.flags;
const broker = { on, bucket, bootstrap, brokers, command: suite.flags.broker };
if (only.includes('kill') && (on === 'cluster' || (bootstrap ?? broker.command) !== undefined))
  suite.rejectFlags('The case kill runs only on a local Moldau. Select other cases with --only.');
const options = { records, kills: suite.flags['copy-kills'], seed, broker, print };

async function runKills() {
  const { acknowledged, read, restartMs, violations } = await runKillRounds(kills, seed, print);
  const slowest = Math.max(...restartMs).toFixed(0);
  return {
    summary: `${acknowledged} records acknowledged, ${read} read back; slowest start ${slowest} ms`,
    violations,
  };
}

const runCopy = () => runExactlyOnceCopy({ ...options, copiers: parseCopierKinds(copiers) });

await suite.run(async () => {
  if (only.includes('kill')) await suite.test(`${kills} kills`, runKills, { only: 'kill' });
  if (only.includes('exactly-once')) await suite.test('exactly-once copy', runCopy, { only: 'exactly-once' });
  for (const kind of only.includes('readers') ? GROUP_KINDS : [])
    await suite.test(`Java's ${kind} group`, () => runGroupReaders(kind, options), { only: 'readers' });
  for (const application of only.includes('streams') ? suite.flags.application : [])
    for (const protocol of suite.flags.protocol)
      await suite.test(
        `Kafka Streams: ${application} with the ${protocol} protocol`,
        () => runStreams({ ...options, application, protocol }),
        { only: 'streams', application, protocol },
      );
  if (only.includes('connect'))
    await suite.test('Kafka Connect', () => runConnect(options), { only: 'connect' });
});
