// `npm run suite -- client-faults [--seconds 600] [--seed N] [--kafka]` runs producers and a consumer group
// under continuous faults. See ../README.md.
//
//   writers ==> flaky proxies ==> brokers (killed and restarted) ==> flaky proxies ==> readers (leaving,
//   joining)
//
// The run fails if:
// - an acknowledged record is missing from the topic or was not consumed;
// - the records of a producer are reordered or duplicated within a partition;
// - progress stalls for too long;
// - memory use keeps growing.
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { connect } from '@moldau/client';
import { SeededRandom } from '@moldau/runtime/simulated';
import { poll } from '@moldau/runtime/test-support';
import { flag } from '../../../harness/flags.ts';
import { print, Suite } from '../../../harness/suite.ts';
import { FaultyCluster } from './faulty-cluster.ts';
import { Ledger } from './ledger.ts';
import { memoryInUse, memoryTrend, mib, type Sample } from './memory-trend.ts';
import { StallWatch } from './stall-watch.ts';
import { movePartitions, readBack, Readers, Writers } from './workload.ts';

const suite = new Suite('client-faults', {
  seconds: flag.number('the duration of the faults', 600),
  seed: flag.seed(),
  kafka: flag.boolean('runs against Apache Kafka'),
  rate: flag.number('records per second', 1000),
  producers: flag.integer('the number of producers', 2),
  members: flag.integer('the number of group members', 3),
  quiet: flag.boolean('injects no faults'),
});
const { seconds, seed, rate, producers, members } = suite.flags;

/** The longest allowed stall, regardless of the injected faults. */
const STALL_LIMIT_MS = 30_000;
/** After a stall of this length, each report includes the status of the members. */
const SUSPICIOUS_MS = 5000;
/** The time that the group has to consume everything after the faults stop. */
const CATCH_UP_MS = 60_000;
const PARTITIONS = 6;
const POLL_MS = 100;
const SAMPLE_MS = 2000;
const REPORT_MS = 5000;

async function run(): Promise<{ violations: string[] }> {
  const cluster = await FaultyCluster.start(suite.flags.kafka ? 'kafka' : 'moldau', seed);
  suite.cleanup.defer(() => cluster.close());
  const begin = performance.now();
  const nowMs = (): number => performance.now() - begin;
  print(`${seconds} s against ${cluster.kind} behind ${cluster.brokers.join(', ')}`);

  const topic = 'faults';
  const violations: string[] = [];
  const recentEvents: string[] = [];
  const recordEvent = (label: string): void => {
    recentEvents.push(`${(nowMs() / 1000).toFixed(1)} s ${label}`);
    if (recentEvents.length > 30) recentEvents.shift();
  };

  const ledger = new Ledger(producers, Math.ceil(rate * seconds * 1.2));
  const kafka = connect({ brokers: cluster.brokers, clientId: 'faults' });
  await kafka.admin.topics.create({ topic, partitions: PARTITIONS });
  const writers = new Writers(kafka, ledger, {
    topic,
    partitions: PARTITIONS,
    rate,
    valueBytes: 100,
    deliveryTimeout: 120_000,
  });
  const readers = new Readers(kafka, ledger, { topic, group: 'faults', members });
  writers.start();
  readers.start();

  const writing = new StallWatch();
  const reading = new StallWatch();
  const samples: Sample[] = [];
  const timers = [
    setInterval(() => {
      writing.sample(nowMs(), ledger.acknowledged, writers.inFlight > 0);
      reading.sample(nowMs(), ledger.seen, ledger.seen < ledger.acknowledged);
    }, POLL_MS),
    setInterval(() => samples.push({ atMs: nowMs(), bytes: memoryInUse() }), SAMPLE_MS),
    setInterval(report, REPORT_MS),
  ];

  if (suite.flags.quiet) await sleep(seconds * 1000);
  else await injectFaults();
  cluster.disableFaults();
  recordEvent('faults stopped');
  await writers.stop();
  await waitForCatchUp();
  for (const timer of timers) clearInterval(timer);
  await readers.stop();
  checkResults(await readBack(kafka, topic, PARTITIONS, ledger));
  await kafka.close();
  return { violations };

  /** Injects seeded faults one at a time until the run ends. */
  async function injectFaults(): Promise<void> {
    const random = new SeededRandom(seed);
    cluster.enableFaults();
    while (nowMs() < seconds * 1000) {
      await sleep(1000 + random.integer(5000));
      const drawn = random.integer(10);
      if (drawn < 3) {
        const downMs = random.integer(3000);
        recordEvent(`brokers killed for ${downMs} ms`);
        await cluster.restart(downMs);
        recordEvent('brokers restarted');
      } else if (drawn < 6) {
        recordEvent('moving partitions');
        const moved = await movePartitions(kafka, [topic, '__consumer_offsets']).catch((error: unknown) =>
          String(error),
        );
        recordEvent(`partitions moved: ${moved}`);
      } else if (drawn < 8) {
        recordEvent('replacing a member');
        await readers.replaceOne();
        recordEvent('member replaced');
      } else {
        const broker = random.integer(cluster.brokerCount);
        recordEvent(`disconnecting broker ${broker}`);
        cluster.disconnectBroker(broker);
      }
    }
  }

  async function waitForCatchUp(): Promise<void> {
    await poll(() => ledger.missing().length === 0, { timeoutMs: CATCH_UP_MS, intervalMs: POLL_MS });
    const missing = ledger.missing();
    if (missing.length > 0)
      violations.push(
        `${missing.length} acknowledged records were not consumed, including ` +
          `${JSON.stringify(missing.slice(0, 5))}; members: ${JSON.stringify(readers.status())}`,
      );
  }

  function report(): void {
    print(
      `${(nowMs() / 1000).toFixed(0)} s: ${ledger.acknowledged} acknowledged, ${writers.inFlight} waiting, ${ledger.seen} seen, ` +
        `${ledger.repeated} again; longest stall ${writing.longestMs.toFixed(0)} ms writing, ${reading.longestMs.toFixed(0)} ms reading; ` +
        mib(samples.at(-1)?.bytes ?? 0),
    );
    if (reading.stalledMs < SUSPICIOUS_MS && writing.stalledMs < SUSPICIOUS_MS) return;
    for (const status of readers.status()) print(`    member: ${JSON.stringify(status)}`);
    print(`    client: ${JSON.stringify(kafka.status)}`);
  }

  function checkResults(readBackResult: Awaited<ReturnType<typeof readBack>>): void {
    violations.push(...readBackResult.violations, ...readers.violations);
    for (const [label, watch] of [
      ['written', writing],
      ['read', reading],
    ] as const)
      if (watch.longestMs > STALL_LIMIT_MS)
        violations.push(
          `nothing was ${label} for ${(watch.longestMs / 1000).toFixed(1)} s, until ${(watch.endedAtMs / 1000).toFixed(1)} s`,
        );
    const trend = memoryTrend(samples);
    if (trend !== undefined && !trend.flat)
      violations.push(`memory has grown from ${mib(trend.earlyBytes)} to ${mib(trend.lateBytes)}`);
    report();
    const counts = (map: Iterable<readonly [string, number]>): string =>
      [...map].map(([name, count]) => `${count} ${name}`).join(', ') || 'none';
    print(
      `sent ${writers.sent}, in the topic ${readBackResult.records}; sends that failed: ${counts(writers.failed)}`,
    );
    for (const error of writers.firstFailures) print(`  ${inspect(error, { depth: 4 })}`);
    print(
      `loops that failed: ${counts(readers.failed)}; kills ${cluster.kills}; connections: ${counts(Object.entries(cluster.faultCounts))}`,
    );
    if (trend !== undefined) print(`memory: ${mib(trend.earlyBytes)}, later ${mib(trend.lateBytes)}`);
    if (violations.length > 0) print(`recent events:\n  ${recentEvents.join('\n  ')}`);
  }
}

await suite.run(() => suite.test('no record is lost, reordered or delayed', run));
