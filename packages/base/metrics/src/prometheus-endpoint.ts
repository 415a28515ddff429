// Serves a registry in the Prometheus text format. The Prometheus client library formats the series, a few
// hundred at a time, and the event loop serves requests in between. Import this module lazily.
//
// Invariants:
// - Concurrent scrapes share one rendered body, so their number does not multiply the work.
// - The series of a metric are contiguous, after exactly one HELP and one TYPE line.
import { once } from 'node:events';
import { createGzip } from 'node:zlib';
import type { Clock } from '@moldau/runtime';
import type { Registry as PublicRegistry } from '@prometheus-io/client';
// The package's main module also loads its cluster and Pushgateway support, which costs 11 MB.
// @ts-expect-error: the package declares types only for its main module.
import UntypedRegistry from '@prometheus-io/client/lib/registry.js';
import { type MetricFamily, type MetricSource, readLabels } from './registry.ts';
import { TimeSlicer } from './time-slicer.ts';

const Registry = UntypedRegistry as typeof PublicRegistry;

/** The number of series formatted in one step, which takes about 0.1 ms. */
const SERIES_PER_STEP = 100;
/** Text is compressed in pieces of at least this many characters, each one job for the thread pool. */
const CHUNK_LENGTH = 64 * 1024;

/** Suffixes that Prometheus reserves for histograms and counters. */
const RESERVED_SUFFIX = /_(?:count|sum|bucket|total)$/;

interface Scrape {
  readonly headers: Readonly<Record<string, string>>;
  readonly chunks: readonly Uint8Array[];
}

export class PrometheusEndpoint {
  readonly #source: MetricSource;
  readonly #clock: Clock;
  /** The bodies being rendered, by whether they are compressed. */
  readonly #inProgress = new Map<boolean, Promise<readonly Uint8Array[]>>();

  constructor(source: MetricSource, clock: Clock) {
    this.#source = source;
    this.#clock = clock;
  }

  /** Returns the response to a scrape. The body is compressed if the Accept-Encoding header allows gzip. */
  async scrape(acceptEncoding = ''): Promise<Scrape> {
    const isCompressed = acceptsGzip(acceptEncoding);
    let body = this.#inProgress.get(isCompressed);
    if (body === undefined) {
      body = this.#render(isCompressed).finally(() => this.#inProgress.delete(isCompressed));
      this.#inProgress.set(isCompressed, body);
    }
    const headers = {
      'content-type': Registry.PROMETHEUS_CONTENT_TYPE,
      'cache-control': 'no-store',
      vary: 'accept-encoding',
      ...(isCompressed && { 'content-encoding': 'gzip' }),
    };
    return { headers, chunks: await body };
  }

  /** The same as `scrape`, for a Hono app. */
  async respond(request: Request): Promise<Response> {
    const { headers, chunks } = await this.scrape(request.headers.get('accept-encoding') ?? '');
    return new Response(ReadableStream.from(chunks), { headers });
  }

  async #render(isCompressed: boolean): Promise<readonly Uint8Array[]> {
    const families = await this.#source.collect();
    const chunks: Uint8Array[] = [];
    // The text is so repetitive that the fastest level compresses it well.
    const gzip = isCompressed ? createGzip({ level: 1 }) : undefined;
    gzip?.on('data', (chunk: Buffer) => chunks.push(chunk));
    const ended = gzip && once(gzip, 'end');
    for await (const chunk of renderChunks(families, new TimeSlicer(this.#clock))) {
      if (gzip === undefined) chunks.push(chunk);
      else gzip.write(chunk);
    }
    gzip?.end();
    await ended;
    return chunks;
  }
}

const acceptsGzip = (acceptEncoding: string): boolean =>
  acceptEncoding.split(',').some((coding) => /^gzip\s*(?:;\s*q=(?!0(?:\.0*)?$).*)?$/i.test(coding.trim()));

async function* renderChunks(families: readonly MetricFamily[], slicer: TimeSlicer): AsyncGenerator<Buffer> {
  const registry = new Registry();
  let text = '';
  for (const family of families) {
    const { name, help } = family;
    // Some of Kafka's gauges end in _count. Declared as untyped, they keep their names and pass promtool.
    const type = family.type === 'gauge' && RESERVED_SUFFIX.test(name) ? 'untyped' : family.type;
    for (let next = 0; next < family.values.length;) {
      const isFirstStep = next === 0;
      const values: Sample[] = [];
      while (next < family.values.length && values.length < SERIES_PER_STEP)
        appendSamples(values, family, next++);
      registry.clear();
      registry.registerMetric({ name, get: () => ({ name, help, type, values }) } as never);
      const lines = await registry.getSingleMetricAsString(name);
      // The library starts every call with the HELP and TYPE lines, which may appear only once.
      text += `${isFirstStep ? lines : lines.slice(lines.indexOf('\n', lines.indexOf('\n') + 1) + 1)}\n`;
      if (text.length >= CHUNK_LENGTH) {
        yield Buffer.from(text);
        text = '';
      }
      await slicer.yieldIfNeeded();
    }
  }
  yield Buffer.from(text);
}

/** One line of the output. */
interface Sample {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

function appendSamples(samples: Sample[], family: MetricFamily, index: number): void {
  const { name } = family;
  const labels = readLabels(family, index);
  const value = family.values[index]!;
  if (typeof value === 'number') {
    samples.push({ metricName: name, labels, value });
    return;
  }
  let cumulative = 0;
  for (const [bucket, count] of value.counts.entries()) {
    cumulative += count;
    const le = value.bounds[bucket] ?? '+Inf';
    samples.push({ metricName: `${name}_bucket`, labels: { ...labels, le }, value: cumulative });
  }
  samples.push(
    { metricName: `${name}_sum`, labels, value: value.sum },
    { metricName: `${name}_count`, labels, value: value.count },
  );
}
