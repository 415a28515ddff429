// Benchmarks the local log store in isolation on a real disk. One loop appends prebuilt batches as fast as
// backpressure allows, and the timer stops when all are durable. CPU time covers the whole process, including
// the kernel. `disk/user` is the write amplification.
import { readFileSync, rmSync } from 'node:fs';
import { type LogConfig, type LogObserver, openLocalLogStore } from '@moldau/broker/test-support/internals';
import type { AppendedBatch, PartitionLog } from '@moldau/broker/storage';
import { setBatchBaseOffset, writeBatchHeader } from '@moldau/protocol/records';
import { NodeClock } from '@moldau/runtime/node';
import { NodeDisk } from '@moldau/runtime/node/files';
import { flag } from '../../test/harness/flags.ts';
import { readOptions } from '../options.ts';
import { type Cells, table } from '../report.ts';

const MB = 1024 * 1024;
/** Batches are reused after this many bytes, long after the log has released them. */
const RING_BYTES = 160 * MB;
/** Bytes appended per event loop iteration, about what a busy broker reads in one poll. */
const BYTES_PER_ITERATION = 1 * MB;

const { dir = 'data-bench-log', ...values } = readOptions('node tools/run.mjs bench/micro/log.ts [FLAG...]', {
  dir: flag.text('the data directory, which is deleted (default: data-bench-log)', 'DIR'),
  mb: flag.integer('the megabytes to append in each row', 1024),
  durability: flag.choice('when a batch counts as durable', ['fsync', 'os']),
  only: flag.text('one row, as batch KB x partitions, such as 16x12', 'ROW'),
  set: flag.texts('a numeric config of the log store', 'NAME=VALUE'),
});

const CONFIG: LogConfig = {
  segmentBytes: 1024 * MB,
  segmentMs: 7 * 86_400_000,
  segmentJitterMs: 0,
  segmentIndexBytes: 10 * MB,
  indexIntervalBytes: 4096,
  retentionMs: -1,
  retentionBytes: -1,
  fileDeleteDelayMs: 0,
  deletes: true,
  compacts: false,
  deleteRetentionMs: 86_400_000,
  minCompactionLagMs: 0,
  maxCompactionLagMs: Infinity,
  minCleanableDirtyRatio: 0.5,
};

class Counter implements LogObserver {
  commits = 0;
  durable(): void {
    this.commits += 1;
  }
  discarded(_endOffset: number, error: Error): void {
    throw error;
  }
  stableEndOffset(): number {
    return Infinity;
  }

  lastRecordForProducer(): undefined {}

  startMoved(): void {}
  takeSnapshot(): undefined {}
  restore(): boolean {
    return true;
  }
  replay(): void {}
}

function ring(batchBytes: number): Uint8Array[] {
  const batches: Uint8Array[] = [];
  for (let i = 0; i < Math.max(8, Math.ceil(RING_BYTES / batchBytes)); i++) {
    const bytes = Buffer.allocUnsafeSlow(batchBytes);
    for (let at = 0; at < bytes.length; at += 4096)
      bytes.writeUInt32LE(Math.imul(at + i, 2_654_435_761) >>> 0, Math.min(at, bytes.length - 4));
    writeBatchHeader(bytes, 0, {
      baseOffset: 0,
      sizeInBytes: batchBytes,
      leaderEpoch: 0,
      attributes: 0,
      lastOffsetDelta: 15,
      baseTimestamp: 1,
      maxTimestamp: 1,
      producerId: -1,
      producerEpoch: -1,
      baseSequence: -1,
      recordCount: 16,
    });
    batches.push(bytes);
  }
  return batches;
}

/** Returns the bytes that this process has written to disk. Always 0 on systems other than Linux. */
function diskBytes(): number {
  try {
    return Number(/^write_bytes: (\d+)$/m.exec(readFileSync('/proc/self/io', 'utf8'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

async function run(batchBytes: number, partitions: number): Promise<Cells> {
  rmSync(dir, { recursive: true, force: true });
  const overrides: Record<string, unknown> = { durability: values.durability };
  for (const override of values.set)
    overrides[override.slice(0, override.indexOf('='))] = Number(override.slice(override.indexOf('=') + 1));
  const clock = new NodeClock({ keepAlive: true });
  const store = await openLocalLogStore({
    disk: new NodeDisk(),
    clock,
    directory: dir,
    config: overrides,
    onFatal: (reason) => {
      throw reason;
    },
  });
  const counter = new Counter();
  const logs: PartitionLog[] = [];
  for (let i = 0; i < partitions; i++) {
    logs.push(
      await store.open({ topic: 'bench', topicId: 'AAAAAAAAAAAAAAAAAAAAAA', partition: i }, CONFIG, counter),
    );
  }
  const batches = ring(batchBytes);
  const total = values.mb * MB;
  const cpuBefore = process.cpuUsage();
  const diskBefore = diskBytes();
  const started = performance.now();
  let appended = 0;
  let next = 0;
  let peak = 0;
  while (appended < total) {
    for (let bytes = 0; bytes < BYTES_PER_ITERATION && !store.pressure; bytes += batchBytes) {
      const log = logs[next % partitions]!;
      const batch = batches[next++ % batches.length]!;
      const baseOffset = log.endOffset;
      setBatchBaseOffset(batch, 0, baseOffset);
      const appendedBatch: AppendedBatch = {
        bytes: batch,
        baseOffset,
        lastOffset: baseOffset + 15,
        leaderEpoch: 0,
        maxTimestamp: 1,
      };
      log.append([appendedBatch]);
      appended += batchBytes;
    }
    await new Promise<void>((resolve) => {
      if (store.pressure) {
        const stop = store.onPressure(() => {
          stop();
          resolve();
        });
      } else clock.defer(resolve);
    });
    peak = Math.max(peak, store.memoryUse.tails);
  }
  while (logs.some((log) => log.durableEndOffset < log.endOffset))
    await new Promise<void>((resolve) => void clock.setTimer(1, resolve));
  const seconds = (performance.now() - started) / 1000;
  const cpu = process.cpuUsage(cpuBefore);
  const gigabytes = appended / 1e9;
  const { commits } = store;
  const row = [
    `${batchBytes / 1024} KB`,
    partitions,
    (appended / 1e6 / seconds).toFixed(0),
    ((cpu.user + cpu.system) / 1e6 / gigabytes).toFixed(2),
    (cpu.user / 1e6 / gigabytes).toFixed(2),
    (commits / seconds).toFixed(0),
    ((diskBytes() - diskBefore) / appended).toFixed(2),
    `${(peak / MB).toFixed(0)} MB`,
    `${(process.memoryUsage.rss() / MB - RING_BYTES / MB).toFixed(0)} MB`,
  ];
  await store.close();
  rmSync(dir, { recursive: true, force: true });
  return row;
}

const rows: Cells[] = [];
for (const batchBytes of [16 * 1024, 1024 * 1024]) {
  for (const partitions of [1, 12, 1000]) {
    if (values.only !== undefined && values.only !== `${batchBytes / 1024}x${partitions}`) continue;
    rows.push(await run(batchBytes, partitions));
  }
}
const header = [
  'batch',
  'partitions',
  'MB/s',
  'CPU s/GB',
  'user',
  'commits/s',
  'disk/user',
  'tails',
  'RSS-ring',
];
console.log(table(header, rows));
