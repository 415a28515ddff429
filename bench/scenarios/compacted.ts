// A compacted topic under steady load. Measures whether compaction delays producers, and the final size of
// the log.
//
// Keys repeat, segments are small and the dirty ratio is low. Every cleaner run (every 15 s by default in
// both systems) therefore has work to do during the measurement.
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { onNewServer, peakMegabytes, rowOf, type Scenario, withCpu } from './scenario.ts';

const PACE = { perSecond: 2_000, recordSize: 4_096, keys: 10_000 };
const CONFIGS = ['cleanup.policy=compact', 'segment.bytes=16777216', 'min.cleanable.dirty.ratio=0.01'];
/** A cold JVM cannot sustain one request per record, so a throughput run warms it up first. */
const WARMUP_RECORDS = 300_000;
const WARMUP_SECONDS = 15;
const SECONDS = 60;
/**
 * Time for the last compaction and for the deletion of the replaced segments (file.delete.delay.ms is one
 * minute in both systems).
 */
const CLEANUP_WAIT_MS = 90_000;
const ROW = `librdkafka, ${PACE.perSecond.toLocaleString('en')} records/s of 4 KB, ${PACE.keys.toLocaleString('en')} keys, compacted`;

/** Returns the total size of the topic's segments under `dir`, in any directory layout. */
function topicBytes(dir: string, topic: string): number {
  let bytes = 0;
  for (const entry of readdirSync(dir, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile() || !entry.name.endsWith('.log')) continue;
    const path = join(entry.parentPath, entry.name);
    if (path.includes(`${topic}-0`)) bytes += statSync(path).size;
  }
  return bytes;
}

export const compactedScenario: Scenario = {
  name: 'compacted',
  groups: ['compacted'],
  run: onNewServer(async (server, bench) => {
    const topic = 'compacted';
    await bench.java.createTopic(server.address, topic, 1, CONFIGS);
    await bench.java.createTopic(server.address, 'warmup', 1);
    await bench.librdkafka().produce(server.address, 'warmup', PACE.recordSize, WARMUP_RECORDS);
    const { result, cpu } = await withCpu(server, () =>
      bench.librdkafka().latency(server.address, topic, {
        ...PACE,
        warmupSeconds: WARMUP_SECONDS,
        seconds: Math.ceil(SECONDS * bench.scale),
      }),
    );
    const bytes = PACE.perSecond * (WARMUP_SECONDS + Math.ceil(SECONDS * bench.scale)) * PACE.recordSize;
    await pause(CLEANUP_WAIT_MS);
    return rowOf('compacted', ROW, {
      acknowledgedP50: result.acknowledged.p50,
      acknowledgedP99: result.acknowledged.p99,
      acknowledgedP999: result.acknowledged.p999,
      endToEndP99: result.endToEnd.p99,
      cpuSecondsPerGb: cpu / (bytes / 1e9),
      diskMegabytes: topicBytes(bench.dataDir, topic) / 1e6,
      peakMegabytes: peakMegabytes(server),
    });
  }),
};
