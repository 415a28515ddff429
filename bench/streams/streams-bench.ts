// `npm run bench -- streams`: compares @moldau/streams with Kafka Streams and Quix Streams.
//
//   start --> warm-up --> measurement --> SIGTERM --> check of the outputs against the committed offset
//
// Invariants:
// - Each application runs on one core. The broker runs on another core.
// - A measurement covers whole windows, so it includes the work of closing them.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { connect, type Kafka, seconds } from '@moldau/client';
import { poll } from '@moldau/runtime/test-support';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import {
  compilerThreads,
  cpuSeconds,
  memory,
  pinThreads,
  startThreadMeter,
} from '../../test/harness/process-tree.ts';
import { machine } from '../machine.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { log, number, page, table, writeReport } from '../report.ts';
import { moldau } from '../systems/moldau.ts';
import { SERVER_CORE } from '../systems/system.ts';
import { Applications } from './applications.ts';
import { measureBacklogs, measureLatency, measureMembers, measureSparseTopics } from './costs.ts';
import { fill } from './fill.ts';
import {
  expectedOutputs,
  type Job,
  jsonTopic,
  type SystemName,
  TEN_MILLION,
  toClick,
  toUser,
  WINDOW_MS,
  WORKLOADS,
} from './workloads.ts';

const TITLES = { moldau: 'Moldau', kafka: 'Kafka Streams', quix: 'Quix Streams' } as const;

const FLAGS = {
  only: flag.choices('the workloads', [...WORKLOADS, 'latency', 'sparse', 'backlog', 'members']),
  keys: flag.choices('the numbers of distinct keys', ['1000', '100000', '1000000']),
  systems: flag.choices('the systems', ['moldau', 'kafka', 'quix']),
  seconds: flag.integer('the minimum CPU time of each measurement', 6),
  windows: flag.integer('the length of the input, in windows of 100,000 clicks', 20, 3),
  'daily-clicks': flag.integer('the clicks of one day in a backlog', 100_000, 10_000),
  'sparse-seconds': flag.integer('the duration of the traffic of each sparse topic', 120),
  profile: flag.text('write CPU profiles of @moldau/streams to this directory', 'DIR'),
  'small-heap': flag.boolean('run @moldau/streams with an old generation of 160 MB'),
  out: OUT_FLAG,
};
/** In windows. Python has no compiler to wait for. */
const WARM_UP = { moldau: 2, kafka: 2, quix: 0 };
/** For the first case of each workload in the JVM. */
const JVM_WARM_UP = 8;
/** The last window reads keys back from the store. */
const TEN_MILLION_WINDOWS = TEN_MILLION / WINDOW_MS + 1;
const MAX_GAP_MS = 50_000;
const GRACE_MS = 1000;
/** At this position in a window, the previous window has closed. */
const MARK = 2 * GRACE_MS;
/** Marks the end of an output topic. */
const END_KEY = 'end';
const RUN_TIMEOUT_MS = 2_400_000;

interface Result {
  readonly job: Job;
  readonly system: SystemName;
  readonly records: number;
  readonly wallSeconds: number;
  /** Without `compilerSeconds`. */
  readonly cpuSeconds: number;
  /** The CPU time of the JVM's compiler threads. */
  readonly compilerSeconds: number;
  readonly peakBytes: number;
}

/** The measurement starts at the click `first`. It ends at `last`, or after `seconds` of CPU time. */
interface Range {
  readonly first: number;
  readonly last: number;
  readonly seconds: number;
}

/** Returns the path of the report. */
export async function streamsBench(args: readonly string[], dataDir: string): Promise<string> {
  const options = readOptions('npm run bench -- streams [FLAG...]', FLAGS, args);
  const cases = WORKLOADS.filter((workload) => options.only.includes(workload)).flatMap((workload) =>
    (workload === 'ten-million' ? [TEN_MILLION] : options.keys.map(Number)).map((keys) => ({
      workload,
      keys,
    })),
  );
  // The timestamps of the input are older than the default retention.
  const server = await moldau(root).start(join(dataDir, 'broker'), () => ['log.retention.ms=-1']);
  const kafka = connect({ brokers: [server.address] });
  const applications = new Applications(dataDir, options.profile, options['small-heap']);
  const results: Result[] = [];
  for (const [keys, workloads] of Map.groupBy(cases, (each) => each.keys)) {
    const clicks = `clicks-${keys}`;
    const users = `users-${keys}`;
    const last = (keys === TEN_MILLION ? TEN_MILLION_WINDOWS : options.windows) * WINDOW_MS + MARK;
    await fill(kafka, clicks, last + 1, (id) => toClick(keys, id));
    if (workloads.some(({ workload }) => workload === 'join' || workload === 'repartition'))
      await fill(kafka, users, keys, toUser);
    for (const { workload } of workloads)
      for (const system of systemsOf(workload, options.systems)) {
        const id = `${system}-${workload}-${keys}`;
        const times = { size: WINDOW_MS, gap: Math.min(2 * keys, MAX_GAP_MS), grace: GRACE_MS, mark: MARK };
        const stateDirectory = join(dataDir, id);
        const job = { workload, keys, broker: server.address, id, stateDirectory, clicks, users, ...times };
        await kafka.admin.topics.create({ topic: id, partitions: 1 });
        const isCompiled = results.some((each) => each.system === system && each.job.workload === workload);
        const warmUp = system === 'kafka' && !isCompiled ? JVM_WARM_UP : WARM_UP[system];
        const range =
          workload === 'ten-million'
            ? { first: MARK, last, seconds: Infinity }
            : {
                first: Math.min(warmUp, options.windows - 1) * WINDOW_MS + MARK,
                last,
                seconds: options.seconds,
              };
        const result = await measure(applications, system, job, range);
        log(toRow(result).join(', '));
        await checkOutputs(kafka, result);
        results.push(result);
        rmSync(stateDirectory, { recursive: true });
        await kafka.admin.topics.delete(id, { purge: true });
      }
  }
  await applications.close();
  const setup = { kafka, broker: server.address, dataDir, applications };
  const sections: string[] = [];
  if (options.only.includes('latency')) sections.push(await measureLatency(setup));
  if (options.only.includes('sparse'))
    sections.push(await measureSparseTopics(setup, seconds(options['sparse-seconds'])));
  if (options.only.includes('backlog')) sections.push(await measureBacklogs(setup, options['daily-clicks']));
  if (options.only.includes('members')) sections.push(await measureMembers());
  await kafka.close();
  await server.stop();
  const run = { name: 'streams', args, machine: machine(dataDir) };
  return writeReport(options.out, run, { title: 'Stream processing', body: render(results, sections) });
}

function systemsOf(workload: Job['workload'], selected: readonly SystemName[]): readonly SystemName[] {
  if (workload === 'ten-million') return ['moldau'];
  return workload === 'repartition' ? selected.filter((system) => system !== 'quix') : selected;
}

async function measure(
  applications: Applications,
  system: SystemName,
  job: Job,
  range: Range,
): Promise<Result> {
  let read: ((id: number) => Result) | undefined;
  let result: Result | undefined;
  const application = await applications.start(system, job, (line) => {
    const id = Number(line);
    const pids = [child.pid];
    // The compiler would otherwise take half of the application's core during the warm-up.
    if (id === MARK) pinThreads(compilerThreads(pids), SERVER_CORE);
    const reading = read?.(id);
    if (reading !== undefined && (id === range.last || reading.cpuSeconds >= range.seconds))
      result ??= reading;
    if (id !== range.first) return;
    const startMs = performance.now();
    const startSeconds = cpuSeconds(pids);
    const readCompiler = startThreadMeter(compilerThreads(pids));
    read = (end) => ({
      job,
      system,
      records: end - id,
      wallSeconds: (performance.now() - startMs) / 1000,
      cpuSeconds: cpuSeconds(pids) - startSeconds - readCompiler(),
      compilerSeconds: readCompiler(),
      peakBytes: memory(pids).peak,
    });
  });
  const { child } = application;
  let hasExited = false;
  void child.exited.then(() => (hasExited = true));
  await poll(() => hasExited || result !== undefined, { timeoutMs: RUN_TIMEOUT_MS, intervalMs: 50 });
  await application.stop();
  if (result === undefined)
    throw new Error(`${job.id} did not finish. The end of its output:\n${child.tail()}`);
  return result;
}

/** Compares the committed outputs with a batch computation of the committed input, in any order. */
async function checkOutputs(kafka: Kafka, { job, system, records }: Result): Promise<void> {
  const expected = { outputs: 0, checksum: 0 };
  const actual = { outputs: 0, checksum: 0 };
  const add = (digest: typeof actual, fields: readonly unknown[]): void => {
    digest.outputs++;
    digest.checksum = (digest.checksum + crc32(fields.join())) >>> 0;
  };
  await readToEnd(kafka, job.id, 0, (key, value) => add(actual, [key, ...Object.values(value)]));
  const committed = await kafka.admin.groups.committed(job.id);
  let { offset } = committed.find(({ topic }) => topic === job.clicks)!;
  // Some committed clicks are still in the repartition topic.
  for (const pending of committed.filter(({ topic }) => topic.endsWith('-repartition')))
    await readToEnd(kafka, pending.topic, pending.offset, () => offset--);
  for (const fields of expectedOutputs(job, offset, system)) add(expected, fields);
  const wanted = JSON.stringify(expected);
  const found = JSON.stringify(actual);
  if (offset < records || found !== wanted)
    throw new Error(
      `${job.id} has committed ${offset} clicks, which give ${wanted}, but has written ${found}`,
    );
}

/** Reads the committed records of a topic whose writers have stopped. */
async function readToEnd(
  kafka: Kafka,
  name: string,
  offset: number,
  onRecord: (key: string, value: object) => unknown,
): Promise<void> {
  const topic = jsonTopic<object>(name);
  await using producer = kafka.producer();
  await producer.send(topic, { key: END_KEY, value: {} });
  await using consumer = kafka.consumer({
    assign: [{ topic, partition: 0, offset }],
    isolation: 'read_committed',
  });
  for await (const batch of consumer.batches())
    for (const { key, value } of batch.records) {
      if (key === END_KEY) return;
      onRecord(key, value);
    }
}

const cpuRate = ({ records, cpuSeconds: cpu }: Result): number => records / cpu;

function toRow(result: Result): string[] {
  const { job, system, records, wallSeconds, cpuSeconds: cpu, peakBytes } = result;
  const numbers = [records / wallSeconds, cpuRate(result), peakBytes / 1e6].map((each) => number(each, 0));
  return [
    job.workload,
    number(job.keys, 0),
    TITLES[system],
    ...numbers,
    number(cpu, 1),
    number((1e6 * cpu) / records, 1),
    system === 'kafka' ? number(result.compilerSeconds, 1) : '',
  ];
}

function render(results: readonly Result[], sections: readonly string[]): string {
  const sorted = WORKLOADS.flatMap((workload) => results.filter(({ job }) => job.workload === workload));
  const ratios = sorted.flatMap((ours) => {
    const { workload, keys } = ours.job;
    const [kafka, quix] = ['kafka', 'quix'].map((name) =>
      results.find(({ job, system }) => system === name && job.workload === workload && job.keys === keys),
    );
    if (ours.system !== 'moldau' || kafka === undefined) return [];
    const values = [
      cpuRate(ours) / cpuRate(kafka),
      ours.peakBytes / kafka.peakBytes,
      quix && cpuRate(ours) / cpuRate(quix),
    ];
    return [
      [workload, number(keys, 0), ...values.map((ratio) => (ratio === undefined ? '' : number(ratio, 2)))],
    ];
  });
  const compared = ['Rate / Kafka Streams', 'Memory / Kafka Streams', 'Rate / Quix Streams'];
  const columns = ['Records/s', 'Records/CPU s', 'Peak RSS (MB)', 'CPU s', 'CPU µs/record', 'JIT CPU s'];
  return page(
    'Exactly-once on one core, one run of each case. The ratios compare records per CPU second. ' +
      'See [the method](../README.md#stream-processing).',
    ratios.length > 0 ? table(['Workload', 'Keys', ...compared], ratios) : '',
    sorted.length > 0 ? table(['Workload', 'Keys', 'System', ...columns], sorted.map(toRow)) : '',
    ...sections,
  );
}
