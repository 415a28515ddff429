// Benchmark metrics: records, bytes, this process's CPU and memory, and a constant-size latency histogram
// with three significant digits.

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import type { View } from '../output/output.ts';
import { formatCount } from '../output/number-text.ts';

/** Kafka's perf-test tools define MB as 2^20 bytes. */
const MB = 1024 * 1024;
const MAX_LATENCY_US = 3_600_000_000;

export class BenchMetrics {
  readonly #latencies: RecordableHistogram = createHistogram({ lowest: 1, highest: MAX_LATENCY_US, figures: 3 });
  readonly #started = performance.now();
  readonly #cpu = process.cpuUsage();
  #peakRss = 0;
  records = 0;
  bytes = 0;
  #sumUs = 0;
  #measured = 0;

  /** Records the latency of one record, in ms. */
  recordLatency(ms: number): void {
    const us = Math.max(1, Math.min(MAX_LATENCY_US, Math.round(ms * 1000)));
    this.#latencies.record(us);
    this.#sumUs += us;
    this.#measured++;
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
        this.#measured === 0
          ? null
          : {
              avg: this.#sumUs / this.#measured / 1000,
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
