// Runs models of producers against one simulated broker, and measures throughput, latency and cost.
//
// An object storage request takes 50 ms, and one in a hundred takes 500 ms. A commit takes 3 ms plus 8 ms per
// MB stored inline. To keep the tests fast, the broker handles sizes that are `SCALE` times smaller. All
// inputs and results are in real sizes.
import { type ClusterLogConfig, DEFAULT_CLUSTER_LOG_CONFIG } from '../../../src/storage/cluster/config.ts';
import type { PartitionLog } from '../../../src/storage/partition-log.ts';
import { batchAt, range } from '../log-fixture.ts';
import { ClusterFixture } from './cluster-fixture.ts';

const SCALE = 32;
const MB = 1024 * 1024;
const COMMIT_MS = 3;
const COMMIT_MS_PER_MB = 8;
/** A producer needs this long to send a request, plus `SEND_MS_PER_MB`. */
const SEND_MS = 0.05;
const SEND_MS_PER_MB = 1;
const DOLLARS_PER_PUT = 5e-6;
const DOLLARS_PER_GET = 4e-7;
/** The time after the load in which materialization and merging finish. */
const SETTLE_MS = 20_000;

export interface ProducerModel {
  /** Each request has one batch for each of these partitions. */
  readonly partitions: readonly number[];
  readonly batchBytes: number;
  /** The maximum number of requests in flight. */
  readonly maxInFlight: number;
  /** The time between two requests. By default, the producer sends whenever `maxInFlight` allows. */
  readonly intervalMs?: number;
}

export interface WriteLoad {
  readonly producers: readonly ProducerModel[];
  readonly ms: number;
  /** The typical latency of object storage. Default: 50. */
  readonly storeMs?: number;
  readonly config?: Partial<ClusterLogConfig>;
}

export interface WriteLoadResult {
  /** One element per producer. */
  readonly producers: readonly { readonly mbPerSecond: number; readonly p99Ms: number }[];
  readonly mbPerSecond: number;
  /** The rate at which commits stored bytes in PostgreSQL. */
  readonly inlineMbPerSecond: number;
  /** The bytes that materialization wrote to PostgreSQL a second time. */
  readonly rewrittenBytes: number;
  /** The price of all object storage requests, including those of hedges, materialization and merging. */
  readonly dollarsPerTb: number;
}

export async function runWriteLoad(load: WriteLoad): Promise<WriteLoadResult> {
  const config = Object.entries({ ...DEFAULT_CLUSTER_LOG_CONFIG, ...load.config }).map(([name, value]) => [
    name,
    name.includes('Bytes') ? value / SCALE : value,
  ]);
  const fixture = new ClusterFixture(Object.fromEntries(config) as ClusterLogConfig);
  const { objects, sequencer, scheduler, faults } = fixture;
  const { storeMs = 50 } = load;
  const latency = { minMs: storeMs - 2, maxMs: storeMs + 4 };
  objects.faults.setLatencies({ put: latency, get: latency });
  objects.bytesPerSecond = Infinity;
  objects.tail = { probability: 0.01, ms: 450 };
  faults.setLatencies({ commit: { minMs: COMMIT_MS, maxMs: COMMIT_MS } });
  let inlineBytes = 0;
  const commit = sequencer.commit.bind(sequencer);
  sequencer.commit = async (writer, fencingToken, write) => {
    const bytes = write.bytes.length * SCALE;
    inlineBytes += bytes;
    await new Promise<void>((resolve) => scheduler.clock.setTimer((COMMIT_MS_PER_MB * bytes) / MB, resolve));
    return commit(writer, fencingToken, write);
  };
  let rewrittenBytes = 0;
  const materialize = sequencer.materialize.bind(sequencer);
  sequencer.materialize = (materialization) => {
    for (const { length } of materialization.inline) rewrittenBytes += length * SCALE;
    return materialize(materialization);
  };
  const broker = fixture.start();
  const logs: PartitionLog[] = [];
  for (const partition of range(0, Math.max(...load.producers.flatMap(({ partitions }) => partitions)) + 1))
    logs.push(await broker.lead(partition));
  const producers = load.producers.map((model) => new Producer(fixture, model, logs));
  const poll = (): void => producers.forEach((producer) => producer.poll());
  for (const observer of broker.observers) observer.durable = poll;
  poll();
  await fixture.runFor(load.ms);
  for (const producer of producers) producer.isStopped = true;
  const mbPerSecond = (bytes: number): number => bytes / MB / (load.ms / 1000);
  const inlineMbPerSecond = mbPerSecond(inlineBytes);
  await fixture.runFor(SETTLE_MS);
  const results = producers.map(({ latencies, requestBytes }) => ({
    mbPerSecond: mbPerSecond(latencies.length * requestBytes),
    p99Ms: latencies.toSorted((a, b) => a - b)[Math.floor(0.99 * latencies.length)]!,
  }));
  const terabytes = (logs.reduce((sum, log) => sum + log.sizeInBytes, 0) * SCALE) / 1e12;
  return {
    producers: results,
    mbPerSecond: results.reduce((sum, result) => sum + result.mbPerSecond, 0),
    inlineMbPerSecond,
    rewrittenBytes,
    dollarsPerTb:
      (objects.requests.put * DOLLARS_PER_PUT + objects.requests.get * DOLLARS_PER_GET) / terabytes,
  };
}

class Producer {
  readonly latencies: number[] = [];
  readonly requestBytes: number;
  isStopped = false;
  readonly #fixture: ClusterFixture;
  readonly #model: ProducerModel;
  readonly #logs: readonly PartitionLog[];
  readonly #inFlight: { readonly sentMs: number; readonly endOffsets: readonly number[] }[] = [];
  #isSending = false;

  constructor(fixture: ClusterFixture, model: ProducerModel, logs: readonly PartitionLog[]) {
    this.#fixture = fixture;
    this.#model = model;
    this.#logs = model.partitions.map((partition) => logs[partition]!);
    this.requestBytes = model.batchBytes * model.partitions.length;
  }

  /** Completes the committed requests, and sends the next one if the in-flight limit allows it. */
  poll(): void {
    const { clock } = this.#fixture.scheduler;
    const { batchBytes, maxInFlight, intervalMs } = this.#model;
    if (this.isStopped) return;
    while (this.#inFlight[0]?.endOffsets.every((end, i) => this.#logs[i]!.durableEndOffset >= end) === true)
      this.latencies.push(clock.monotonic() - this.#inFlight.shift()!.sentMs);
    if (this.#isSending || this.#inFlight.length === maxInFlight) return;
    this.#isSending = true;
    clock.setTimer(intervalMs ?? SEND_MS + (SEND_MS_PER_MB * this.requestBytes) / MB, () => {
      for (const log of this.#logs) log.append([batchAt(log.endOffset, { size: batchBytes / SCALE })]);
      this.#inFlight.push({ sentMs: clock.monotonic(), endOffsets: this.#logs.map((log) => log.endOffset) });
      this.#isSending = false;
      this.poll();
    });
  }
}
