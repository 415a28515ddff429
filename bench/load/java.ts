// Generates load with the Java client's ProducerPerformance and ConsumerPerformance, using their defaults.
//
// The JVM gets the same options as in Kafka's shell scripts and is pinned to the load core. It needs seconds
// to warm up, so the producer excludes its first records (--warmup-records). The consumer's rate is the
// tool's fetch rate, which excludes the time to join the group.
import { join } from 'node:path';
import { run } from '../child.ts';
import type { KafkaHome } from '../systems/kafka.ts';
import { onLoadCore } from '../systems/system.ts';

/** The options of Kafka's own start scripts. */
export const JVM_OPTIONS = [
  '-server',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
];
const DEFAULT_HEAP = '512M';
export const TOOLS_PACKAGE = 'org.apache.kafka.tools';
const LOAD_TIMEOUT_MS = 300_000;
/**
 * How long the consumer waits for its first records. Its default of 10 s is too short for a cold JVM to
 * authenticate over TLS.
 */
const JOIN_TIMEOUT_MS = 60_000;

export interface ProduceRun {
  readonly topic: string;
  readonly recordSize: number;
  /** Total number of records, including the warm-up. */
  readonly records: number;
  readonly warmupRecords: number;
  /** A file with one record value per line. Default: random uppercase letters. */
  readonly payloadFile?: string;
  /** Additional producer configs as `name=value`. */
  readonly configs?: readonly string[];
  /** Duration of each transaction. If undefined, the producer is not transactional. */
  readonly transactionMs?: number;
  /** Client properties file for a secured listener. */
  readonly configFile?: string;
}

export interface ProduceResult {
  readonly recordsPerSecond: number;
  /** Average time from send to acknowledgement, including queueing in the client. */
  readonly averageAckMs: number;
  /** Percentiles of the same time, in whole milliseconds. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/**
 * Parses the summary of the whole run, or of the part after the warm-up. The tool exits successfully even if
 * some records were not acknowledged, so the count is checked here.
 */
export function parseProducer(output: string, records: number, warm: boolean): ProduceResult {
  const total = summaryLine(output, 'records');
  if (total.count !== records) {
    throw new Error(`only ${total.count} of ${records} records were acknowledged:\n${output.slice(-2_000)}`);
  }
  return warm ? summaryLine(output, 'steady state records') : total;
}

function summaryLine(output: string, kind: string): ProduceResult & { readonly count: number } {
  const pattern = new RegExp(
    String.raw`^(\d+) ${kind} sent, ([\d.]+) records/sec \([\d.]+ MB/sec\), ([\d.]+) ms avg latency.* (\d+) ms 50th.* (\d+) ms 99th.* 99\.9th\.$`,
    'gm',
  );
  const match = [...output.matchAll(pattern)].at(-1);
  if (match === null || match === undefined)
    throw new Error(`ProducerPerformance printed no summary:\n${output}`);
  return {
    count: Number(match[1]),
    recordsPerSecond: Number(match[2]),
    averageAckMs: Number(match[3]),
    p50Ms: Number(match[4]),
    p99Ms: Number(match[5]),
  };
}

/** Parses the record count and the fetch.nMsg.sec column of the tool's result line. */
export function parseConsumer(output: string): {
  readonly recordsPerSecond: number;
  readonly records: number;
} {
  const line = output.split('\n').findLast((text) => /^\d{4}-\d\d-\d\d /.test(text));
  const columns = line?.split(', ') ?? [];
  if (columns.length !== 10) throw new Error(`ConsumerPerformance printed no result line:\n${output}`);
  return { records: Number(columns[4]), recordsPerSecond: Number(columns[9]) };
}

const connectionArgs = (address: string, topic: string, configFile: string | undefined): string[] => [
  '--bootstrap-server',
  address,
  '--topic',
  topic,
  ...(configFile === undefined ? [] : ['--command-config', configFile]),
];

export function producerArgs(address: string, load: ProduceRun): string[] {
  const { topic, recordSize, records, warmupRecords, payloadFile, configs = [], transactionMs } = load;
  const args = [...connectionArgs(address, topic, load.configFile), '--throughput', '-1'];
  args.push('--num-records', String(records));
  if (payloadFile === undefined) args.push('--record-size', String(recordSize));
  else args.push('--payload-file', payloadFile);
  if (warmupRecords > 0) args.push('--warmup-records', String(warmupRecords));
  if (configs.length > 0) args.push('--command-property', ...configs);
  if (transactionMs !== undefined) args.push('--transaction-duration-ms', String(transactionMs));
  return args;
}

/** Returns the command that starts a JVM on the load core, without its main class. */
export function javaCommand({ dist }: KafkaHome, heap: string): string[] {
  const log = `-Dlog4j2.configurationFile=${join(dist, 'log4j2.properties')}`;
  const options = [`-Xmx${heap}`, ...JVM_OPTIONS, log, '-cp', join(dist, 'lib', '*')];
  return onLoadCore('java', ...options);
}

/** A JVM that is already running. */
interface ToolRunner {
  runTool(tool: string, args: readonly string[]): Promise<string>;
}

export class JavaLoad {
  readonly #home: KafkaHome;
  readonly #jvm: ToolRunner | undefined;

  /** @param jvm runs the tools. Without it, each tool starts a new JVM. */
  constructor(home: KafkaHome, jvm?: ToolRunner) {
    this.#home = home;
    this.#jvm = jvm;
  }

  #java(tool: string, args: readonly string[], timeoutMs: number): Promise<string> {
    if (this.#jvm !== undefined) return this.#jvm.runTool(tool, args);
    return run([...javaCommand(this.#home, DEFAULT_HEAP), `${TOOLS_PACKAGE}.${tool}`, ...args], {
      timeoutMs,
    });
  }

  async produce(address: string, load: ProduceRun): Promise<ProduceResult> {
    const output = await this.#java('ProducerPerformance', producerArgs(address, load), LOAD_TIMEOUT_MS);
    return parseProducer(output, load.records, load.warmupRecords > 0);
  }

  /** Reads `records` from the start of the topic in a new group. Returns records per second. */
  async consume(address: string, topic: string, records: number, configFile?: string): Promise<number> {
    const args = [...connectionArgs(address, topic, configFile), '--num-records', String(records)];
    args.push('--timeout', String(JOIN_TIMEOUT_MS));
    const result = parseConsumer(await this.#java('ConsumerPerformance', args, LOAD_TIMEOUT_MS));
    if (result.records < records) {
      throw new Error(`ConsumerPerformance read ${result.records} of the ${records} records of ${topic}`);
    }
    return result.recordsPerSecond;
  }
}
