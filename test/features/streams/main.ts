// `npm run suite -- streams`: compares @moldau/streams with Kafka Streams, and kills its instances
// while they run against Moldau and Apache Kafka. See README.md.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { ARRIVALS, CHANGE_HISTORIES, SqlCase } from '@moldau/streams/test-support';
import { startBrokerUnderTest } from '../../harness/broker-under-test.ts';
import { flag } from '../../harness/flags.ts';
import { KafkaProcess } from '../../harness/kafka-process.ts';
import { Suite } from '../../harness/suite.ts';
import { installKafka } from '../../compatibility/interop/java/tools.ts';
import { compareCases, recordCases } from './differential.ts';
import { runGuide } from './guide.ts';
import { runWithKills } from './kills.ts';

/** Each topology runs ten times, so the default gives 10,000 comparisons with SQL. */
const CASES_PER_SQL_TOPOLOGY = 20;

const suite = new Suite('streams', {
  only: flag.choices('the parts', ['differential', 'sql', 'snapshots', 'moldau', 'kafka', 'guide']),
  cases: flag.integer('generated cases', 20_000),
  kills: flag.integer('how often an instance is killed', 12, 0),
  seed: flag.seed(),
  record: flag.boolean('writes the cases that `npm test` replays, and runs nothing else'),
});
const { only, cases, kills, seed, record } = suite.flags;

const parts = {
  differential: () => compareCases(seed, cases, suite.scratchDirectory()),
  async sql() {
    for (let index = 0; index < cases / CASES_PER_SQL_TOPOLOGY; index++) {
      const generated = new SqlCase(seed + index);
      for (const arrival of ARRIVALS)
        for (const partitions of [1, 4]) {
          const subject = `seed ${seed + index}: ${generated.description}, ${arrival}, ${partitions}`;
          const expected = { results: generated.expected(), reported: 0 };
          assert.deepEqual(await generated.runInDriver(arrival, partitions), expected, subject);
        }
    }
  },
  async snapshots() {
    for (let index = 0; index < cases / CASES_PER_SQL_TOPOLOGY; index++)
      for (const history of CHANGE_HISTORIES) {
        const generated = new SqlCase(seed + index, 0, history);
        if (!generated.hasChangeEvents) break;
        const arrival = ARRIVALS[(seed + index) % ARRIVALS.length]!;
        const subject = `seed ${seed + index}: ${generated.description}, ${arrival}, ${history}`;
        const { results, reported } = await generated.runInDriver(arrival, 4);
        if (history === 'complete') assert.equal(reported, 0, subject);
        if (reported === 0) assert.deepEqual(results, generated.expected(), subject);
      }
  },
  guide: () => runGuide(suite.scratchDirectory()),
  async moldau() {
    const broker = await startBrokerUnderTest({ brokers: 3 });
    const options = { broker: broker.process, kills, seed, directory: suite.scratchDirectory() };
    await using _ = { [Symbol.asyncDispose]: () => broker.stop() };
    return await runWithKills(broker.bootstrap, options);
  },
  async kafka() {
    const directory = suite.scratchDirectory();
    const kafka = await KafkaProcess.start(await installKafka(), join(directory, 'kafka'));
    await using _ = { [Symbol.asyncDispose]: () => kafka.stop('SIGKILL') };
    return await runWithKills(kafka.bootstrap, { kills, seed, directory });
  },
};

await suite.run(async () => {
  if (record) await suite.test('record', () => recordCases(suite.scratchDirectory()));
  else for (const name of only) await suite.test(name, parts[name], { only: name });
});
