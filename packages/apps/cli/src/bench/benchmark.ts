// Shared code of the benchmarks: options, payloads, metrics and the benchmark topic. The topic is created if
// missing and never deleted.

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import type { Kafka } from '@moldau/client';
import { type Command, Option } from 'commander';
import { clientCommand, type CommandContext } from '../command/client-command.ts';
import { integerInRange, parseSize } from '../command/option-values.ts';
import { formatCount } from '../output/format.ts';
import type { View } from '../output/output.ts';

export const DEFAULT_TOPIC = 'moldau-bench';
/**
 * Maximum total size of the distinct payloads, in bytes. The payloads differ from each other so that
 * compression ratios are realistic.
 */
const PAYLOAD_BYTES = 64 * 1024 * 1024;
const MAX_PAYLOADS = 64;

export interface BenchOptions {
  readonly count: number;
  readonly size: number;
  readonly partitions?: number;
}

export function benchCommand(parent: Command, name: string, count: number): Command {
  return clientCommand(parent, `${name} [topic]`)
    .option('-n, --count <n>', 'number of records', integerInRange(1), count)
    .option('-s, --size <size>', 'size of each value, in bytes', parseSize, 1000)
    .addOption(
      new Option(
        '--partitions <n>',
        `partition count, if the topic must be created. Without a topic argument, the topic is ${DEFAULT_TOPIC}`,
      ).argParser(integerInRange(1)),
    );
}

export async function ensureTopic(
  context: CommandContext,
  kafka: Kafka,
  topic: string,
  partitions: number | undefined,
): Promise<void> {
  try {
    await kafka.admin.topics.create(
      { topic, ...(partitions === undefined ? {} : { partitions }) },
      context.call,
    );
    context.note(`Created topic ${topic}. Remove it with "moldau topics delete ${topic} --purge".`);
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'TOPIC_ALREADY_EXISTS') throw error;
  }
}

/**
 * Creates values of `size` bytes. Half of each value is random letters and half is repeated text, so that the
 * values compress like typical data.
 */
export function createPayloads(size: number): readonly Uint8Array[] {
  const count = Math.max(1, Math.min(MAX_PAYLOADS, Math.floor(PAYLOAD_BYTES / Math.max(1, size))));
  return Array.from({ length: count }, () => {
    const value = Buffer.alloc(size, 'moldau ');
    for (let at = 0; at < size / 2; at++) value[at] = 65 + Math.floor(Math.random() * 26);
    return value;
  });
}

/** Kafka's perf-test tools define MB as 2^20 bytes. */
const MB = 1024 * 1024;
const MAX_LATENCY_US = 3_600_000_000;

/**
 * Benchmark metrics: records, bytes, this process's CPU and memory, and a constant-size latency histogram
 * with three significant digits.
 */
export class BenchMetrics {
  readonly #latencies: RecordableHistogram = createHistogram({
    lowest: 1,
    highest: MAX_LATENCY_US,
    figures: 3,
  });
  readonly #started = performance.now();
  readonly #cpu = process.cpuUsage();
  #peakRss = 0;
  records = 0;
  bytes = 0;
  #sumUs = 0;
  #latencyCount = 0;

  /** Records the latency of one record, in ms. */
  recordLatency(ms: number): void {
    const us = Math.max(1, Math.min(MAX_LATENCY_US, Math.round(ms * 1000)));
    this.#latencies.record(us);
    this.#sumUs += us;
    this.#latencyCount++;
  }

  sampleMemory(): void {
    this.#peakRss = Math.max(this.#peakRss, process.memoryUsage.rss());
  }

  get elapsed(): number {
    return performance.now() - this.#started;
  }

  result(): BenchResult {
    this.sampleMemory();
    const seconds = this.elapsed / 1000;
    const cpu = process.cpuUsage(this.#cpu);
    const ms = (percentile: number): number => this.#latencies.percentile(percentile) / 1000;
    return {
      records: this.records,
      bytes: this.bytes,
      seconds,
      recordsPerSecond: this.records / seconds,
      mbPerSecond: this.bytes / MB / seconds,
      latency:
        this.#latencyCount === 0
          ? null
          : {
              avg: this.#sumUs / this.#latencyCount / 1000,
              max: this.#latencies.max / 1000,
              p50: ms(50),
              p95: ms(95),
              p99: ms(99),
              p999: ms(99.9),
            },
      cpuSeconds: (cpu.user + cpu.system) / 1e6,
      cpuSecondsPerMillion: this.records === 0 ? null : (cpu.user + cpu.system) / this.records,
      peakMemoryMb: this.#peakRss / MB,
    };
  }
}

export interface BenchResult {
  readonly records: number;
  readonly bytes: number;
  readonly seconds: number;
  readonly recordsPerSecond: number;
  readonly mbPerSecond: number;
  /** Latencies in ms, or null if none were recorded. */
  readonly latency: {
    readonly avg: number;
    readonly max: number;
    readonly p50: number;
    readonly p95: number;
    readonly p99: number;
    readonly p999: number;
  } | null;
  readonly cpuSeconds: number;
  readonly cpuSecondsPerMillion: number | null;
  readonly peakMemoryMb: number;
}

export function toBenchView(result: BenchResult): View {
  const { latency } = result;
  const ms = (value: number): string => `${value < 10 ? value.toFixed(2) : value.toFixed(1)} ms`;
  return {
    data: result,
    tables: [
      {
        fields: [
          ['records', formatCount(result.records)],
          ['time', `${result.seconds.toFixed(2)} s`],
          ['records/s', formatCount(result.recordsPerSecond)],
          ['MB/s', result.mbPerSecond.toFixed(2)],
          ...(latency === null
            ? []
            : ([
                ['avg latency', ms(latency.avg)],
                ['max latency', ms(latency.max)],
                ['p50', ms(latency.p50)],
                ['p95', ms(latency.p95)],
                ['p99', ms(latency.p99)],
                ['p99.9', ms(latency.p999)],
              ] as const)),
          [
            'CPU',
            `${result.cpuSeconds.toFixed(2)} s${result.cpuSecondsPerMillion === null ? '' : `, ${result.cpuSecondsPerMillion.toFixed(2)} s per million records`}`,
          ],
          ['peak memory', `${Math.round(result.peakMemoryMb)} MB`],
        ],
      },
    ],
  };
}
