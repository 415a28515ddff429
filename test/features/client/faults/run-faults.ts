// Runs producers and a consumer group under continuous faults. See ../README.md.
//
//   writers ==> flaky proxies ==> brokers (killed and restarted) ==> flaky proxies ==> readers (leaving,
//   joining)
//
// The run fails if:
// - an acknowledged record is missing from the topic or was not consumed;
// - the records of a producer are reordered or duplicated within a partition;
// - the producers or the group hang;
// - memory use keeps growing.
import { inspect } from 'node:util';
import { connect } from '@moldau/client';
import { SeededRandom } from '@moldau/runtime/simulated';
import { poll } from '@moldau/runtime/test-support';
import { shuffled } from '../../../harness/shuffle.ts';
import { print, withViolations } from '../../../harness/suite.ts';
import { DEFAULT_TIMEOUT_MS } from '../../../harness/wait.ts';
import { FaultyCluster } from './faulty-cluster.ts';
import { Ledger } from './ledger.ts';
import { memoryInUse, memoryTrend, mib, type Sample } from './memory-trend.ts';
import { StallWatch } from './stall-watch.ts';
import { movePartitions, readBack, Readers, Writers } from './workload.ts';

export interface FaultOptions {
  readonly on: 'moldau' | 'kafka';
  /** Each round has every kind of fault once. */
  readonly rounds: number;
  readonly seed: number;
}

const FAULTS = ['kill brokers', 'move partitions', 'replace a member', 'disconnect a broker'] as const;
const PRODUCERS = 2;
const MEMBERS = 3;
/** Records per second, per producer. */
const RATE = 1000;
/** The ledger has room for this duration of each round, which takes about 20 seconds. */
const MAX_ROUND_SECONDS = 300;
/** After a stall of this length, each report includes the status of the members. */
const SUSPICIOUS_MS = 5000;
const PARTITIONS = 6;
const POLL_MS = 100;
const WAIT = { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: POLL_MS };
const SAMPLE_MS = 2000;
const REPORT_MS = 5000;

export async function runFaults({ on, rounds, seed }: FaultOptions): Promise<{ violations: string[] }> {
  await using cleanup = new AsyncDisposableStack();
  const cluster = cleanup.adopt(await FaultyCluster.start(on, seed), (started) => started.close());
  const begin = performance.now();
  const nowMs = (): number => performance.now() - begin;
  print(`${rounds} rounds of faults against ${cluster.kind} behind ${cluster.brokers.join(', ')}`);

  const topic = 'faults';
  const violations: string[] = [];
  const recentEvents: string[] = [];
  const recordEvent = (label: string): void => {
    recentEvents.push(`${(nowMs() / 1000).toFixed(1)} s ${label}`);
    if (recentEvents.length > 30) recentEvents.shift();
  };

  const ledger = new Ledger(PRODUCERS, RATE * rounds * MAX_ROUND_SECONDS);
  const kafka = connect({ brokers: cluster.brokers, clientId: 'faults' });
  await kafka.admin.topics.create({ topic, partitions: PARTITIONS });
  const writers = new Writers(kafka, ledger, {
    topic,
    partitions: PARTITIONS,
    rate: RATE,
    valueBytes: 100,
    deliveryTimeout: 120_000,
  });
  const readers = new Readers(kafka, ledger, { topic, group: 'faults', members: MEMBERS });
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
    setInterval(() => {
      // The backlog of an outage is no leak, and its size depends on the machine's speed.
      if (writers.inFlight < RATE) samples.push({ atMs: nowMs(), bytes: memoryInUse() });
    }, SAMPLE_MS),
    setInterval(report, REPORT_MS),
  ];
  for (const timer of timers) cleanup.use(timer);

  await injectFaults().catch(abort);
  cluster.disableFaults();
  recordEvent('faults stopped');
  await writers.stop();
  await waitForCatchUp();
  for (const timer of timers) clearInterval(timer);
  await readers.stop();
  checkResults(await readBack(kafka, topic, PARTITIONS, ledger).catch(abort));
  await kafka.close().catch(abort);
  return { violations };

  function abort(error: unknown): never {
    throw withViolations(error, [...violations, ...readers.violations]);
  }

  /** Injects seeded faults one at a time. */
  async function injectFaults(): Promise<void> {
    const random = new SeededRandom(seed);
    cluster.enableFaults();
    const drawRound = () => shuffled(FAULTS, (bound) => random.integer(bound));
    for (const fault of Array.from({ length: rounds }, drawRound).flat()) {
      await awaitAcknowledged((PRODUCERS * RATE * (1000 + random.integer(5000))) / 1000);
      if (fault === 'kill brokers') {
        const downMs = random.integer(3000);
        recordEvent(`brokers killed for ${downMs} ms`);
        await cluster.restart(downMs);
        recordEvent('brokers restarted');
      } else if (fault === 'move partitions') {
        recordEvent('moving partitions');
        const moved = await movePartitions(kafka, [topic, '__consumer_offsets']).catch((error: unknown) =>
          String(error),
        );
        recordEvent(`partitions moved: ${moved}`);
      } else if (fault === 'replace a member') {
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

  /** If the writers hang, it returns too, and their StallWatch reports that. */
  async function awaitAcknowledged(count: number): Promise<void> {
    const goal = ledger.acknowledged + count;
    await poll(() => ledger.acknowledged >= goal, { ...WAIT, progress: () => ledger.acknowledged });
  }

  async function waitForCatchUp(): Promise<void> {
    await poll(() => ledger.missing().length === 0, { ...WAIT, progress: () => ledger.seen });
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
      if (watch.longestMs > DEFAULT_TIMEOUT_MS)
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
