// Compares the CPU time that Moldau and MirrorMaker 2 need to copy a backlog from Apache Kafka.
//
//   stop the mirror's process -> produce the backlog -> continue it -> wait until the target has all records
//
// Both mirrors run throughout, so they stay warm. Each has its own topics, which get the same batches.
//
// Invariants:
// - Only one mirror has work at a time.
// - The CPU time of the JIT compilers is not counted against a JVM. V8's is counted against Moldau.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type Kafka } from '@moldau/client';
import { forEachConcurrent } from '@moldau/primitives';
import { buildBatch } from '@moldau/protocol/records';
import { eventually, waitUntil } from '@moldau/runtime/test-support';
import { JavaPrograms } from '../../test/robustness/crash/java-programs.ts';
import { root } from '../../test/harness/install-cache.ts';
import {
  compilerThreads,
  cpuSeconds,
  pin,
  pinThreads,
  startThreadMeter,
} from '../../test/harness/process-tree.ts';
import { checkErrors, produceBatch } from '../../test/harness/requests.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { startChild } from '../child.ts';
import { JVM_OPTIONS } from '../load/java.ts';
import { jsonEvents } from '../load/json-events.ts';
import { warmPages } from '../page-warming.ts';
import { type Cells, log, number, table } from '../report.ts';
import { createTopics, range } from '../scale/populate.ts';
import { findKafka, kafka } from '../systems/kafka.ts';
import { LOAD_CORE, type Server, SERVER_CORE } from '../systems/system.ts';
import { untilSteady } from '../targets/steady-state.ts';
import { createMirror, startTarget, WAIT } from './sites.ts';

const PARTITIONS = range(12);
/** The uncompressed batches fit the Java producer's default `batch.size`. A backlog has `bytes`. */
const LOADS = [
  { title: '100 B', recordBytes: 100, recordsPerBatch: 148, codec: 'none', bytes: 100e6 },
  { title: '1 KB, zstd', recordBytes: 1024, recordsPerBatch: 120, codec: 'zstd', bytes: 250e6 },
  { title: '10 KB', recordBytes: 10_240, recordsPerBatch: 1, codec: 'none', bytes: 200e6 },
] as const;
/** More than fit into a batch of MirrorMaker, whose compression would otherwise find repetitions. */
const DISTINCT_BATCHES = 32;
const ROUNDS = 3;
/** The first load finds the JVMs cold. */
const WARM_UP_SECONDS = { first: 40, later: 12 };
/** CPU time is counted for this long after the last record, to include deferred work. */
const SETTLE_MS = 300;
const TARGET_RATIO = 2;
const BOTH_CORES = `${SERVER_CORE},${LOAD_CORE}`;
/** The JVM starts on both cores to save time, but must be sized for one. */
const MIRROR_MAKER_JVM = ['-Xms2g', '-XX:ActiveProcessorCount=1', ...JVM_OPTIONS];

type Load = (typeof LOADS)[number];

interface Mirror {
  readonly name: string;
  /** The process that reads the source. */
  readonly pid: number;
  /** The target's processes, if the mirror is not part of the broker. */
  readonly brokerPids: readonly number[];
  readonly target: Kafka;
}

/** One copy of a backlog. The times are in seconds. */
interface Sample {
  readonly gigabytes: number;
  readonly elapsed: number;
  readonly mirrorCpu: number;
  readonly brokerCpu: number;
  readonly compilerCpu: number;
}

/** Returns the blocks of the report. */
export async function measureThroughput(directory: string, scale: number): Promise<string[]> {
  const programs = await JavaPrograms.install(
    'java-migration',
    join(root, 'test/features/mirror/mirror-maker'),
  );
  const system = kafka(await findKafka(root, join(directory, 'install')));
  await using cleanup = new AsyncDisposableStack();
  const startKafka = async (name: string): Promise<Server> => {
    const server = await system.start(join(directory, name));
    cleanup.defer(() => server.stop(0));
    return server;
  };
  const source = await startKafka('source');
  pin(source.pids(), LOAD_CORE);
  const producer = cleanup.use(await WireClient.open(source.port));
  const topics = LOADS.flatMap((load) => ['moldau', 'mm2'].map((name) => topicName(name, load)));
  await createTopics(producer, topics, PARTITIONS.length);
  const kafkaTarget = await startKafka('kafka');
  const properties = join(directory, 'mm2.properties');
  writeFileSync(properties, mirrorMakerConfig(source.address, kafkaTarget.address));
  const main = 'org.apache.kafka.connect.mirror.MirrorMaker';
  const command = programs.command(main, [properties], 'warn', '2g', MIRROR_MAKER_JVM);
  const mirrorMaker = startChild(['taskset', '-c', BOTH_CORES, ...command]);
  cleanup.defer(() => mirrorMaker.stop(0));
  const moldauTarget = await startTarget(cleanup, join(directory, 'moldau'));
  await createMirror(moldauTarget, source.address, 'moldau-.*');
  const open = ({ address }: Server): Kafka => cleanup.use(connect({ brokers: [address] }));
  const ours = {
    name: 'moldau',
    pid: moldauTarget.pids().at(-1)!,
    brokerPids: [],
    target: open(moldauTarget),
  };
  const theirs = {
    name: 'mm2',
    pid: mirrorMaker.pid,
    brokerPids: kafkaTarget.pids(),
    target: open(kafkaTarget),
  };
  for (const load of LOADS)
    await eventually(() => countRecords(theirs, load), { ...WAIT, intervalMs: 500 }).catch(
      (cause: unknown) => {
        throw new Error(`MirrorMaker has not created its topics.\n${mirrorMaker.tail()}`, { cause });
      },
    );
  pin([mirrorMaker.pid], SERVER_CORE);

  const rows: Cells[] = [];
  for (const load of LOADS) {
    const backlog = { load, batches: buildBatches(load), bytes: load.bytes * scale, producer, directory };
    const warmUpSeconds = load === LOADS[0] ? WARM_UP_SECONDS.first : WARM_UP_SECONDS.later;
    for (const mirror of [ours, theirs]) await warmUp(mirror, backlog, warmUpSeconds * scale);
    const samples = new Map<Mirror, Sample[]>([ours, theirs].map((mirror) => [mirror, []]));
    for (let round = 0; round < ROUNDS; round++)
      for (const mirror of round % 2 === 0 ? [theirs, ours] : [ours, theirs])
        samples.get(mirror)!.push(await copyBacklog(mirror, backlog));
    rows.push(summarize(load, samples.get(ours)!, samples.get(theirs)!));
  }
  return [
    `CPU seconds per GB of uncompressed values, over ${ROUNDS} rounds. Moldau mirrors, stores and syncs. MM2 is\n` +
      'MirrorMaker 2, and its target is Kafka without fsync. A ratio is followed by its range in the rounds.',
    table(
      [
        'Records',
        'Moldau',
        'MM2 alone',
        'MM2 and its broker',
        'Times better than MM2 alone',
        'Times better than both',
        'Moldau (MB/s)',
        'MM2 (MB/s)',
        'JIT, not counted (% of a core)',
        `${TARGET_RATIO} times MM2 alone`,
        `${TARGET_RATIO} times both`,
      ],
      rows,
    ),
  ];
}

const topicName = (mirror: string, { codec, recordBytes }: Load): string =>
  `${mirror}-${codec}-${recordBytes}`;

/** Has one flow for each codec, because MirrorMaker's producer compresses all of its topics alike. */
function mirrorMakerConfig(source: string, target: string): string {
  const codecs = [...new Set(LOADS.map(({ codec }) => codec))];
  const internalTopics = ['checkpoints.topic', 'heartbeats.topic', 'offset-syncs.topic'];
  const stores = ['config.storage', 'offset.storage', 'status.storage'];
  return [
    `clusters = ${codecs.map((codec) => `from-${codec}, to-${codec}`).join(', ')}`,
    'replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    'emit.heartbeats.enabled = false',
    'sync.topic.acls.enabled = false',
    'replication.factor = 1',
    ...[...internalTopics, ...stores].map((prefix) => `${prefix}.replication.factor = 1`),
    ...codecs.flatMap((codec) => [
      `from-${codec}.bootstrap.servers = ${source}`,
      `to-${codec}.bootstrap.servers = ${target}`,
      `from-${codec}->to-${codec}.enabled = true`,
      `from-${codec}->to-${codec}.topics = mm2-${codec}-.*`,
      `to-${codec}.producer.compression.type = ${codec}`,
      // The usual tuning for throughput. With the defaults, MirrorMaker needs more CPU time.
      `from-${codec}->to-${codec}.offset.lag.max = 10000`,
      `from-${codec}.consumer.receive.buffer.bytes = -1`,
      `to-${codec}.producer.send.buffer.bytes = -1`,
      `to-${codec}.producer.batch.size = 262144`,
      `to-${codec}.producer.linger.ms = 20`,
    ]),
  ].join('\n');
}

function buildBatches({ recordBytes, recordsPerBatch, codec }: Load): Uint8Array[] {
  const events = jsonEvents(DISTINCT_BATCHES * recordsPerBatch, Math.max(recordBytes, 1024));
  const records = events.map((event) => ({ timestamp: Date.now(), value: Buffer.alloc(recordBytes, event) }));
  return range(DISTINCT_BATCHES).map((index) =>
    buildBatch({ codec, records: records.slice(index * recordsPerBatch, (index + 1) * recordsPerBatch) }),
  );
}

interface Backlog {
  readonly load: Load;
  readonly batches: readonly Uint8Array[];
  readonly bytes: number;
  readonly producer: WireClient;
  readonly directory: string;
}

/** The JIT compilers may use both cores from now on. */
async function warmUp(mirror: Mirror, backlog: Backlog, limitSeconds: number): Promise<void> {
  const pids = [mirror.pid, ...mirror.brokerPids];
  pinThreads(compilerThreads(pids), BOTH_CORES);
  await untilSteady(limitSeconds, async () => {
    const startMs = performance.now();
    const { gigabytes, elapsed, compilerCpu } = await copyBacklog(mirror, backlog);
    return {
      recordsPerSecond: (gigabytes * 1e9) / backlog.load.recordBytes / elapsed,
      compilerCore: (100 * compilerCpu) / elapsed,
      seconds: (performance.now() - startMs) / 1000,
    };
  });
}

async function copyBacklog(mirror: Mirror, backlog: Backlog): Promise<Sample> {
  const { load, batches, bytes, producer, directory } = backlog;
  const recordsPerRequest = load.recordsPerBatch * PARTITIONS.length;
  const requests = Math.ceil(bytes / load.recordBytes / recordsPerRequest);
  const expected = (await countRecords(mirror, load)) + requests * recordsPerRequest;
  const topic = topicName(mirror.name, load);
  process.kill(mirror.pid, 'SIGSTOP');
  await forEachConcurrent(range(requests), 5, async (index) =>
    checkErrors('Produce', await produceBatch(producer, topic, PARTITIONS, batches[index % batches.length]!)),
  );
  const withWarmPages = warmPages(directory, requests * PARTITIONS.length * batches[0]!.length);
  const [mirrorMeter, brokerMeter] = [startCpuMeter([mirror.pid]), startCpuMeter(mirror.brokerPids)];
  const elapsed = await withWarmPages(async () => {
    const startMs = performance.now();
    process.kill(mirror.pid, 'SIGCONT');
    await waitUntil(async () => (await countRecords(mirror, load)) >= expected, WAIT);
    const endMs = performance.now();
    await sleep(SETTLE_MS);
    return (endMs - startMs) / 1000;
  });
  const [own, broker] = [mirrorMeter(), brokerMeter()];
  const gigabytes = (requests * recordsPerRequest * load.recordBytes) / 1e9;
  const costs = [own.work, broker.work].map((seconds) => number(seconds / gigabytes, 2)).join(' + ');
  const compilerCpu = own.compilers + broker.compilers;
  log(`${topic}: ${costs} CPU s/GB in ${number(elapsed, 1)} s, JIT ${number(compilerCpu, 2)} s`);
  return { gigabytes, elapsed, mirrorCpu: own.work, brokerCpu: broker.work, compilerCpu };
}

function startCpuMeter(pids: readonly number[]): () => { readonly work: number; readonly compilers: number } {
  const [before, compilerMeter] = [cpuSeconds(pids), startThreadMeter(compilerThreads(pids))];
  return () => {
    const compilers = compilerMeter();
    return { work: cpuSeconds(pids) - before - compilers, compilers };
  };
}

async function countRecords({ name, target }: Mirror, load: Load): Promise<number> {
  const topic = topicName(name, load);
  const ends = await target.admin.offsets.list(
    PARTITIONS.map((partition) => ({ topic, partition, at: 'latest' as const })),
  );
  let count = 0;
  for (const { value, error } of ends) {
    if (error !== undefined) throw error;
    count += value.offset;
  }
  return count;
}

/** Uses sums instead of medians, because a checkpoint or a garbage collection falls into only some rounds. */
function summarize({ title }: Load, ours: readonly Sample[], theirs: readonly Sample[]): Cells {
  type Read = (sample: Sample) => number;
  const sum = (samples: readonly Sample[], read: Read): number =>
    samples.reduce((all, s) => all + read(s), 0);
  const alone: Read = ({ mirrorCpu }) => mirrorCpu;
  const both: Read = ({ mirrorCpu, brokerCpu }) => mirrorCpu + brokerCpu;
  const elapsed: Read = (sample) => sample.elapsed;
  const gigabytes = sum(ours, (sample) => sample.gigabytes);
  const ratio = (read: Read): number => sum(theirs, read) / sum(ours, both);
  const describeRatio = (read: Read): string => {
    const rounds = theirs.map((sample, round) => read(sample) / both(ours[round]!));
    return `${number(ratio(read), 1)} (${number(Math.min(...rounds), 1)} to ${number(Math.max(...rounds), 1)})`;
  };
  return [
    title,
    ...[sum(ours, both), sum(theirs, alone), sum(theirs, both)].map((cpu) => number(cpu / gigabytes, 2)),
    ...[alone, both].map(describeRatio),
    ...[ours, theirs].map((samples) => number((1000 * gigabytes) / sum(samples, elapsed), 0)),
    number((100 * sum(theirs, ({ compilerCpu }) => compilerCpu)) / sum(theirs, elapsed), 0),
    ...[alone, both].map((read) => (ratio(read) >= TARGET_RATIO ? 'met' : '**missed**')),
  ];
}
