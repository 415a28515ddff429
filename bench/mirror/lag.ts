// Measures a mirror's lag under a steady load: the time from the source's acknowledgement of a batch until a
// consumer of the target has its last record.
//
// Invariants:
// - Both times come from the clock of this process.
// - The producer does not wait for acknowledgements, and the measurement waits for every batch.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@moldau/client';
import { buildBatch } from '@moldau/protocol/records';
import { waitUntil } from '@moldau/runtime/test-support';
import { cpuSeconds } from '../../test/harness/process-tree.ts';
import { checkErrors, produceBatch } from '../../test/harness/requests.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { jsonEvents } from '../load/json-events.ts';
import { percentile } from '../measurement.ts';
import { type Cells, log, number, table } from '../report.ts';
import { createTopics, range } from '../scale/populate.ts';
import { createMirror, ROUND_TRIP_MS, startSource, startTarget, WAIT } from './sites.ts';

const TOPIC = 'events';
const RECORD_BYTES = 1000;
const RECORDS_PER_BATCH = 16;
const BYTES_PER_SECOND = 10e6;
const BATCH_INTERVAL_MS = (1000 * RECORD_BYTES * RECORDS_PER_BATCH) / BYTES_PER_SECOND;
/** The first records of a partition create its files. */
const WARM_UP_MS = 5000;
const DURATION_MS = 15_000;
const TARGET_P99_MS = 500;
const PARTITION_COUNTS = [12, 1000];

/** Returns the blocks of the report. */
export async function measureLag(directory: string, scale: number): Promise<string[]> {
  const rows: Cells[] = [];
  for (const partitions of PARTITION_COUNTS) {
    rows.push(await measureCase(join(directory, String(partitions)), partitions, DURATION_MS * scale));
    log(`lag: ${rows.at(-1)!.join(' | ')}`);
  }
  const times = ['p50', 'p99', 'Maximum'].map((name) => `${name} (ms)`);
  return [
    `Time from the source's acknowledgement to a consumer of the target, for ${(DURATION_MS * scale) / 1000} s.`,
    table(
      ['Partitions', 'Round trip (ms)', 'MB/s', ...times, "Target's CPU (%)", `p99 < ${TARGET_P99_MS} ms`],
      rows,
    ),
  ];
}

async function measureCase(directory: string, partitions: number, durationMs: number): Promise<Cells> {
  await using cleanup = new AsyncDisposableStack();
  const source = await startSource(cleanup, join(directory, 'source'));
  const target = await startTarget(cleanup, join(directory, 'target'));
  const producer = cleanup.use(await WireClient.open(source.server.port));
  await createTopics(producer, [TOPIC], partitions);
  await createMirror(target, source.distantAddress);

  // The batches go to the partitions in turn, so a partition and an offset identify a batch.
  const [acknowledgedMs, visibleMs] = [new Map<number, number>(), new Map<number, number>()];
  const consumer = cleanup.use(connect({ brokers: [target.address] })).consumer({
    assign: range(partitions).map((partition) => ({ topic: TOPIC, partition, offset: 0 })),
    // By default, each of 1,000 partitions may fetch less than a batch.
    bufferBytes: 512 * 2 ** 20,
  });
  void (async () => {
    for await (const { partition, offset } of consumer)
      if ((offset + 1) % RECORDS_PER_BATCH === 0)
        visibleMs.set(Math.floor(offset / RECORDS_PER_BATCH) * partitions + partition, performance.now());
  })();
  const values = jsonEvents(RECORDS_PER_BATCH, RECORD_BYTES).map((event) => Buffer.from(event));
  const batch = buildBatch({ records: values.map((value) => ({ timestamp: Date.now(), value })) });
  const errors: { readonly errorCode: number }[] = [];
  const send = async (index: number): Promise<void> => {
    errors.push(...(await produceBatch(producer, TOPIC, [index % partitions], batch)));
    acknowledgedMs.set(index, performance.now());
  };
  const sent: Promise<void>[] = [];
  const produceFor = async (ms: number): Promise<void> => {
    const [first, startMs] = [sent.length, performance.now()];
    for (let elapsedMs = 0; elapsedMs < ms; await sleep(1)) {
      elapsedMs = Math.min(ms, performance.now() - startMs);
      while (sent.length - first < elapsedMs / BATCH_INTERVAL_MS) sent.push(send(sent.length));
    }
  };

  await produceFor(WARM_UP_MS);
  const [first, startMs, pids] = [sent.length, performance.now(), target.pids()];
  const cpuBefore = cpuSeconds(pids);
  await produceFor(durationMs);
  await Promise.all(sent);
  const [seconds, cpu] = [(performance.now() - startMs) / 1000, cpuSeconds(pids) - cpuBefore];
  checkErrors('Produce', errors);
  await waitUntil(() => visibleMs.size === sent.length, WAIT);
  const lags = range(sent.length - first, first).map((i) => visibleMs.get(i)! - acknowledgedMs.get(i)!);
  return [
    number(partitions, 0),
    ROUND_TRIP_MS,
    number((lags.length * RECORDS_PER_BATCH * RECORD_BYTES) / 1e6 / seconds, 1),
    ...[0.5, 0.99, 1].map((fraction) => number(percentile(lags, fraction), 0)),
    number((100 * cpu) / seconds, 0),
    percentile(lags, 0.99) < TARGET_P99_MS ? 'met' : '**missed**',
  ];
}
