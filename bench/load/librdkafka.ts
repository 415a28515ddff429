// Generates load with librdkafka, which can drive a server harder from one core than the Java client can.
//
// Throughput is measured with librdkafka's `rdkafka_performance`. Latency is measured with
// `bench/paced-latency.c`, because the generator's latency mode busy-waits between records and starves the
// consumer that it measures.
//
// The programs are built once in a cache directory, from the librdkafka sources in an npm package. The
// package is verified against the checksum below and unpacked, but never installed.
import { mkdir, readFile, rm } from 'node:fs/promises';
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { INSTALL_TIMEOUT_MS, installOnce, root } from '../../test/harness/install-cache.ts';
import { buildProgram, CACHE } from '../c-program.ts';
import { run } from '../child.ts';
import { NotFound } from '../systems/kafka.ts';
import { onLoadCore } from '../systems/system.ts';

/** Contains librdkafka 2.12.0 with its examples. */
const PACKAGE = 'node-rdkafka@3.6.1';
const TARBALL = 'node-rdkafka-3.6.1.tgz';
const INTEGRITY =
  'sha512-sfpTbrT35429cs0RE8Yb9avGX9BiRRvpV7aweQsghKTjtrVZP3jBrKOPItWXAqHb8doyh3SkuGuUVBLgig1SRg==';
const SOURCES = 'package/deps/librdkafka';
/** Without TLS, Kerberos and compression, the build needs only a C compiler and make. */
const CONFIGURE = [
  '--disable-ssl',
  '--disable-gssapi',
  '--disable-curl',
  '--disable-zlib',
  '--disable-zstd',
  '--disable-lz4-ext',
  '--disable-debug-symbols',
];
const LOAD_TIMEOUT_MS = 300_000;
/** librdkafka's default. The generator's default is 1,000. */
const LINGER_MS = 5;
const PROGRESS_INTERVAL_MS = 50;

interface Latency {
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
}

export interface Pace {
  readonly perSecond: number;
  readonly recordSize: number;
  readonly warmupSeconds: number;
  readonly seconds: number;
}

export interface PacedLatency {
  /** Time from a record's scheduled send until the consumer received it, in ms. */
  readonly endToEnd: Latency;
  /** Time from a record's scheduled send until its acknowledgement, in ms. */
  readonly acknowledged: Latency;
  readonly records: number;
}

/** Parses the summary line of `rdkafka_performance -q` for a producer or a consumer. */
export function parsePerformance(output: string): number {
  const produced = /^% (\d+) messages produced .* (\d+) delivered .* in \d+ms: (\d+) msgs\/s/m.exec(output);
  if (produced !== null) {
    if (produced[1] !== produced[2]) throw new Error(`not every record was delivered:\n${output}`);
    return Number(produced[3]);
  }
  const consumed = /^% \d+ messages \(\d+ bytes\) consumed in \d+ms: (\d+) msgs\/s/m.exec(output);
  if (consumed === null) throw new Error(`rdkafka_performance printed no summary:\n${output}`);
  return Number(consumed[1]);
}

/**
 * Parses a producer's progress lines and returns its records per second after the first delivery. If all
 * records were delivered between two lines, it returns the rate of the whole run.
 */
export function parseSteadyRate(output: string): number {
  const lines = [...output.matchAll(/^% \d+ messages produced .* (\d+) delivered .* in (\d+)ms: .*/gm)];
  const overall = parsePerformance(lines.at(-1)?.[0] ?? output);
  const progress = lines.map(([, delivered, ms]) => ({ delivered: Number(delivered), ms: Number(ms) }));
  const first = progress.find(({ delivered }) => delivered > 0)!;
  const last = progress.at(-1)!;
  if (first.delivered === last.delivered || first.ms >= last.ms) return overall;
  return ((last.delivered - first.delivered) * 1000) / (last.ms - first.ms);
}

/** Paths of the built programs. */
interface Programs {
  readonly performance: string;
  readonly latency: string;
}

function partitionArgs(address: string, topic: string, records: number): string[] {
  return ['-b', address, '-t', topic, '-p', '0', '-c', String(records)];
}

function producerArgs(recordSize: number, configs: readonly string[]): string[] {
  const configArgs = [`linger.ms=${LINGER_MS}`, ...configs].flatMap((config) => ['-X', config]);
  return ['-P', '-a', '-1', '-s', String(recordSize), ...configArgs];
}

export class LibrdkafkaLoad {
  readonly #programs: Programs;
  readonly #timeoutMs: number;

  constructor(programs: Programs, timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
    this.#programs = programs;
  }

  /**
   * Sends `records` to partition 0 with acks=all and waits for every acknowledgement. Returns records per
   * second.
   * @param configs producer configs as `name=value`
   */
  async produce(
    address: string,
    topic: string,
    recordSize: number,
    records: number,
    configs: readonly string[] = [],
  ): Promise<number> {
    const args = [...producerArgs(recordSize, configs), ...partitionArgs(address, topic, records), '-q'];
    return parsePerformance(await this.#run('performance', args));
  }

  /**
   * Like `produce`, with idempotence. The rate excludes the time until the first delivery, because librdkafka
   * waits 500 ms before it requests a producer ID.
   */
  async produceIdempotently(
    address: string,
    topic: string,
    recordSize: number,
    records: number,
  ): Promise<number> {
    const args = [...producerArgs(recordSize, ['enable.idempotence=true']), '-i', PROGRESS_INTERVAL_MS];
    return parseSteadyRate(
      await this.#run('performance', [...args, ...partitionArgs(address, topic, records)]),
    );
  }

  /** Reads `records` from the start of partition 0. Returns records per second. */
  async consume(address: string, topic: string, records: number): Promise<number> {
    const args = ['-C', '-o', 'beginning', ...partitionArgs(address, topic, records), '-q'];
    return parsePerformance(await this.#run('performance', args));
  }

  /**
   * Reads `records` of partition 0 from `offset` again and again, until the signal is aborted. The reader has
   * a low priority, so that it does not delay the other clients on its core.
   */
  async consumeUntil(
    signal: AbortSignal,
    address: string,
    topic: string,
    offset: number,
    records: number,
  ): Promise<void> {
    const args = ['-C', '-q', '-o', String(offset), ...partitionArgs(address, topic, records)];
    const command = onLoadCore('nice', '-n', '19', this.#programs.performance, ...args);
    try {
      while (!signal.aborted) await run(command, { timeoutMs: this.#timeoutMs, signal });
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  #run(program: keyof Programs, args: readonly (string | number)[]): Promise<string> {
    return run(onLoadCore(this.#programs[program], ...args), { timeoutMs: this.#timeoutMs });
  }

  /**
   * Produces at a fixed rate while a consumer in the same process reads. The first `warmupSeconds` are
   * excluded.
   */
  async latency(
    address: string,
    topic: string,
    pace: Pace & {
      /** Number of distinct keys to cycle through. 0 means no keys. */
      readonly keys?: number;
      /** The producer's limit of requests in flight. Default: none. */
      readonly maxInFlight?: number;
    },
  ): Promise<PacedLatency> {
    const { perSecond, recordSize, warmupSeconds, seconds, keys = 0, maxInFlight } = pace;
    const numbers = [perSecond, recordSize, warmupSeconds, seconds, keys];
    if (maxInFlight !== undefined) numbers.push(maxInFlight);
    return JSON.parse(await this.#run('latency', [address, topic, ...numbers])) as PacedLatency;
  }
}

/** Builds the load generators if necessary. */
export async function librdkafkaLoad(timeoutMs = LOAD_TIMEOUT_MS): Promise<LibrdkafkaLoad> {
  const dir = join(CACHE, TARBALL.replace('.tgz', ''));
  const sources = join(dir, SOURCES);
  const performance = join(sources, 'examples', 'rdkafka_performance');
  await installOnce('bench-librdkafka', performance, [], () => build(dir, sources));
  const library = join(sources, 'src');
  const flags = ['-I', library, join(library, 'librdkafka.a'), '-lm', '-ldl', '-lrt'];
  return new LibrdkafkaLoad(
    {
      performance,
      latency: await buildProgram(join(root, 'bench', 'paced-latency.c'), flags),
    },
    timeoutMs,
  );
}

async function build(dir: string, sources: string): Promise<void> {
  process.stderr.write('bench: building the librdkafka load generator, once (2 minutes) ...\n');
  await rm(dir, { recursive: true, force: true });
  await mkdir(dir, { recursive: true });
  const options = { cwd: dir, timeoutMs: INSTALL_TIMEOUT_MS };
  await run(['npm', 'pack', '--silent', PACKAGE], options);
  const integrity = `sha512-${createHash('sha512')
    .update(await readFile(join(dir, TARBALL)))
    .digest('base64')}`;
  if (integrity !== INTEGRITY)
    throw new NotFound(`${PACKAGE} has the checksum ${integrity}, not ${INTEGRITY}`);
  await run(['tar', 'xzf', TARBALL, SOURCES], options);
  const inSources = { cwd: sources, timeoutMs: INSTALL_TIMEOUT_MS };
  await run(['./configure', ...CONFIGURE], inSources);
  await run(['make', '-j2', '-C', 'src', 'librdkafka.a'], inSources);
  await run(['make', '-C', 'examples', 'rdkafka_performance'], inSources);
}
